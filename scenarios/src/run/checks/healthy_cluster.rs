//! Checks that a cluster without faults keeps its leader and serves, however slow its machines and links are.
//!
//! The check covers two periods: from the first election to the first fault, and the end of the run, where the cluster
//! is first idle and then receives writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;

use super::findings::{Findings, seconds};
use super::liveness::Liveness;
use super::serving_check::{SERVING_PATIENCE, serving_put};
use crate::plan::{ClusterPlan, Plan};
use crate::run::cluster::members::Members;
use crate::step::Action;

/// How long the cluster may take to agree on a stable leader, in election timeouts.
const SETTLING: u32 = 5;
/// How long `calm` leaves the cluster idle, and how long it then writes, in election timeouts.
const CALM: u32 = 5;
/// Without faults, fast machines answer within this time. It is shorter than a heartbeat and than most timers.
pub(crate) const LATENCY_MAX: Duration = Duration::from_millis(90);
/// The pause between two writes.
const PACE: Duration = Duration::from_millis(100);
/// With little room for pending changes, each entry gets its own sync of the log, and a commit with two more.
const SYNCS_PER_ENTRY: u32 = 3;

/// How long elections may continue after the first election or the last fault. Competing candidates may need several
/// rounds.
pub(crate) fn settling_time(cluster: &ClusterPlan) -> Duration {
    (cluster.election_timeout + cluster.speeds.slack()) * SETTLING
}

/// Whether the step may cause an election.
pub(crate) fn may_depose(action: &Action) -> bool {
    action.hurts() || matches!(action, Action::Membership(_))
}

/// Reports each election after `from` as a finding. The cluster must have been free of faults since then.
pub(crate) fn check_leaders(members: &Members, from: Duration, findings: &Findings) {
    for (at, member, term) in elected_after(&members.records(), from) {
        let message = format!(
            "member {member} became leader in term {term}, although the cluster had been free of faults \
             for {}: a healthy cluster must keep its leader",
            seconds(at.saturating_sub(from))
        );
        findings.add_at(at, "liveness: leader is kept", message);
    }
}

/// Returns the time, winner and term of each election after `from`.
fn elected_after(records: &[Record], from: Duration) -> Vec<(Duration, usize, u64)> {
    let mut known = BTreeSet::new();
    let mut elected = Vec::new();
    for record in records {
        if let Observation::Role { term, is_leader: true, .. } = record.observation
            && known.insert(term)
            && record.time > from
        {
            elected.push((record.time, record.member, term));
        }
    }
    elected
}

impl Liveness {
    /// Leaves the cluster idle for a while, and then writes through all members in turn.
    pub(crate) async fn calm(&mut self, plan: &Plan) {
        let slack = plan.cluster.speeds.slack();
        let timeout = plan.cluster.election_timeout + slack;
        let mut patience = SERVING_PATIENCE;
        if plan.workload.users > 0 {
            // The client may have to log in again first, which takes as long as a write.
            patience += SERVING_PATIENCE + slack;
        }
        patience += slack * plan.cluster.sizes.extra_disk_waits();
        if plan.cluster.sizes.pending_bytes.is_some() {
            // A slow member must first store each write that another member has just acknowledged.
            let others = self.members.serving().len().saturating_sub(1) as u32;
            patience += plan.cluster.speeds.syncs(SYNCS_PER_ENTRY * others);
        }
        let settled = self.asked_from + settling_time(&plan.cluster);
        self.world.until(settled.max(self.world.true_time())).await;
        // A member may have stopped after healing, because a stalled disk call returns its injected error only when the
        // stall ends. Such a member must be restarted.
        if self.members.serving().into_iter().any(|member| !self.members.is_up(member)) {
            self.restart();
            SimRuntime::sleep(settling_time(&plan.cluster)).await;
        }
        if let Some(leader) = self.members.leader().filter(|_| self.may_lack_space) {
            // The data may be just below the quota, and the writes here would then exceed it.
            self.clear_alarms(leader).await;
        }
        let from = self.world.true_time();
        self.progress_notification(slack, plan.workload.users > 0).await;
        self.world.until((from + timeout * CALM).max(self.world.true_time())).await;
        let until = self.world.true_time() + timeout * CALM;
        // A single write may wait for a login or a purge, so only the fastest write through each member is judged.
        let mut fastest = BTreeMap::new();
        while self.world.true_time() < until {
            for member in self.members.serving() {
                if self.members.roster.is_learner(member) {
                    continue;
                }
                let asked_at = self.world.true_time();
                if !self.writes_in_time(member, patience, slack).await {
                    let message = format!(
                        "member {member} did not acknowledge a write in time, although the cluster had been \
                         free of faults for {}",
                        seconds(asked_at.saturating_sub(from))
                    );
                    self.findings.add_since(asked_at, "liveness: healthy cluster serves", message);
                    return;
                }
                let least = fastest.entry(member).or_insert(Duration::MAX);
                *least = (self.world.true_time() - asked_at).min(*least);
                SimRuntime::sleep(PACE).await;
            }
        }
        let slow = fastest.into_iter().find(|(_, time)| *time > LATENCY_MAX);
        if let Some((member, time)) = slow.filter(|_| plan.cluster.is_fast()) {
            let message = format!("each write through member {member} takes {}", seconds(time));
            self.findings.add_since(from, "liveness: healthy cluster serves", message);
        }
        check_leaders(&self.members, from, &self.findings);
    }

    /// Whether `member` acknowledges a write within `patience + slack`.
    ///
    /// The write gets a second `slack` if it shares the disks with a purge or with another entry, such as that of an
    /// automatic compaction. Their syncs can take as long as its own.
    async fn writes_in_time(&mut self, member: usize, patience: Duration, slack: Duration) -> bool {
        let applied = |all: &Members| all.all().map(|it| all.status(it).applied).max().unwrap_or(0);
        let (asked_at, before) = (self.world.true_time(), applied(&self.members));
        let put = serving_put(&self.session);
        // The session adds one more `slack`.
        let is_acknowledged = self.session.call(member, put, patience + slack).await.is_some();
        is_acknowledged
            && (self.world.true_time() <= asked_at + patience + slack
                || applied(&self.members) > before + 1
                || has_purged_since(&self.members.records(), asked_at.saturating_sub(slack)))
    }
}

fn has_purged_since(records: &[Record], since: Duration) -> bool {
    let is_purge = |record: &Record| matches!(record.observation, Observation::Purged { .. });
    records.iter().any(|record| is_purge(record) && record.time >= since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::{leads, record};

    fn role(seconds: u64, member: usize, term: u64, is_leader: bool) -> Record {
        Record { member, ..record(1_000_000 * seconds, leads(term, is_leader)) }
    }

    #[test]
    fn earlier_purges_and_other_records_are_no_recent_purge() {
        let observation = Observation::Purged { index: 9, term: 1 };
        let records = [Record { observation, ..role(5, 1, 1, true) }, role(8, 1, 1, true)];
        assert!(has_purged_since(&records, Duration::from_secs(5)));
        assert!(!has_purged_since(&records, Duration::from_secs(6)));
    }

    #[test]
    fn only_the_first_leader_report_of_a_term_counts_as_an_election() {
        let records = [
            role(1, 1, 1, true),
            role(5, 1, 1, true),
            role(6, 2, 2, false),
            role(7, 2, 2, true),
            role(8, 2, 2, true),
        ];
        let at = Duration::from_secs;
        assert_eq!(elected_after(&records, at(4)), [(at(7), 2, 2)]);
        assert_eq!(elected_after(&records, at(7)), []);
    }
}
