//! Tracks the membership that determines quorums: the last one in the log, committed or not.

use detcd_runtime::Runtime;
use openraft::EntryPayload;

use super::{Entry, LogId, StoredMembership};
use crate::observer::Observation;

/// Maximum number of memberships to remember, so that an earlier one can be restored when the log is truncated. A few
/// are enough: a change is proposed only after the previous one is committed, so a truncation removes at most one.
const REMEMBERED_MAX: usize = 4;

/// The most recent memberships in the Raft log, oldest first. The last one is effective.
#[derive(Debug, Default)]
pub(super) struct EffectiveMembership {
    stored: Vec<StoredMembership>,
}

impl EffectiveMembership {
    /// Starts with the memberships found at a restart: the last committed one and the last one in the log.
    pub(super) fn begin(
        &mut self,
        committed: StoredMembership,
        stored: StoredMembership,
    ) -> Observation {
        let observation = observation(&stored);
        self.stored = vec![committed, stored];
        observation
    }

    /// Forgets the memberships in the entries that a snapshot replaces. This includes an uncommitted membership that is
    /// newer than the snapshot's.
    pub(super) fn forget_up_to(&mut self, index: u64) {
        self.stored.retain(|stored| stored.log_id().is_some_and(|id| id.index > index));
    }

    /// Adds the membership of a snapshot, which is committed. A membership in a later log entry stays effective.
    pub(super) fn install(&mut self, snapshot: StoredMembership) -> Observation {
        self.stored.retain(|stored| stored.log_id() > snapshot.log_id());
        self.stored.insert(0, snapshot);
        observation(self.stored.last().expect("a membership was just inserted"))
    }

    /// Records the membership in a newly appended entry, if it has one.
    pub(super) fn append<R: Runtime>(&mut self, entry: &Entry<R>) -> Option<Observation> {
        let EntryPayload::Membership(membership) = &entry.payload else { return None };
        let stored = StoredMembership::new(Some(entry.log_id), membership.clone());
        let observation = observation(&stored);
        if self.stored.len() == REMEMBERED_MAX {
            self.stored.remove(0);
        }
        self.stored.push(stored);
        Some(observation)
    }

    /// Forgets the memberships after `last`, the new end of the log. If that changes the effective membership, returns
    /// the new effective one.
    pub(super) fn truncate(&mut self, last: Option<LogId>) -> Option<Observation> {
        let before = self.stored.len();
        self.stored.retain(|stored| *stored.log_id() <= last);
        let changed = self.stored.len() < before;
        self.stored.last().filter(|_| changed).map(observation)
    }
}

fn observation(stored: &StoredMembership) -> Observation {
    let membership = stored.membership();
    let voters = membership.get_joint_config().iter();
    Observation::Membership {
        index: stored.log_id().as_ref().map_or(0, |id| id.index),
        voters: voters.map(|set| set.iter().copied().collect()).collect(),
        learners: membership.non_write_voter_ids().collect(),
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::Membership;

    fn stored(index: u64, sets: &[&[u64]]) -> StoredMembership {
        let sets = sets.iter().map(|set| set.iter().copied().collect()).collect();
        StoredMembership::new(Some(log_id(index)), Membership::new_with_defaults(sets, []))
    }

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1), index)
    }

    fn told(observation: &Observation) -> (u64, Vec<Vec<u64>>) {
        match observation {
            Observation::Membership { index, voters, .. } => (*index, voters.clone()),
            other => panic!("not a membership: {other:?}"),
        }
    }

    #[test]
    fn truncation_after_a_restart_restores_the_committed_membership() {
        let mut in_force = EffectiveMembership::default();
        let begun = in_force.begin(stored(3, &[&[1, 2, 3]]), stored(7, &[&[1, 2, 3], &[1, 2]]));
        assert_eq!(told(&begun), (7, vec![vec![1, 2, 3], vec![1, 2]]));
        let cut =
            in_force.truncate(Some(log_id(5))).expect("the truncation changes the membership");
        assert_eq!(told(&cut), (3, vec![vec![1, 2, 3]]));
    }

    #[test]
    fn a_membership_newer_than_the_snapshot_stays_effective() {
        let mut in_force = EffectiveMembership::default();
        in_force.begin(stored(3, &[&[1, 2, 3]]), stored(7, &[&[1, 2, 3, 4]]));
        assert_eq!(told(&in_force.install(stored(3, &[&[1, 2, 3]]))).0, 7);
        assert_eq!(told(&in_force.install(stored(9, &[&[1, 2]]))), (9, vec![vec![1, 2]]));
    }

    #[test]
    fn a_snapshot_replaces_a_membership_that_was_never_committed() {
        for (last, effective) in [(6, 7), (7, 3)] {
            let mut in_force = EffectiveMembership::default();
            in_force.begin(stored(3, &[&[1, 2, 3]]), stored(7, &[&[1, 2, 3], &[1, 2]]));
            in_force.forget_up_to(last);
            assert_eq!(told(&in_force.install(stored(3, &[&[1, 2, 3]]))).0, effective);
        }
    }
}
