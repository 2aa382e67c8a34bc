// Ranges of keys.

/** @import { Bytes } from "./bytes.js" */
/** @typedef {{ start: Bytes, end: Bytes }} Span The end is exclusive. */

export const FIRST_KEY = "\0";
/** The end of an unbounded span. It sorts after all keys, because its character code is above 255. */
export const NO_END = "\u0100";

/** @type {(prefix: Bytes) => Span} */
export function prefixSpan(prefix) {
  let last = prefix.length - 1;
  while (prefix[last] === "\xff") last--;
  const end = last < 0 ? NO_END : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { start: prefix || FIRST_KEY, end };
}

/** @type {(range: { key?: string, range_end?: string }) => Span} */
export function fromWire({ key = "", range_end = "" }) {
  const [start, end] = [atob(key), atob(range_end)];
  return { start: start || FIRST_KEY, end: end === "\0" ? NO_END : end || `${start}\0` };
}

/** @param {Span} span */
export function toWire({ start, end }) {
  return { key: btoa(start), range_end: btoa(end === NO_END ? "\0" : end) };
}

/**
 * Returns sorted, disjoint spans with the same keys.
 * @param {Span[]} spans
 */
export function merge(spans) {
  /** @type {Span[]} */
  const merged = [];
  for (const span of spans.toSorted((a, b) => Number(a.start > b.start) - Number(a.start < b.start))) {
    const last = merged.at(-1);
    if (!last || last.end < span.start) merged.push({ ...span });
    else if (last.end < span.end) last.end = span.end;
  }
  return merged;
}

/** @type {(a: Bytes, b: Bytes) => Bytes[]} */
const ordered = (a, b) => (a < b ? [a, b] : [b, a]);

/** @type {(spans: Span[], bounds: Span) => Span[]} */
export function intersect(spans, { start, end }) {
  return spans
    .map((span) => ({ start: ordered(span.start, start)[1], end: ordered(span.end, end)[0] }))
    .filter((span) => span.start < span.end);
}

/** @type {(spans: Span[], start: Bytes) => Span[]} */
export function startingAt(spans, start) {
  return intersect(spans, { start, end: NO_END });
}

/** @type {(spans: Span[], key: Bytes) => boolean} */
export function contains(spans, key) {
  return spans.some(({ start, end }) => start <= key && key < end);
}
