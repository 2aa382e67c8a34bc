// The URL's fragment names the view and its parameters, as in `#keys?prefix=/app/`.

/** @import { Bytes } from "./bytes.js" */
import { escaped, excerpt, revealed } from "./bytes.js";
import { code, element, field } from "./dom.js";
import { leaseId } from "./format.js";

/** @typedef {Partial<Record<string, string>>} Query */
/** @typedef {(query: Query, signal: AbortSignal) => Promise<Node>} View The signal fires when the user leaves. */

/** @returns {{ view: string, query: Query }} */
export function currentRoute() {
  const [view, ...query] = location.hash.slice(1).split("?");
  return { view, query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/** @type {(view: string, query?: Query) => string} */
export function href(view, query = {}) {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return pairs.length ? `#${view}?${String(new URLSearchParams(pairs)).replaceAll("%2F", "/")}` : `#${view}`;
}

/**
 * Opens a view, or reloads it if it is open.
 * @type {(view: string, query?: Query) => void}
 */
export function go(view, query) {
  if (location.hash !== href(view, query)) history.pushState(null, "", href(view, query));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** @type {(content: Node | string, view: string, query?: Query) => HTMLAnchorElement} */
export const link = (content, view, query) => element("a", { href: href(view, query) }, content);

/** @type {(key: Bytes, label?: Bytes) => HTMLAnchorElement} */
export const keyLink = (key, label = key) => link(code(excerpt(label)), "keys", { key: escaped(key) });

/** @param {string | undefined} id */
export const leaseLink = (id) => (id ? link(code(leaseId(id)), "leases", { id: leaseId(id) }) : "none");

/**
 * A form with one input for each parameter in `labels`.
 * @type {(view: string, query: Query, labels: Record<string, string>) => HTMLFormElement}
 */
export function queryForm(view, query, labels) {
  const inputs = Object.keys(labels).map((name) =>
    element("input", { name, value: revealed(query[name] ?? ""), size: 28, spellcheck: false }),
  );
  const fields = inputs.map((input) => field(labels[input.name], input));
  const form = element("form", { className: "row" }, ...fields, element("button", { type: "submit" }, "Show"));
  form.onsubmit = (event) => {
    event.preventDefault();
    go(view, Object.fromEntries(inputs.map(({ name, value }) => [name, value])));
  };
  return form;
}
