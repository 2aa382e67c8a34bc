// Elements whose content arrives later.

import { block, button, note, problem, toolbar } from "./dom.js";
import { number } from "./format.js";

const POLL_MS = 2000;
const PAGE_ITEMS = 50;

/** @param {number} milliseconds */
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** @type {(load: () => Promise<Node>) => HTMLElement} */
export function loaded(load) {
  const box = block(note("Loading…"));
  load().then(
    (content) => box.replaceChildren(content),
    (error) =>
      box.replaceChildren(
        problem(error),
        button("Try again", () => box.replaceWith(loaded(load))),
      ),
  );
  return box;
}

/** @type {(label: string, load: () => Promise<Node>) => HTMLElement} */
export function onDemand(label, load) {
  const bar = toolbar(button(label, () => bar.replaceWith(loaded(load))));
  return bar;
}

/**
 * Reloads while the tab is visible. After an error, the last content stays and is dimmed.
 * @type {(signal: AbortSignal, load: () => Promise<Node>) => HTMLElement}
 */
export function polled(signal, load) {
  const [failure, content] = [block(), block(note("Loading…"))];
  async function poll() {
    while (!signal.aborted) {
      try {
        update(content, await load());
        failure.replaceChildren();
      } catch (error) {
        update(failure, problem(error));
      }
      content.classList.toggle("stale", failure.hasChildNodes());
      do await sleep(POLL_MS);
      while (document.hidden && !signal.aborted);
    }
  }
  poll();
  return block(failure, content);
}

/**
 * Replaces only the nodes that differ, so that selection, focus and scrolling survive.
 * @type {(parent: Node, fresh: Node, index?: number) => void}
 */
function update(parent, fresh, index = 0) {
  const old = parent.childNodes[index];
  if (!old) {
    parent.appendChild(fresh);
  } else if (old.childNodes.length === fresh.childNodes.length && old.cloneNode().isEqualNode(fresh.cloneNode())) {
    for (const [position, child] of [...fresh.childNodes].entries()) update(old, child, position);
  } else {
    old.replaceWith(fresh);
  }
}

/** @type {<T>(items: T[], load: (page: T[]) => Promise<Node>, start?: number) => HTMLElement} */
export function paged(items, load, start = 0) {
  const end = Math.min(start + PAGE_ITEMS, items.length);
  /** @type {(label: string, to: number) => HTMLElement} */
  const turn = (label, to) => button(label, () => box.replaceWith(paged(items, load, to)));
  const box = block(loaded(() => load(items.slice(start, end))));
  if (items.length > PAGE_ITEMS) {
    box.append(
      note(`${number(start + 1)} to ${number(end)} of ${number(items.length)}`),
      toolbar(start > 0 && turn("Previous", start - PAGE_ITEMS), end < items.length && turn("Next", end)),
    );
  }
  return box;
}
