// Finds the keys that the user may read and edit. The store refuses a whole range if one key in it is forbidden, so
// the views request only permitted ranges.

/** @import { Bytes } from "./bytes.js" */
/** @import { Span } from "./spans.js" */
import { call, currentUser, signIn } from "./session.js";
import { fromWire, intersect, merge, prefixSpan } from "./spans.js";

/** @typedef {{ enabled: boolean, isAdmin: boolean, roles: string[], read: Span[], edit: Span[] }} Permissions */

/** @returns {Promise<Permissions>} */
export async function loadPermissions() {
  const { enabled = false } = await call("auth/status");
  if (enabled && !currentUser()) await signIn();
  const { roles = [] } = enabled ? await call("auth/user/get", { name: currentUser() }) : {};
  if (!enabled || roles.includes("root")) {
    return { enabled, isAdmin: true, roles, read: [prefixSpan("")], edit: [prefixSpan("")] };
  }
  const responses = await Promise.all(roles.map((role) => call("auth/role/get", { role })));
  const granted = responses.flatMap(({ perm = [] }) => perm);
  const read = merge(granted.filter(({ permType }) => permType !== "WRITE").map(fromWire));
  const write = merge(granted.filter(({ permType }) => permType?.endsWith("WRITE")).map(fromWire));
  // Compare-and-swap needs both permissions.
  return { enabled, isAdmin: false, roles, read, edit: write.flatMap((span) => intersect(read, span)) };
}

/** @type {(permissions: Permissions, prefix: Bytes) => Span[]} */
export function readableUnder({ read }, prefix) {
  const spans = intersect(read, prefixSpan(prefix));
  if (spans.length === 0) throw new Error("You may not read any key with this prefix. See Users for your permissions.");
  return spans;
}
