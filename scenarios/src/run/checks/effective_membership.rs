//! Checks that Raft uses no membership that its log has lost.

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

use super::findings::Findings;
use crate::run::cluster::members::Members;

#[derive(Debug, Default)]
pub(super) struct EffectiveMemberships {
    /// The index of the last membership in each member's log.
    newest: BTreeMap<usize, u64>,
    /// The members whose log has lost a membership.
    suspects: Vec<usize>,
}

impl EffectiveMemberships {
    pub(super) fn learn(&mut self, record: &Record) {
        if let Observation::Membership { index, .. } = record.observation
            && self.newest.insert(record.member, index) > Some(index)
        {
            self.suspects.push(record.member);
        }
    }

    pub(super) fn compare(&mut self, members: &Members, findings: &Findings) {
        let indexes = |member| {
            let raft = members.cluster.look(member, 0)?.raft;
            Some((raft.membership_index.unwrap_or(0), raft.applied.unwrap_or(0)))
        };
        self.judge(indexes, |message| findings.add("effective membership", message));
    }

    /// `indexes` returns the index of the membership that a member's Raft uses, and its applied index. Raft's status lags
    /// behind the log, so it counts only once the member has applied the index of its membership.
    fn judge(
        &mut self,
        indexes: impl Fn(usize) -> Option<(u64, u64)>,
        mut report: impl FnMut(String),
    ) {
        self.suspects.retain(|member| {
            let Some((used, applied)) = indexes(*member) else { return false };
            let (logged, is_settled) = (self.newest[member], applied >= used);
            if is_settled && used > logged {
                report(format!(
                    "member {member} uses a membership of index {used}, but the last one in its log has index {logged}"
                ));
            }
            !is_settled
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::record;

    /// The number of findings for a member whose log has lost the membership of index 9.
    fn findings(statuses: &[(u64, u64)]) -> usize {
        let (mut memberships, mut count) = (EffectiveMemberships::default(), 0);
        for index in [4, 9, 4] {
            let observation =
                Observation::Membership { index, voters: Vec::new(), learners: Vec::new() };
            memberships.learn(&record(0, observation));
        }
        statuses.iter().for_each(|status| memberships.judge(|_| Some(*status), |_| count += 1));
        count
    }

    #[test]
    fn a_lost_membership_is_reported_once_its_index_is_applied() {
        assert_eq!(findings(&[(9, 8), (4, 9)]), 0);
        assert_eq!(findings(&[(9, 8), (9, 9), (9, 10)]), 1);
    }
}
