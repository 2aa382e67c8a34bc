//! Determines the leader from a member's Raft metrics.

use detcd_runtime::Runtime;
use openraft::ServerState;
use openraft::metrics::RaftServerMetrics;

use super::TypeConfig;

/// The leader that this member follows, or this member itself if it is the leader.
///
/// openraft derives the leader from the stored vote alone. A member that was removed while it was the leader has stored
/// a vote for itself, so openraft would consider it the leader again after a restart.
pub fn leader_of<R: Runtime>(metrics: &RaftServerMetrics<TypeConfig<R>>) -> Option<u64> {
    let is_leader = metrics.state == ServerState::Leader;
    metrics.current_leader.filter(|leader| is_leader || *leader != metrics.id)
}

pub fn leads<R: Runtime>(metrics: &RaftServerMetrics<TypeConfig<R>>) -> bool {
    leader_of(metrics) == Some(metrics.id)
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use openraft::Vote;

    use super::*;

    #[test]
    fn a_stored_vote_for_itself_does_not_make_a_member_the_leader() {
        let told = |state, current_leader| {
            let metrics = RaftServerMetrics::<TypeConfig<TokioRuntime>> {
                last_leader_contact: None,
                id: 1,
                vote: Vote::new_committed(3, 1),
                state,
                current_leader,
                membership_config: Default::default(),
                committed_membership_config: Default::default(),
            };
            (leader_of(&metrics), leads(&metrics))
        };
        assert_eq!(told(ServerState::Leader, Some(1)), (Some(1), true));
        assert_eq!(told(ServerState::Learner, Some(1)), (None, false));
        assert_eq!(told(ServerState::Follower, Some(2)), (Some(2), false));
        assert_eq!(told(ServerState::Candidate, None), (None, false));
    }
}
