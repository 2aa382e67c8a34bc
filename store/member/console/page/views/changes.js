// Changes as they happen.

/** @import { Query, View } from "../routes.js" */
/** @import { Span } from "../spans.js" */
/** @import { Listener } from "../watch.js" */
/** @import { Change } from "../wire.js" */
import { excerpt, unescaped } from "../bytes.js";
import { block, button, code, element, note, problem, row, table, toned, toolbar } from "../dom.js";
import { counted } from "../format.js";
import { storedValue } from "../kv.js";
import { loaded } from "../loading.js";
import { loadPermissions, readableUnder } from "../permissions.js";
import { keyLink, leaseLink, queryForm } from "../routes.js";
import { call } from "../session.js";
import { watch } from "../watch.js";

const ROWS_MAX = 200;
const VALUE_BYTES_MAX = 100;
const REDRAW_MS = 250;

/** @type {View} */
export async function changesView(query, signal) {
  return block(
    queryForm("changes", query, { prefix: "Prefix", from: "From revision (default: now)" }),
    loaded(() => feed(query, signal)),
  );
}

/** @type {(from: string | undefined, readable: Span) => Promise<bigint>} */
async function startRevision(from, readable) {
  if (!from) {
    const { header } = await call("kv/range", { key: btoa(readable.start), count_only: true });
    return BigInt(header.revision) + 1n;
  }
  if (!/^[1-9]\d{0,18}$/.test(from) || BigInt(from) >= 2n ** 63n) {
    throw new Error("The revision must be a positive 64-bit integer. Leave it empty to start now.");
  }
  return BigInt(from);
}

/** @type {(query: Query, signal: AbortSignal) => Promise<HTMLElement>} */
async function feed(query, signal) {
  const spans = readableUnder(await loadPermissions(), unescaped(query.prefix ?? ""));
  const start = await startRevision(query.from?.trim(), spans[0]);
  const [state, gap, log] = [element("div", { role: "status" }, note("Connecting…")), block(), changeLog()];
  /** @type {Listener} */
  const listener = {
    connected: () => state.replaceChildren(note(toned("good", "Watching"), ` from revision ${start}`)),
    changed: log.add,
    compacted: (revision) => gap.replaceChildren(note(`Compaction has removed changes before revision ${revision}.`)),
    interrupted: (error) => state.replaceChildren(problem(error), note("Reconnecting…")),
  };
  watch(spans, start, listener, signal).catch((error) => state.replaceChildren(problem(error)));
  return block(state, gap, log.node);
}

/** A table of the newest changes. It keeps only excerpts of values, and limits how often it redraws. */
function changeLog() {
  /** @type {{ revision: bigint, node: HTMLElement }[]} */
  let newest = [];
  let [total, isPaused, isScheduled] = [0, false, false];
  const content = block(note("No changes yet."));
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
    draw();
  });

  function draw() {
    isScheduled = false;
    if (isPaused || total === 0) return;
    content.replaceChildren(
      note(total > ROWS_MAX ? `The newest ${ROWS_MAX} of ` : "", counted(total, "change")),
      table(["Revision", "Type", "Key", "Value", "Lease"], newest.map(({ node }) => node).reverse()),
    );
  }

  /** @param {Change[]} changes */
  function add(changes) {
    total += changes.length;
    for (const change of changes.slice(-ROWS_MAX))
      newest.push({ revision: BigInt(change.kv.mod_revision), node: changeRow(change) });
    // Sort by revision: each span has its own watch, and events of different watches may arrive out of order.
    newest = newest.sort((a, b) => Number(a.revision - b.revision)).slice(-ROWS_MAX);
    if (!isScheduled) setTimeout(draw, REDRAW_MS);
    isScheduled = true;
  }
  return { node: block(toolbar(pause), content), add };
}

/** @param {Change} change */
function changeRow({ type, kv }) {
  const kind = type === "DELETE" ? toned("bad", "delete") : toned("good", kv.version === "1" ? "create" : "update");
  return row(
    kv.mod_revision,
    kind,
    keyLink(atob(kv.key)),
    code(excerpt(storedValue(kv), VALUE_BYTES_MAX)),
    kv.lease && leaseLink(kv.lease),
  );
}
