// Leases with their attached keys.

/** @import { View } from "../routes.js" */
import { ask } from "../dialog.js";
import { block, button, element, facts, note, row, table, toned, toolbar } from "../dom.js";
import { counted, duration, leaseId, number } from "../format.js";
import { isRefusal } from "../http.js";
import { loaded, paged } from "../loading.js";
import { loadPermissions } from "../permissions.js";
import { go, keyLink, leaseLink, queryForm } from "../routes.js";
import { call } from "../session.js";
import { contains } from "../spans.js";

const PREVIEW_KEYS = 3;

/** @type {View} */
export async function leasesView(query) {
  const id = query.id?.trim();
  return block(
    queryForm("leases", query, { id: "Lease id (default: all)" }),
    loaded(async () => (id ? leaseDetails(parseId(id)) : leaseList())),
  );
}

/** @param {string} hex */
function parseId(hex) {
  const [, sign, digits] = hex.match(/^(-?)([0-9a-f]{1,16})$/i) ?? [];
  if (!digits) throw new Error("A lease id has up to 16 hexadecimal digits, as detcdctl prints it.");
  return String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n)));
}

/** @param {string} id */
async function loadLease(id) {
  const { TTL = "0", grantedTTL, keys = [] } = await call("lease/timetolive", { ID: id, keys: true });
  if (!grantedTTL) return null;
  return { left: duration(Number(TTL)), granted: duration(Number(grantedTTL)), keys: keys.map((key) => atob(key)) };
}

async function leaseList() {
  try {
    const { leases = [] } = await call("lease/leases");
    if (leases.length === 0) return note("No leases.");
    return paged(leases, async (page) =>
      table(["Lease", "Time left", "Granted", "Keys"], await Promise.all(page.map(({ ID }) => leaseRow(ID)))),
    );
  } catch (error) {
    if (!isRefusal(error, /permission denied/)) throw error;
    return note("Listing leases needs read permission for all their keys. Enter an id, or open a lease from its key.");
  }
}

/** @param {string} id */
async function leaseRow(id) {
  const lease = await loadLease(id);
  if (!lease) return row(leaseLink(id), toned("muted", "ended"), "", "");
  const links = lease.keys.slice(0, PREVIEW_KEYS).map((key) => block(keyLink(key)));
  const hidden = lease.keys.length - links.length;
  const keys = block(...links, hidden > 0 && toned("muted", `and ${number(hidden)} more`));
  return row(leaseLink(id), lease.left, lease.granted, links.length > 0 ? keys : "none");
}

/** @param {string} id */
async function leaseDetails(id) {
  const [lease, { edit }] = await Promise.all([loadLease(id), loadPermissions()]);
  if (!lease) return note("This lease does not exist. It may have expired.");
  const mayRevoke = edit.length > 0 && lease.keys.every((key) => contains(edit, key));
  return element(
    "section",
    { className: "panel" },
    element("h2", {}, `Lease ${leaseId(id)}`),
    facts({ "Time left": lease.left, Granted: lease.granted, Keys: number(lease.keys.length) }),
    paged(lease.keys, async (keys) => block(...keys.map((key) => block(keyLink(key))))),
    mayRevoke && toolbar(button("Revoke", () => revoke(id, lease.keys.length))),
  );
}

/** @type {(id: string, keys: number) => Promise<void>} */
function revoke(id, keys) {
  return ask({
    title: `Revoke lease ${leaseId(id)}?`,
    content: [note(`This deletes all attached keys. The lease had ${counted(keys, "key")} when you opened it.`)],
    action: "Revoke",
    async submit() {
      await call("lease/revoke", { ID: id });
      go("leases", { id: leaseId(id) });
    },
  });
}
