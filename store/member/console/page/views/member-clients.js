// The clients that members have slowed, and the operator's limits.

/** @import { Member } from "../wire.js" */
import { element, named, note, row, table, toned } from "../dom.js";
import { counted, number, size } from "../format.js";
import { samples } from "../metrics.js";

const ROWS_MAX = 20;

/** @type {Partial<Record<string, string>>} */
const REASONS = {
  memory: "needs more than its share of memory",
  writes: "writes more than its share",
  reads: "reads more than its share",
  limit: "exceeds a client limit",
};

/** @type {Partial<Record<string, (max: number) => string>>} */
const AMOUNTS = {
  bytes: size,
  keys: (max) => counted(max, "key"),
  rate: (max) => `${counted(max, "request")} per second`,
};

/** @type {(title: string, headings: string[], rows: HTMLElement[]) => HTMLElement} */
function section(title, headings, rows) {
  const hidden = rows.length - ROWS_MAX;
  return element(
    "section",
    { ariaLabel: title },
    element("h2", {}, title),
    rows.length > 0 ? table(headings, rows.slice(0, ROWS_MAX)) : note("None."),
    hidden > 0 && note(`/metrics has ${number(hidden)} more.`),
  );
}

/** @param {Member[]} members */
export function slowedClients(members) {
  const rows = members
    .flatMap((member) => samples(member, "detcd_slowed_clients").map((sample) => ({ member, ...sample })))
    .toSorted((a, b) => b.value - a.value)
    .map(({ member, labels: { client = "", reason = "" } = {}, value }) =>
      row(named(client), named(member.name), REASONS[reason] ?? reason, number(value)),
    );
  return section("Clients slowed in the last minute", ["Client", "Member", "Reason", "Waits and refusals"], rows);
}

/**
 * Members with equal limits share a row, so that a difference between them stands out.
 * @param {Member[]} members
 */
export function clientLimits(members) {
  /** @type {Map<string, { subject: string, limits: string, names: string[], refused: number }>} */
  const entries = new Map();
  for (const member of members) {
    const all = samples(member, "detcd_client_limit");
    for (const { labels: { subject = "" } = {}, value } of samples(member, "detcd_client_limit_refusals_total")) {
      const limits = all
        .filter(({ labels }) => labels?.subject === subject)
        .map(({ labels, value }) => (AMOUNTS[labels?.resource ?? ""] ?? number)(value))
        .join(", ");
      const entry = entries.get(`${subject} ${limits}`) ?? { subject, limits, names: [], refused: 0 };
      entry.names.push(member.name);
      entry.refused += value;
      entries.set(`${subject} ${limits}`, entry);
    }
  }
  const rows = [...entries.values()]
    .toSorted((a, b) => b.refused - a.refused)
    .map(({ subject, limits, names, refused }) =>
      row(named(subject), limits, named(names.join(", ")), refused ? toned("warn", number(refused)) : "0"),
    );
  return section("Client limits", ["Prefix or user", "Limit", "Members", "Refused since the start"], rows);
}
