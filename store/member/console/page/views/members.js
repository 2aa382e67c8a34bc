// The members, with their lag and latency.

/** @import { View } from "../routes.js" */
/** @import { Cluster, Member } from "../wire.js" */
import { nameExcerpt } from "../bytes.js";
import { block, code, facts, named, note, problem, row, table, toned } from "../dom.js";
import { counted, number, size } from "../format.js";
import { request } from "../http.js";
import { polled } from "../loading.js";
import { withToken } from "../session.js";

/** @type {Record<string, string>} */
const REMEDIES = {
  NOSPACE: "Delete keys, compact and defragment, or raise --quota-backend-bytes.",
  CORRUPT: "Replace the member, then run detcdctl alarm disarm.",
};

/** @type {View} */
export async function membersView(_, signal) {
  return polled(signal, async () => overview(await withToken((token) => request("members", { token }))));
}

/** @param {Cluster} cluster */
function overview(cluster) {
  const members = cluster.members.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const voters = members.filter((member) => !member.is_learner);
  const reachable = voters.filter((member) => member.round_trip_ms !== null).length;
  /** @param {string} id */
  const nameOf = (id) => nameExcerpt(members.find((member) => member.id === id)?.name || id);
  const local = nameOf(cluster.member_id);
  const quorum = Math.floor(voters.length / 2) + 1;
  return block(
    reachable < quorum &&
      problem(`${local} cannot reach a quorum of ${quorum} voters. Restart or reconnect the others.`),
    ...cluster.alarms.map(({ kind, member }) => problem(`Alarm ${kind} on ${nameOf(member)}. ${REMEDIES[kind] ?? ""}`)),
    facts({
      Leader: cluster.leader ? nameOf(cluster.leader) : toned("bad", "none"),
      "Reachable voters": toned(reachable === voters.length ? "good" : "bad", `${reachable} of ${voters.length}`),
      Revision: cluster.revision,
      Term: String(cluster.term),
      "Cluster id": code(cluster.cluster_id),
    }),
    table(
      ["Member", "State", "Lag", "Latency", "Applied index", "Database", "Client URLs"],
      members.map((member) => memberRow(member, cluster)),
    ),
    note(`Lag counts the committed entries that a member has not applied. Latency is the round trip from ${local}.`),
  );
}

/** @type {(member: Member, cluster: Cluster) => HTMLElement} */
function memberRow({ id, name, client_urls, is_learner, round_trip_ms, progress }, cluster) {
  const role = is_learner ? "learner" : id === cluster.leader ? "leader" : "follower";
  const latency = round_trip_ms === null ? "–" : `${round_trip_ms.toFixed(1)} ms`;
  const quota = progress && progress.db_quota > 0 ? ` of ${size(progress.db_quota)}` : "";
  return row(
    block(block(name ? named(name) : "(not started)"), toned("muted", id)),
    round_trip_ms === null ? toned("bad", "unreachable") : toned("good", role),
    progress ? counted(progress.lag, "entry", "entries") : "–",
    id === cluster.member_id ? toned("muted", "this member") : latency,
    progress ? number(progress.applied_index) : "–",
    progress ? size(progress.db_size) + quota : "–",
    code(client_urls.map(nameExcerpt).join("\n")),
  );
}
