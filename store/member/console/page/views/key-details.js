// One key with its earlier versions.

/** @import { Bytes } from "../bytes.js" */
/** @import { Permissions } from "../permissions.js" */
/** @import { KeyValue } from "../wire.js" */
import { escaped, excerpt } from "../bytes.js";
import { block, button, element, facts, note, toned, toolbar } from "../dom.js";
import { size } from "../format.js";
import { isRefusal } from "../http.js";
import { get, storedValue } from "../kv.js";
import { loaded, onDemand } from "../loading.js";
import { leaseLink, link } from "../routes.js";
import { contains } from "../spans.js";
import { deleteKey, editKey } from "./key-editor.js";
import { valueBox } from "./value.js";

const PAGE_VERSIONS = 10;
const TITLE_BYTES_MAX = 16 << 10;

/** @type {(key: Bytes, permissions: Permissions) => Promise<HTMLElement>} */
export async function keyDetails(key, permissions) {
  const title = element("h2", { className: "key" }, excerpt(key, TITLE_BYTES_MAX));
  const kv = await get(key);
  if (!kv) {
    const changes = link("Search its past changes", "changes", { prefix: escaped(key), from: "1" });
    return block(title, note("This key does not exist. ", changes));
  }
  const mayEdit = contains(permissions.edit, key);
  /** @param {KeyValue} version */
  const edit = (version) => editKey(kv, storedValue(version));
  return block(
    title,
    facts({
      Version: kv.version,
      Created: `revision ${kv.create_revision}`,
      Modified: `revision ${kv.mod_revision}`,
      Size: size(storedValue(kv).length),
      Lease: leaseLink(kv.lease),
    }),
    valueBox(kv),
    mayEdit
      ? toolbar(
          button("Edit", () => edit(kv)),
          button("Delete", () => deleteKey(kv)),
        )
      : note("You may read this key, but not change it."),
    element("h3", {}, "History"),
    loaded(() => versionsBefore(kv, mayEdit ? edit : undefined)),
  );
}

/** @type {(newer: KeyValue, restore?: (version: KeyValue) => void) => Promise<HTMLElement>} */
async function versionsBefore(newer, restore) {
  const list = block();
  let oldest = newer;
  while (oldest.mod_revision !== oldest.create_revision) {
    if (list.childElementCount === PAGE_VERSIONS) {
      return block(
        list,
        onDemand("Older versions", () => versionsBefore(oldest, restore)),
      );
    }
    const version = await get(atob(oldest.key), BigInt(oldest.mod_revision) - 1n).catch((error) => {
      if (!isRefusal(error, /compacted/)) throw error;
    });
    if (!version) return block(list, note("Compaction has removed the older versions."));
    const summary = element(
      "summary",
      {},
      `Version ${version.version} `,
      toned("muted", `revision ${version.mod_revision}`),
    );
    const actions = restore && toolbar(button("Restore", () => restore(version)));
    list.append(element("details", { open: oldest === newer }, summary, valueBox(version), actions));
    oldest = version;
  }
  return block(list, note(`The key was created at revision ${oldest.create_revision}.`));
}
