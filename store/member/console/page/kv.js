// Reads and writes keys.

/** @import { Bytes } from "./bytes.js" */
/** @import { Span } from "./spans.js" */
/** @import { KeyValue } from "./wire.js" */
import { call } from "./session.js";
import { intersect, prefixSpan, startingAt, toWire } from "./spans.js";

const FOLDER_PAGE_ENTRIES = 100;
/** The most range scans for one page of a folder. Each large subfolder costs two round trips: a scan and a count. */
const FOLDER_PAGE_SCANS = 20;
const SCAN_KEYS = 200;

/** @param {KeyValue | undefined} kv */
export const storedValue = (kv) => atob(kv?.value ?? "");

/** @type {(key: Bytes, revision?: bigint) => Promise<KeyValue | undefined>} */
export async function get(key, revision = 0n) {
  return (await call("kv/range", { key: btoa(key), revision: String(revision) })).kvs?.[0];
}

/** @param {Span[]} spans */
export async function count(spans) {
  let sum = 0;
  for (const span of spans) sum += Number((await call("kv/range", { ...toWire(span), count_only: true })).count ?? 0);
  return sum;
}

/** @type {(spans: Span[], limit: number, options?: { keys_only: boolean }) => Promise<KeyValue[]>} */
export async function first(spans, limit, options) {
  /** @type {KeyValue[]} */
  const found = [];
  for (const span of spans) {
    if (found.length === limit) break;
    const { kvs = [] } = await call("kv/range", { ...toWire(span), ...options, limit: limit - found.length });
    found.push(...kvs);
  }
  return found;
}

/** @typedef {{ path: Bytes, isFolder: boolean, keys: number }} Entry */

/**
 * Lists one page of a folder's keys and subfolders; `next` starts the following page. The scan jumps over each large
 * subfolder, so its cost does not depend on the number of keys.
 * @type {(readable: Span[], folder: Bytes, start: Bytes) => Promise<{ entries: Entry[], next?: Bytes }>}
 */
export async function listFolder(readable, folder, start) {
  /** @type {Entry[]} */
  const entries = [];
  let unread = startingAt(intersect(readable, prefixSpan(folder)), start);
  for (let scans = 0; ; scans++) {
    const kvs = await first(unread, SCAN_KEYS, { keys_only: true });
    for (const key of kvs.map((kv) => atob(kv.key))) {
      const slash = key.indexOf("/", folder.length);
      const path = slash < 0 ? key : key.slice(0, slash + 1);
      const previous = entries.at(-1);
      if (previous?.path === path) previous.keys++;
      else if (entries.length === FOLDER_PAGE_ENTRIES || scans === FOLDER_PAGE_SCANS) return { entries, next: path };
      else entries.push({ path, isFolder: slash >= 0, keys: 1 });
    }
    if (kvs.length < SCAN_KEYS) return { entries };
    const last = entries[entries.length - 1];
    if (last.isFolder) last.keys = await count(intersect(readable, prefixSpan(last.path)));
    unread = startingAt(unread, last.isFolder ? prefixSpan(last.path).end : `${last.path}\0`);
  }
}

/**
 * Writes `value`, or deletes the key if it is null. Returns false if the key is no longer as `expected`.
 * @type {(key: Bytes, expected: KeyValue | undefined, value: Bytes | null) => Promise<boolean>}
 */
export async function compareAndSwap(key, expected, value) {
  const target = { key: btoa(key) };
  const unchanged = { ...target, target: "MOD", result: "EQUAL", mod_revision: expected?.mod_revision ?? "0" };
  const write =
    value === null
      ? { request_delete_range: target }
      : { request_put: { ...target, value: btoa(value), ignore_lease: !!expected } };
  return (await call("kv/txn", { compare: [unchanged], success: [write] })).succeeded ?? false;
}
