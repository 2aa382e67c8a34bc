// Tells from a member's metrics what it is doing, and what the operator should do about it.

/** @import { Cluster, Member } from "../wire.js" */
import { encodeUtf8, excerpt } from "../bytes.js";
import { ago, counted, size } from "../format.js";
import { active, value } from "../metrics.js";

/**
 * @typedef {object} State
 * @property {string} name
 * @property {"good" | "warn" | "bad"} tone
 * @property {string} [detail]
 * @property {number} [done] A share between 0 and 1.
 * @property {string} [explanation] Continues a sentence that starts with the member's name.
 */

/** @type {Partial<Record<string, string>>} */
const OBSTACLES = {
  no_quorum: "The repair needs a quorum of the other members. Start them.",
  leader_refuses: "The leader does not send its state. Check its log and its --self-repair.",
};

/** @param {string} reason It may contain the names of members and files. */
const shown = (reason) => excerpt(encodeUtf8(reason), 1024);

/** @type {(member: Member, cluster: Cluster) => State} */
export function stateOf(member, cluster) {
  const unusual = repair(member) ?? doubt(member);
  if (unusual) return unusual;
  if (value(member, "detcd_starting")) {
    return {
      name: "starting",
      tone: "warn",
      explanation: "is starting. If that lasts, its log says what it waits for.",
    };
  }
  if (member.round_trip_ms === null) {
    const answers = member.metrics || member.rejoins === false;
    return answers ? { name: "not in Raft", tone: "warn" } : { name: "unreachable", tone: "bad" };
  }
  return {
    name: member.is_learner ? "learner" : member.id === cluster.leader ? "leader" : "follower",
    tone: "good",
    detail: pastRepairs(member, cluster),
  };
}

/** @type {(member: Member, cluster: Cluster) => string} */
function pastRepairs(member, { unix_time }) {
  const copiedAt = value(member, "detcd_repair_copied_timestamp_seconds");
  const blocks = value(member, "detcd_repaired_blocks_total");
  const repairs = [
    copiedAt && `rejoined ${ago(unix_time - copiedAt)}`,
    blocks && `repaired ${counted(blocks, "block")}`,
  ];
  return repairs.filter(Boolean).join(", ");
}

/** @type {(member: Member) => State | undefined} */
function repair(member) {
  const { stage } = active(member, "detcd_repair_stage");
  if (!stage && !member.rejoins) return;
  const { reason } = active(member, "detcd_repair_info");
  const obstacle = OBSTACLES[active(member, "detcd_repair_blocked").cause ?? ""];
  const advice = obstacle ?? "It serves no clients until it has a copy of the leader's state.";
  return {
    name: "repairing",
    tone: obstacle ? "bad" : "warn",
    explanation: `repairs itself${reason ? `: ${shown(reason)}` : ""}. ${advice}`,
    ...(stage === "copying" ? copied(member) : { detail: stage?.replace("_", " ") }),
  };
}

/** @param {Member} member */
function copied(member) {
  const received = value(member, "detcd_repair_received_bytes") ?? 0;
  const expected = value(member, "detcd_repair_expected_bytes") ?? 0;
  // The leader may give no estimate, or one that is too low.
  if (received >= expected) return { detail: `copied ${size(received)}` };
  const done = received / expected;
  return { detail: `${Math.floor(100 * done)}% of ${size(expected)}`, done };
}

/** @type {(member: Member) => State | undefined} */
function doubt(member) {
  const { reason } = active(member, "detcd_fence_info");
  if (reason) {
    const advice = "It serves no keys. Start all members; if it stays fenced, run detcdctl doctor.";
    return { name: "fenced", tone: "bad", explanation: `is fenced: ${shown(reason)}. ${advice}` };
  }
  if (active(member, "detcd_raft_excluded").cause === "torn_log") {
    const explanation = "has lost the end of its log, and votes only after the others have answered. Start them.";
    return { name: "repairing", tone: "warn", detail: "torn log", explanation };
  }
  if (value(member, "detcd_block_repair_waiters")) {
    const explanation = "waits for another member's copy of a damaged block. If that lasts, start all members.";
    return { name: "repairing", tone: "warn", detail: "damaged block", explanation };
  }
}
