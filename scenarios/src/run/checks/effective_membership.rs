//! Checks that Raft uses no membership that its log has lost.

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

use super::findings::Findings;
use crate::run::cluster::members::Members;

#[derive(Debug, Default)]
pub(super) struct LoggedMemberships {
    /// The index of the last membership in each member's log.
    newest: BTreeMap<usize, u64>,
    /// The members whose log has lost a membership.
    suspects: Vec<usize>,
}

impl LoggedMemberships {
    pub(super) fn learn(&mut self, record: &Record) {
        if let Observation::Membership { index, .. } = record.observation
            && self.newest.insert(record.member, index) > Some(index)
        {
            self.suspects.push(record.member);
        }
    }

    /// Raft's status lags behind the log. So it counts only once the member has applied the index of its membership.
    pub(super) fn compare(&mut self, members: &Members, findings: &Findings) {
        self.suspects.retain(|member| {
            let Some(view) = members.cluster.look(*member, 0) else { return false };
            let (used, logged) = (view.raft.membership_index.unwrap_or(0), self.newest[member]);
            let is_settled = view.raft.applied >= Some(used);
            if is_settled && used > logged {
                let message = format!(
                    "member {member} uses a membership of index {used}, but the last one in its log has index {logged}"
                );
                findings.add("membership", message);
            }
            !is_settled
        });
    }
}
