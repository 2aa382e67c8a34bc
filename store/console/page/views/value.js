// Shows a stored value.

/** @import { KeyValue } from "../wire.js" */
import { excerpt } from "../bytes.js";
import { block, element, note } from "../dom.js";
import { size } from "../format.js";
import { storedValue } from "../kv.js";
import { onDemand } from "../loading.js";

const PREVIEW_BYTES = 16 << 10;

/** @param {KeyValue} kv */
export function valueBox(kv) {
  const value = storedValue(kv);
  if (!value) return note("The value is empty.");
  const text = element("pre", {}, excerpt(value, PREVIEW_BYTES, { multiline: true }));
  async function showAll() {
    text.textContent = excerpt(value, value.length, { multiline: true });
    return text;
  }
  return block(text, value.length > PREVIEW_BYTES && onDemand(`Show all ${size(value.length)}`, showAll));
}
