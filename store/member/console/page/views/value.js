// Shows a stored value.

/** @import { KeyValue } from "../wire.js" */
import { excerpt } from "../bytes.js";
import { block, element, note } from "../dom.js";
import { size } from "../format.js";
import { storedValue } from "../kv.js";
import { onDemand } from "../loading.js";

const PREVIEW_BYTES = 16 << 10;
/** Pieces of text that end with a line, if one ends nearby. The browser lays out only the pieces on the screen. */
const PIECE = /.{1,16384}(?:[^\n]{0,1024}\n)?/gsu;

/** @param {KeyValue} kv */
export function valueBox(kv) {
  const value = storedValue(kv);
  if (!value) return note("The value is empty.");
  const text = element("pre", {}, excerpt(value, PREVIEW_BYTES, { multiline: true }));
  async function showAll() {
    const pieces = excerpt(value, value.length, { multiline: true }).match(PIECE) ?? [];
    text.replaceChildren(...pieces.map((piece) => element("span", { className: "piece", textContent: piece })));
    return text;
  }
  return block(text, value.length > PREVIEW_BYTES && onDemand(`Show all ${size(value.length)}`, showAll));
}
