// Follows changes, and resumes after a broken connection without losing or repeating any.

/** @import { Span } from "./spans.js" */
/** @import { Change, WatchResponse } from "./wire.js" */
import { isRefusal, Refusal, stream } from "./http.js";
import { sleep } from "./loading.js";
import { withToken } from "./session.js";
import { toWire } from "./spans.js";

const RECONNECT_MS = 1000;

/**
 * @typedef {object} Listener
 * @property {() => void} connected
 * @property {(changes: Change[]) => void} changed
 * @property {(revision: bigint) => void} compacted Changes before this revision were skipped.
 * @property {(error: unknown) => void} interrupted
 */
/** @typedef {{ span: Span, next: bigint }} Cursor */

/**
 * Watches the spans until `signal` aborts. Reconnects after temporary errors, and throws permanent ones.
 * @type {(spans: Span[], start: bigint, listener: Listener, signal: AbortSignal) => Promise<void>}
 */
export async function watch(spans, start, listener, signal) {
  const cursors = spans.map((span) => ({ span, next: start }));
  while (!signal.aborted) {
    try {
      await withToken((token) => follow(cursors, listener, token, signal));
    } catch (error) {
      if (error instanceof RangeError || isRefusal(error, /permission denied/)) throw error;
      listener.interrupted(error);
      await sleep(RECONNECT_MS);
    }
  }
}

/**
 * All spans share one stream, because browsers open only six HTTP/1.1 connections to a host.
 * @type {(cursors: Cursor[], listener: Listener, token: string, signal: AbortSignal) => Promise<void>}
 */
async function follow(cursors, listener, token, signal) {
  const requests = cursors.map(({ span, next }, index) =>
    JSON.stringify({ create_request: { ...toWire(span), start_revision: String(next), watch_id: index + 1 } }),
  );
  for await (const message of stream("../v3/watch", { body: requests.join("\n"), token, signal })) {
    /** @type {WatchResponse} */
    const { created, canceled, cancel_reason, compact_revision, watch_id, events } = message.result;
    const cursor = cursors[Number(watch_id) - 1];
    if (compact_revision) {
      cursor.next = BigInt(compact_revision);
      return listener.compacted(cursor.next);
    }
    if (canceled) throw new Refusal(cancel_reason ?? "The member cancelled the watch.");
    if (created) listener.connected();
    if (events) {
      cursor.next = BigInt(events[events.length - 1].kv.mod_revision) + 1n;
      listener.changed(events);
    }
  }
  throw new Error("The member closed the connection.");
}
