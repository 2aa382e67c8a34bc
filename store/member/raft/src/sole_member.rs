//! Lets the only member of a cluster serve reads and renew leases without a round of leadership confirmation.
//!
//! The decision uses openraft's metrics, which lag behind its state. This is safe, because a new member starts as a
//! learner, and `reconfigure` makes it a voter only after the same metrics show that it has caught up. So no newer
//! leader exists while the metrics show no other member.

use detcd_runtime::Runtime;
use openraft::ServerState;
use openraft_rt::WatchReceiver;

use crate::{LogId, Raft, StoredMembership, is_voter};

/// Returns a committed entry of this member's term if it leads and has no peers. The entry follows all writes that former
/// members acknowledged. It may precede this member's latest writes, but those are applied before they are acknowledged.
pub(super) fn committed<R: Runtime>(raft: &Raft<R>) -> Option<LogId> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let committed =
        metrics.local_committed.filter(|id| id.leader_id.term == metrics.current_term)?;
    let leads = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
    let is_sole =
        is_alone(metrics.id, &metrics.committed_membership_config, &metrics.membership_config);
    (leads && is_sole).then_some(committed)
}

fn is_alone(id: u64, committed: &StoredMembership, effective: &StoredMembership) -> bool {
    [committed, effective].iter().all(|stored| stored.nodes().count() == 1 && is_voter(stored, id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Membership;

    fn stored(voters: &[u64], learners: &[u64]) -> StoredMembership {
        let voters = vec![voters.iter().copied().collect()];
        StoredMembership::new(None, Membership::new_with_defaults(voters, learners.to_vec()))
    }

    #[test]
    fn a_member_is_not_alone_while_another_joins_or_leaves() {
        let alone = stored(&[1], &[]);
        assert!(is_alone(1, &alone, &alone));
        assert!(!is_alone(2, &alone, &alone));
        for other in [stored(&[1], &[2]), stored(&[1, 2], &[])] {
            assert!(!is_alone(1, &alone, &other));
            assert!(!is_alone(1, &other, &alone));
        }
    }
}
