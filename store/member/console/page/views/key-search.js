// Finds keys by a part of their name. The store has no such index, so the page reads the names in bounded steps.

/** @import { Bytes } from "../bytes.js" */
/** @import { Span } from "../spans.js" */
import { block, note } from "../dom.js";
import { counted } from "../format.js";
import { first } from "../kv.js";
import { onDemand } from "../loading.js";
import { startingAt } from "../spans.js";

const REQUEST_KEYS = 2000;
/** Long keys make a response large, so the requests start small, and grow only while their responses stay small. */
const FIRST_REQUEST_KEYS = 50;
const REQUEST_BYTES = 1 << 20;
const STEP_KEYS = 100_000;
const STEP_BYTES = 32 << 20;
const STEP_MATCHES = 100;

/** @typedef {{ text: Bytes, show: (key: Bytes) => Node, signal: AbortSignal }} Search */

/** @param {Bytes} bytes Other letters are parts of UTF-8 sequences here, and must stay as they are. */
const lowerAscii = (bytes) => bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());

/**
 * `unread` is empty after the last key.
 * @type {(spans: Span[], search: Search) => Promise<{ matches: Bytes[], keys: number, unread: Span[] }>}
 */
async function step(spans, { text, signal }) {
  const wanted = lowerAscii(text);
  /** @type {Bytes[]} */
  const matches = [];
  let [unread, limit, keys, bytes] = [spans, FIRST_REQUEST_KEYS, 0, 0];
  while (keys < STEP_KEYS && bytes < STEP_BYTES && !signal.aborted) {
    const names = (await first(unread, limit, { keys_only: true })).map((kv) => atob(kv.key));
    for (const name of names) {
      if (lowerAscii(name).includes(wanted)) {
        if (matches.length === STEP_MATCHES) return { matches, keys, unread: startingAt(unread, name) };
        matches.push(name);
      }
      keys++;
    }
    if (names.length < limit) return { matches, keys, unread: [] };
    const received = names.reduce((sum, name) => sum + name.length, 0);
    bytes += received;
    unread = startingAt(unread, `${names.at(-1)}\0`);
    limit = Math.min(4 * limit, REQUEST_KEYS, Math.ceil((limit * REQUEST_BYTES) / received), STEP_KEYS - keys);
  }
  return { matches, keys, unread };
}

/** @type {(spans: Span[], search: Search, before?: { found: number, searched: number }) => Promise<HTMLElement>} */
export async function searchResults(spans, search, before = { found: 0, searched: 0 }) {
  const { matches, keys, unread } = await step(spans, search);
  const total = { found: before.found + matches.length, searched: before.searched + keys };
  const scope = `${unread.length > 0 ? "the first " : ""}${counted(total.searched, "key")}`;
  const summary = note(`${counted(total.found, "match", "matches")} in ${scope}.`);
  async function further() {
    const results = await searchResults(unread, search, total);
    summary.remove();
    return results;
  }
  return block(...matches.map(search.show), summary, unread.length > 0 && onDemand("Search further", further));
}
