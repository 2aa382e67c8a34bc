// Users, roles and permissions.

/** @import { View } from "../routes.js" */
/** @import { Span } from "../spans.js" */
import { excerpt } from "../bytes.js";
import { block, code, element, named, note, row, table } from "../dom.js";
import { paged } from "../loading.js";
import { loadPermissions } from "../permissions.js";
import { call, currentUser } from "../session.js";
import { FIRST_KEY, fromWire, NO_END, prefixSpan } from "../spans.js";

const VERBS = { READ: "read", WRITE: "write", READWRITE: "read and write" };

/** @type {View} */
export async function usersView() {
  const own = await loadPermissions();
  const { users = [] } = own.isAdmin ? await call("auth/user/list") : { users: [currentUser()] };
  const { roles = [] } = own.isAdmin ? await call("auth/role/list") : own;
  return block(
    !own.enabled &&
      note(
        "Authentication is off, so every client may change every key. To turn it on, add the user root and run detcdctl auth enable.",
      ),
    !own.isAdmin && note("Only users with the role root can see other users and their roles."),
    users.length > 0 ? listing(["User", "Roles"], users, userRow) : note("No users."),
    element("h2", {}, "Roles"),
    roles.length > 0 ? listing(["Role", "Permissions"], roles, roleRow) : note("No roles."),
  );
}

/** @type {(headings: string[], names: string[], loadRow: (name: string) => Promise<HTMLElement>) => HTMLElement} */
function listing(headings, names, loadRow) {
  return paged(names, async (page) => table(headings, await Promise.all(page.map(loadRow))));
}

/** @param {string} name */
async function userRow(name) {
  const { roles = [] } = await call("auth/user/get", { name });
  return row(named(name), roles.length > 0 ? block(...roles.flatMap((role) => [", ", named(role)]).slice(1)) : "none");
}

/** @param {string} role */
async function roleRow(role) {
  const { perm = [] } = await call("auth/role/get", { role });
  const lines = perm.map((granted) => block(`${VERBS[granted.permType ?? "READ"]} `, ...describe(fromWire(granted))));
  return row(named(role), lines.length > 0 ? block(...lines) : "none");
}

/** @param {Span} span */
function describe({ start, end }) {
  const key = code(excerpt(start));
  if (end === NO_END) return start === FIRST_KEY ? ["all keys"] : ["keys from ", key];
  if (end === `${start}\0`) return ["key ", key];
  if (end === prefixSpan(start).end) return ["prefix ", key];
  return ["keys from ", key, " to before ", code(excerpt(end))];
}
