// Builds elements. Strings always become text nodes, never markup, and their invisible characters become escapes.

import { nameExcerpt, revealed } from "./bytes.js";

/** @typedef {Node | string | false | null | undefined} Child */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function element(tag, properties = {}, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  for (const child of children) if (child) node.append(typeof child === "string" ? revealed(child) : child);
  return node;
}

/** @param {Child[]} children */
export const block = (...children) => element("div", {}, ...children);

/** @param {Child[]} children */
export const toolbar = (...children) => element("div", { className: "row" }, ...children);

/** @param {Child[]} children */
export const note = (...children) => element("p", { className: "muted" }, ...children);

/** @param {string} text */
export const code = (text) => element("code", {}, text);

/**
 * Text from the store. Right-to-left letters in it do not reorder its neighbours.
 * @param {string} text
 */
export const isolated = (text) => element("bdi", {}, text);

/** @param {string} name The name of a user, a role or a member. */
export const named = (name) => isolated(nameExcerpt(name));

/** @type {(tone: "good" | "warn" | "bad" | "muted", text: string) => HTMLElement} */
export const toned = (tone, text) => element("span", { className: tone }, text);

/** @type {(text: string, onclick: () => unknown) => HTMLButtonElement} */
export const button = (text, onclick) => element("button", { type: "button", onclick }, text);

/** @type {(label: string, input: HTMLElement) => HTMLElement} */
export const field = (label, input) => element("label", { className: "field" }, toned("muted", label), input);

/** @param {unknown} error */
export function problem(error) {
  return element("p", { className: "problem", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/** @param {Record<string, Child>} values */
export function facts(values) {
  const items = Object.entries(values).map(([name, value]) => block(element("dt", {}, name), element("dd", {}, value)));
  return element("dl", {}, ...items);
}

/** @param {Child[]} cells */
export const row = (...cells) => element("tr", {}, ...cells.map((cell) => element("td", {}, cell)));

/** @type {(headings: string[], rows: HTMLElement[]) => HTMLElement} */
export function table(headings, rows) {
  const head = element("thead", {}, element("tr", {}, ...headings.map((text) => element("th", {}, text))));
  return element("div", { className: "table" }, element("table", {}, head, element("tbody", {}, ...rows)));
}
