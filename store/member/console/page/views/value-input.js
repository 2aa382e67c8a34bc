// The input for a value. It shows a large value in parts, because a text area with megabytes takes seconds per keystroke.

/** @import { Bytes } from "../bytes.js" */
import { encodeUtf8, escaped, head, plainText, unescaped } from "../bytes.js";
import { block, button, element, field, note, problem, toolbar } from "../dom.js";
import { number, size } from "../format.js";

const WHOLE_TEXT_BYTES_MAX = 256 << 10;
/** An escaped byte takes four characters. */
const WHOLE_ESCAPED_BYTES_MAX = WHOLE_TEXT_BYTES_MAX / 4;
const PART_BYTES_MAX = 16 << 10;

/** @typedef {{ node: HTMLElement, bytes: () => Bytes }} Input `bytes` throws if an escape is wrong. */

/** @type {(value: Bytes) => Input} */
export function valueInput(value) {
  const fits =
    value.length <= WHOLE_ESCAPED_BYTES_MAX || (value.length <= WHOLE_TEXT_BYTES_MAX && plainText(value) !== null);
  return fits ? wholeInput(value) : inputInParts(value);
}

/** @type {(value: Bytes) => Input} */
function wholeInput(value) {
  const text = plainText(value);
  const area = element("textarea", { value: text ?? escaped(value, { multiline: true }), rows: 10, spellcheck: false });
  const escapes = element("input", { type: "checkbox", checked: text === null });
  return {
    node: block(field("Value", area), element("label", {}, escapes, " Read \\xNN as a byte and \\\\ as a backslash")),
    bytes: () => (escapes.checked ? unescaped(area.value) : encodeUtf8(area.value)),
  };
}

/** @type {(value: Bytes) => Input} */
function inputInParts(value) {
  let { parts, labels } = split(value);
  let shown = 0;
  let input = wholeInput(parts[shown]);
  const choice = element("select", { ariaLabel: "Part" }, ...labels.map((label) => element("option", {}, label)));
  const failure = block();
  const controls = block(
    note(`The value has ${size(value.length)}. You see one part at a time, and all parts are saved together.`),
    toolbar(choice, button("Clear all parts", clear)),
    failure,
  );

  /** @param {number} index */
  function show(index) {
    const previous = input.node;
    [shown, input] = [index, wholeInput(parts[index])];
    previous.replaceWith(input.node);
  }

  function clear() {
    parts = [""];
    controls.remove();
    show(0);
  }

  choice.onchange = () => {
    try {
      parts[shown] = input.bytes();
      failure.replaceChildren();
      show(choice.selectedIndex);
    } catch (error) {
      choice.selectedIndex = shown;
      failure.replaceChildren(problem(error));
    }
  };
  return { node: block(controls, input.node), bytes: () => parts.with(shown, input.bytes()).join("") };
}

/** @param {Bytes} value */
function split(value) {
  const parts = [];
  const labels = [];
  for (let start = 0; start < value.length; ) {
    const part = head(value.slice(start), PART_BYTES_MAX);
    parts.push(part);
    labels.push(`Part ${parts.length}: bytes ${number(start)} to ${number(start + part.length - 1)}`);
    start += part.length;
  }
  return { parts, labels };
}
