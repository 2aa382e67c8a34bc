// The key tree or the results of a search, beside the selected key.

/** @import { Bytes } from "../bytes.js" */
/** @import { Entry } from "../kv.js" */
/** @import { View } from "../routes.js" */
/** @import { Span } from "../spans.js" */
import { escaped, excerpt, unescaped } from "../bytes.js";
import { block, button, code, element, note, toned } from "../dom.js";
import { counted } from "../format.js";
import { listFolder } from "../kv.js";
import { loaded, onDemand } from "../loading.js";
import { loadPermissions, readableUnder } from "../permissions.js";
import { href, keyLink, queryForm } from "../routes.js";
import { keyDetails } from "./key-details.js";
import { createKey } from "./key-editor.js";
import { searchResults } from "./key-search.js";

/** Limits how deep the tree expands automatically. Each level costs a request, and keys can be nested to any depth. */
const AUTO_OPEN_DEPTH_MAX = 16;

/** @typedef {{ readable: Span[], selected: Bytes, select: (key: Bytes, anchor: HTMLElement) => void }} Tree */

/** @type {View} */
export async function keysView(query, signal) {
  const permissions = await loadPermissions();
  const form = queryForm("keys", query, { prefix: "Prefix", search: "Name contains" });
  if (permissions.edit.length > 0) form.append(button("New key", () => createKey(query.prefix ?? "")));
  const details = element(
    "section",
    { className: "panel", ariaLabel: "Selected key" },
    note("Select a key to see its value and history."),
  );
  const folders = element("section", { className: "panel tree", ariaLabel: "Key tree" });
  /** @param {Bytes} key */
  const showDetails = (key) => details.replaceChildren(loaded(() => keyDetails(key, permissions)));
  const selected = unescaped(query.key ?? "");
  if (selected) showDetails(selected);

  async function loadTree() {
    const prefix = unescaped(query.prefix ?? "");
    /** @type {Tree} */
    const tree = {
      readable: readableUnder(permissions, prefix),
      selected,
      select(key, anchor) {
        tree.selected = key;
        folders.querySelector("[aria-current]")?.removeAttribute("aria-current");
        anchor.ariaCurrent = "true";
        history.pushState(null, "", href("keys", { ...query, key: escaped(key) }));
        showDetails(key);
      },
    };
    if (query.search) {
      return searchResults(tree.readable, {
        text: unescaped(query.search),
        show: (key) => leaf(tree, key, key),
        signal,
      });
    }
    return folderPage(tree, prefix.slice(0, prefix.lastIndexOf("/") + 1), 0);
  }
  folders.append(loaded(loadTree));
  return block(form, element("div", { className: "split" }, folders, details));
}

/** @type {(tree: Tree, folder: Bytes, depth: number, start?: Bytes) => Promise<HTMLElement>} */
async function folderPage(tree, folder, depth, start = "") {
  const { entries, next } = await listFolder(tree.readable, folder, start);
  if (entries.length === 0) return note("No keys.");
  const nodes = entries.map((entry) => {
    const name = entry.path.slice(folder.length) || entry.path;
    if (!entry.isFolder) return leaf(tree, entry.path, name);
    const node = subfolder(tree, entry, name, depth + 1);
    node.open = depth < AUTO_OPEN_DEPTH_MAX && (entries.length === 1 || tree.selected.startsWith(entry.path));
    return node;
  });
  return block(...nodes, next && onDemand("More keys", () => folderPage(tree, folder, depth, next)));
}

/** @type {(tree: Tree, entry: Entry, name: Bytes, depth: number) => HTMLDetailsElement} */
function subfolder(tree, { path, keys }, name, depth) {
  const summary = element("summary", {}, code(excerpt(name)), " ", toned("muted", counted(keys, "key")));
  const node = element("details", {}, summary);
  node.ontoggle = () => {
    summary.nextSibling?.remove();
    if (node.open) node.append(loaded(() => folderPage(tree, path, depth)));
  };
  return node;
}

/** @type {(tree: Tree, key: Bytes, name: Bytes) => HTMLElement} */
function leaf(tree, key, name) {
  const anchor = keyLink(key, name);
  if (key === tree.selected) anchor.ariaCurrent = "true";
  anchor.onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    // Following the link would reload the tree and close its folders.
    event.preventDefault();
    tree.select(key, anchor);
  };
  return anchor;
}
