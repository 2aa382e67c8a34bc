// Service instances that are registered as PREFIX/SERVICE/INSTANCE (S125).

/** @import { Bytes } from "../bytes.js" */
/** @import { Permissions } from "../permissions.js" */
/** @import { View } from "../routes.js" */
/** @import { KeyValue } from "../wire.js" */
import { decodeUtf8, encodeUtf8, escaped, excerpt, unescaped } from "../bytes.js";
import { block, code, isolated, note, row, table, toolbar } from "../dom.js";
import { counted } from "../format.js";
import { count, first, storedValue } from "../kv.js";
import { loaded, polled } from "../loading.js";
import { loadPermissions, readableUnder } from "../permissions.js";
import { keyLink, leaseLink, link, queryForm } from "../routes.js";
import { intersect, prefixSpan, startingAt } from "../spans.js";

const USUAL_PREFIXES = ["/services/", "/micro/registry/"];
const PAGE_INSTANCES = 100;

/** @type {View} */
export async function servicesView(query, signal) {
  const permissions = await loadPermissions();
  const typed = query.prefix ?? (await findPrefix(permissions));
  const instances = loaded(async () => {
    const [prefix, start] = [unescaped(typed), unescaped(query.start ?? "")];
    const spans = readableUnder(permissions, prefix);
    return polled(signal, async () => {
      const kvs = await first(startingAt(spans, start), PAGE_INSTANCES + 1);
      if (kvs.length === 0) return note("No instances. Enter the prefix of keys such as PREFIX/SERVICE/INSTANCE.");
      const [next] = kvs.splice(PAGE_INSTANCES);
      return block(
        note(counted(await count(spans), "instance")),
        table(
          ["Service", "Instance", "Address", "Version", "Lease"],
          kvs.map((kv) => instanceRow(kv, prefix)),
        ),
        toolbar(
          start && link("First page", "services", { prefix: typed }),
          next && link("Next page", "services", { prefix: typed, start: escaped(atob(next.key)) }),
        ),
      );
    });
  });
  return block(queryForm("services", { prefix: typed }, { prefix: "Prefix" }), instances);
}

/** @param {Permissions} permissions */
async function findPrefix({ read }) {
  for (const prefix of USUAL_PREFIXES) if (await count(intersect(read, prefixSpan(prefix)))) return prefix;
  return USUAL_PREFIXES[0];
}

/** @type {(kv: KeyValue, prefix: Bytes) => HTMLElement} */
function instanceRow(kv, prefix) {
  const key = atob(kv.key);
  // The instance's name may be a URL, whose slashes do not separate folders.
  const folders = key.split("://")[0].split("/").slice(0, -1);
  const service = folders.slice(prefix.split("/").length - 1).join("/") || (folders.at(-1) ?? "");
  const instance = folders.length > 0 ? key.slice(folders.join("/").length + 1) : key;
  const { address, version } = parseRegistration(storedValue(kv));
  return row(
    isolated(excerpt(service)),
    keyLink(key, instance || key),
    code(excerpt(address)),
    isolated(excerpt(version)),
    leaseLink(kv.lease),
  );
}

/**
 * Reads the JSON of go-micro and of etcd's gRPC resolver. Any other value counts as the address.
 * @type {(value: Bytes) => { address: Bytes, version: Bytes }}
 */
function parseRegistration(value) {
  /** @param {unknown} field */
  const text = (field) => (typeof field === "string" ? encodeUtf8(field) : "");
  try {
    const { nodes, Addr, address, version } = JSON.parse(decodeUtf8(value) ?? "");
    const listed = Array.isArray(nodes) ? nodes.map((node) => node.address) : [Addr ?? address];
    return { address: listed.map(text).join(", ") || value, version: text(version) };
  } catch {
    return { address: value, version: "" };
  }
}
