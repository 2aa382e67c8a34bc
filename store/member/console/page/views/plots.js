// Small plots of the last minutes, with one line for each member.

/** @import { History, Member } from "../wire.js" */
import { element, named, note, toned } from "../dom.js";
import { size } from "../format.js";

const [WIDTH, HEIGHT] = [300, 60];
const COLOURS = 6;
const SECONDS_MIN = 60;

/** @param {number} value */
const rounded = (value) => value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });

/** The member keeps the history of the metrics that `console/history.rs` lists. */
const PLOTS = [
  { title: "Puts per second", metric: "etcd_mvcc_put_total", format: rounded },
  { title: "Reads per second", metric: "etcd_mvcc_range_total", format: rounded },
  { title: "Pending writes", metric: "etcd_server_proposals_pending", format: rounded },
  { title: "Database in use", metric: "etcd_mvcc_db_total_size_in_use_in_bytes", format: size },
  { title: "Memory", metric: "process_resident_memory_bytes", format: size },
  { title: "CPU", metric: "process_cpu_seconds_total", format: (/** @type {number} */ n) => `${rounded(100 * n)}%` },
];

/** @typedef {{ age: number, value: number | null }} Point */

/**
 * A counter becomes a rate. A member's silence or restart leaves a gap.
 * @type {(history: History, id: string, metric: string) => Point[]}
 */
function series({ names, rounds }, id, metric) {
  const points = rounds.map(({ age_seconds, members }) => ({
    age: age_seconds,
    value: members[id]?.[names.indexOf(metric)] ?? null,
  }));
  if (!metric.endsWith("_total")) return points;
  return points.slice(1).map(({ age, value }, index) => {
    const { age: earlier, value: before } = points[index];
    return {
      age,
      value: value === null || before === null || value < before ? null : (value - before) / (earlier - age),
    };
  });
}

/** @type {(tag: string, attributes: Record<string, string>, ...children: Element[]) => Element} */
function shape(tag, attributes, ...children) {
  const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

/** @type {(points: Point[], seconds: number, top: number) => string} */
function outline(points, seconds, top) {
  const steps = points.map(({ age, value }, index) => {
    if (value === null) return "";
    const at = `${(WIDTH * (1 - age / seconds)).toFixed(1)} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
    // A line of no length draws a lone point as a dot.
    return (points[index - 1]?.value ?? null) === null ? `M${at}h0` : `L${at}`;
  });
  return steps.join("");
}

/** @param {number} index */
const colour = (index) => `series-${index % COLOURS}`;

/** @type {(history: History, members: Member[]) => HTMLElement} */
export function plots(history, members) {
  const seconds = Math.max(SECONDS_MIN, history.rounds[0]?.age_seconds ?? 0);
  const minutes = Math.round(seconds / 60);
  const figures = PLOTS.map(({ title, metric, format }) => {
    const lines = members.map(({ id }) => series(history, id, metric));
    const values = lines.flat().flatMap(({ value }) => value ?? []);
    const peak = Math.max(0, ...values);
    const paths = lines.map((points, index) =>
      shape("path", { class: colour(index), d: outline(points, seconds, peak || 1) }),
    );
    return element(
      "figure",
      { className: "panel" },
      element("figcaption", {}, title, " ", toned("muted", values.length > 0 ? `peak ${format(peak)}` : "no data")),
      shape("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" }, ...paths),
    );
  });
  const legend = members.map(({ name, id }, index) =>
    element("span", { className: `legend ${colour(index)}` }, named(name || id)),
  );
  return element(
    "section",
    {},
    element("h2", {}, minutes === 1 ? "The last minute" : `The last ${minutes} minutes`),
    element("div", { className: "plots" }, ...figures),
    note(...legend, "Equal lines cover each other."),
  );
}
