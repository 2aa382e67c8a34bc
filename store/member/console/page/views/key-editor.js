// Dialogs that change a key. They never overwrite a version that the user has not seen.

/** @import { Bytes } from "../bytes.js" */
/** @import { KeyValue } from "../wire.js" */
import { escaped, excerpt, revealed, unescaped } from "../bytes.js";
import { ask } from "../dialog.js";
import { block, code, element, field, note } from "../dom.js";
import { compareAndSwap, get } from "../kv.js";
import { currentRoute, go } from "../routes.js";
import { valueBox } from "./value.js";
import { valueInput } from "./value-input.js";

/** @param {string} prefix */
export function createKey(prefix) {
  const name = element("input", { value: revealed(prefix), required: true, spellcheck: false });
  const input = valueInput("");
  return ask({
    title: "New key",
    content: [field("Key", name), input.node],
    action: "Create",
    async submit() {
      const key = unescaped(name.value);
      if (!(await compareAndSwap(key, undefined, input.bytes()))) {
        throw new Error("This key already exists. Choose another name, or edit the existing key.");
      }
      showKey(key);
    },
  });
}

/** @type {(kv: KeyValue, draft: Bytes) => Promise<void>} */
export function editKey(kv, draft) {
  const input = valueInput(draft);
  return changeKey(kv, { title: "Edit key", action: "Save", input: input.node, value: input.bytes });
}

/** @param {KeyValue} kv */
export function deleteKey(kv) {
  return changeKey(kv, { title: "Delete this key?", action: "Delete", value: () => null });
}

/**
 * @param {KeyValue} kv
 * @param {{ title: string, action: string, input?: Node, value: () => Bytes | null }} form
 */
function changeKey(kv, { title, action, input, value }) {
  const key = atob(kv.key);
  const conflict = block();
  /** @type {KeyValue | undefined} */
  let seen = kv;
  async function submit() {
    if (await compareAndSwap(key, seen, value())) return showKey(key);
    const hadLease = !!seen?.lease;
    seen = await get(key);
    conflict.replaceChildren(seen ? block(note(`Value at revision ${seen.mod_revision}:`), valueBox(seen)) : "");
    if (!seen && hadLease && value() !== null) {
      throw new Error(
        "The key expired or was deleted after you opened it. Save again to create it without a lease. It will then never expire.",
      );
    }
    throw new Error(
      `The key was ${seen ? "changed" : "deleted"} after you opened it. ${action} again to proceed anyway.`,
    );
  }
  return ask({ title, action, content: [code(excerpt(key)), input, conflict], submit });
}

/** @param {Bytes} key */
function showKey(key) {
  go("keys", { prefix: currentRoute().query.prefix, key: escaped(key) });
}
