// The members, with their state, load and limits.

/** @import { View } from "../routes.js" */
/** @import { Cluster, Member } from "../wire.js" */
import { nameExcerpt } from "../bytes.js";
import { block, code, element, facts, named, note, problem, row, table, toned } from "../dom.js";
import { ago, counted, number, size } from "../format.js";
import { request } from "../http.js";
import { polled } from "../loading.js";
import { active, value } from "../metrics.js";
import { withToken } from "../session.js";
import { clientLimits, slowedClients } from "./member-clients.js";
import { stateOf } from "./member-state.js";
import { plots } from "./plots.js";

/** Above this share of a limit, a figure is highlighted. The alert rules use the same. */
const NEARLY_FULL = 0.9;

/** @type {Record<string, string>} */
const REMEDIES = {
  NOSPACE: "Delete keys, compact and defragment, or raise --quota-backend-bytes.",
  CORRUPT: "The cluster refuses writes. Start all members; if the alarm stays, run detcdctl doctor.",
};

/** @type {View} */
export async function membersView(_, signal) {
  return polled(signal, async () => overview(await withToken((token) => request("members", { token }))));
}

/** @param {Cluster} cluster */
function overview(cluster) {
  const members = cluster.members.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const voters = members.filter((member) => !member.is_learner);
  const voting = voters.filter((member) => member.round_trip_ms !== null).length;
  /** @param {string} id */
  const nameOf = (id) => nameExcerpt(members.find((member) => member.id === id)?.name || id);
  const local = nameOf(cluster.member_id);
  const quorum = Math.floor(voters.length / 2) + 1;
  return block(
    block(
      voting < quorum &&
        problem(`${local} cannot reach a quorum of ${quorum} voters. Restart or reconnect the others.`),
      ...cluster.alarms.map(({ kind, member }) =>
        problem(`Alarm ${kind} on ${nameOf(member)}. ${REMEDIES[kind] ?? ""}`),
      ),
      ...members.map((member) => explanation(member, cluster)),
    ),
    facts({
      Leader: cluster.leader ? nameOf(cluster.leader) : toned("bad", "none"),
      "Active voters": toned(voting === voters.length ? "good" : "bad", `${voting} of ${voters.length}`),
      "Newest backup": newestBackup(cluster),
      Revision: cluster.revision,
      Term: String(cluster.term),
      "Cluster id": code(cluster.cluster_id),
    }),
    table(
      ["Member", "State", "Lag", "Latency", "Applied index", "Database", "Memory", "Version", "Client URLs"],
      members.map((member) => memberRow(member, cluster)),
    ),
    note(
      `Lag counts the committed entries that a member has not applied. Latency is the round trip from ${local}. A backup is a downloaded snapshot.`,
    ),
    plots(cluster.history, members),
    slowedClients(members),
    clientLimits(members),
  );
}

/** @type {(member: Member, cluster: Cluster) => HTMLElement | undefined} */
function explanation(member, cluster) {
  const { tone, explanation } = stateOf(member, cluster);
  if (!explanation) return;
  const className = tone === "bad" ? "problem" : "problem passing";
  return element("p", { className, role: "status" }, named(member.name || member.id), ` ${explanation}`);
}

/** @param {Cluster} cluster */
function newestBackup({ members, unix_time }) {
  const newest = Math.max(...members.map((member) => value(member, "detcd_snapshot_sent_timestamp_seconds") ?? 0));
  return newest > 0 ? ago(unix_time - newest) : toned("warn", "none known");
}

/** @type {(member: Member, cluster: Cluster) => HTMLElement} */
function memberRow(member, cluster) {
  const { id, name, client_urls, round_trip_ms, progress } = member;
  const latency = round_trip_ms === null ? "–" : `${round_trip_ms.toFixed(1)} ms`;
  const state = stateOf(member, cluster);
  return row(
    lines(name ? named(name) : "(not started)", id),
    block(
      lines(toned(state.tone, state.name), state.detail),
      state.done !== undefined && element("progress", { value: state.done }),
    ),
    progress ? counted(progress.lag, "entry", "entries") : "–",
    id === cluster.member_id ? toned("muted", "this member") : latency,
    progress ? number(progress.applied_index) : "–",
    database(member),
    memory(member),
    version(member),
    code(client_urls.map(nameExcerpt).join("\n")),
  );
}

/** @type {(main: Node | string, detail?: string) => HTMLElement} */
const lines = (main, detail) => block(block(main), detail && toned("muted", detail));

/** @type {(text: string, share: number) => Node | string} */
const filled = (text, share) => (share > NEARLY_FULL ? toned("bad", text) : text);

/** @param {Member} member */
function database(member) {
  if (!member.progress) return "–";
  const { db_size, db_quota } = member.progress;
  const used = value(member, "etcd_mvcc_db_total_size_in_use_in_bytes") ?? db_size;
  return db_quota > 0 ? lines(filled(size(used), used / db_quota), `of ${size(db_quota)}`) : size(used);
}

/** @param {Member} member */
function memory(member) {
  const resident = value(member, "process_resident_memory_bytes");
  const [limit, free] = [value(member, "detcd_memory_limit_bytes"), value(member, "detcd_memory_free_bytes")];
  if (resident === undefined) return "–";
  if (!limit || free === undefined) return size(resident);
  return lines(filled(size(resident), 1 - free / limit), `${size(free)} free`);
}

/** @param {Member} member */
function version(member) {
  const { version, commit = "" } = active(member, "detcd_build_info");
  return version ? lines(nameExcerpt(version), nameExcerpt(commit)) : "–";
}
