//! Confirms with a quorum that this member is still leader (ReadIndex: Ongaro's thesis, 6.4).
//!
//! openraft has its own check, but it credits a response to all requests that end at the same log id, even to requests
//! that were sent after the response. After a pause of seconds, a leader would consider itself confirmed by old
//! responses and serve a stale read. Here, a response confirms only its own request.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use openraft::ServerState;
use openraft::raft::{AppendEntriesRequest, AppendError};
use openraft_rt::{AsyncRuntime, Instant, Select2, WatchReceiver};

use super::leader_ops::LeaderError;
use super::network::Links;
use super::{LogId, MemberNode, Membership, Raft, RaftVote, is_only_voter};

/// Interval at which a new leader checks whether an entry of its term is committed.
const COMMIT_POLL: Duration = Duration::from_millis(5);

/// Delay before retrying a round that got no quorum.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A round first asks only the voters that confirmed the last one, which saves half of the messages. It asks the others
/// after this time.
const HEAD_START: Duration = Duration::from_millis(2);
/// One in this many rounds asks all voters at once. Otherwise a slow voter could be asked first for ever.
const ROUNDS_PER_RACE: u64 = 64;

/// Asks the voters, in consecutive rounds, whether they still follow this leader.
pub(super) struct ReadIndexRounds<R: Runtime> {
    raft: Raft<R>,
    links: Links<R>,
    member_id: u64,
    /// A round fails when the leader has heard from no quorum for this time.
    patience: Duration,
    round: u64,
    asking: FuturesUnordered<BoxFuture<'static, Answer>>,
    /// Voters with a request in flight. Each voter gets one request at a time, so requests to an unresponsive voter do
    /// not pile up.
    asked: BTreeSet<u64>,
    /// The members that have confirmed the current round, or else the last one.
    confirmed: BTreeSet<u64>,
}

/// The state of this member as a leader.
pub(super) struct LeaderState {
    pub(super) vote: RaftVote,
    pub(super) membership: Membership,
    /// The last committed entry; `None` until an entry of the leader's own term is committed. Only then is the commit
    /// index certain to cover every write that earlier leaders acknowledged (Raft 5.4.2).
    committed: Option<LogId>,
}

/// The answer of a voter, with the round in which the voter was asked.
struct Answer {
    round: u64,
    voter: u64,
    result: Confirmed,
}

/// Whether a voter has confirmed this member's leadership.
pub(super) enum Confirmed {
    /// The voter followed this leader when it answered.
    Yes,
    /// The voter follows a newer leader.
    No,
    Unknown,
}

impl<R: Runtime> ReadIndexRounds<R> {
    pub(super) fn new(raft: Raft<R>, links: Links<R>, member_id: u64, patience: Duration) -> Self {
        let (asking, asked, confirmed) = Default::default();
        Self { raft, links, member_id, patience, round: 0, asking, asked, confirmed }
    }

    /// Returns the log id for a read index, once a quorum has confirmed this member's leadership. The entry is
    /// committed, and the log up to it contains every write that was acknowledged before the call.
    pub(super) async fn confirm(&mut self) -> Result<LogId, LeaderError> {
        let losing = quorum_lost(self.raft.clone(), self.patience);
        match R::select2(losing, self.confirm_by_quorum()).await {
            Select2::First(()) => Err(LeaderError::NoQuorum),
            Select2::Second(confirmed) => confirmed,
        }
    }

    /// Retries until a quorum confirms, because an unreachable voter may soon be back.
    async fn confirm_by_quorum(&mut self) -> Result<LogId, LeaderError> {
        loop {
            match self.ask_voters().await {
                Err(LeaderError::NoQuorum) => R::sleep(RETRY_INTERVAL).await,
                confirmed => return confirmed,
            }
        }
    }

    async fn ask_voters(&mut self) -> Result<LogId, LeaderError> {
        let (leader_state, committed) = loop {
            let leader_state = leader_state(&self.raft).await?;
            match leader_state.committed {
                Some(committed) => break (leader_state, committed),
                None => R::sleep(COMMIT_POLL).await,
            }
        };
        self.round += 1;
        let previous = std::mem::replace(&mut self.confirmed, BTreeSet::from([self.member_id]));
        if !self.round.is_multiple_of(ROUNDS_PER_RACE)
            && is_quorum(&leader_state.membership, &previous)
        {
            match R::timeout(HEAD_START, self.collect(&previous, &leader_state)).await {
                Ok(Err(LeaderError::NoQuorum)) | Err(_) => {}
                Ok(decided) => return decided.map(|()| committed),
            }
        }
        let voters = leader_state.membership.voter_ids().collect();
        self.collect(&voters, &leader_state).await.map(|()| committed)
    }

    /// Asks `voters` until a quorum has confirmed the current round.
    async fn collect(
        &mut self,
        voters: &BTreeSet<u64>,
        leader_state: &LeaderState,
    ) -> Result<(), LeaderError> {
        for voter in voters {
            self.ask(*voter, leader_state);
        }
        while !is_quorum(&leader_state.membership, &self.confirmed) {
            let Some(Answer { round, voter, result }) = self.asking.next().await else {
                return Err(LeaderError::NoQuorum);
            };
            self.asked.remove(&voter);
            if round != self.round {
                // The request came from an earlier round, so its answer proves nothing for the current one.
                if voters.contains(&voter) {
                    self.ask(voter, leader_state);
                }
                continue;
            }
            match result {
                Confirmed::Yes => _ = self.confirmed.insert(voter),
                Confirmed::No => return Err(LeaderError::NotLeader),
                Confirmed::Unknown => {}
            }
        }
        Ok(())
    }

    fn ask(&mut self, voter: u64, leader_state: &LeaderState) {
        let Some(node) = leader_state.membership.get_node(&voter).cloned() else { return };
        if !self.confirmed.contains(&voter) && self.asked.insert(voter) {
            let (links, vote, round) = (self.links.clone(), leader_state.vote, self.round);
            // Each request runs in its own task, because `self.asking` is polled only during a round. A slow request,
            // such as one that still has to connect, must keep making progress after its round has ended.
            let asking = R::spawn(follows::<R>(links, voter, node, vote));
            self.asking.push(Box::pin(async move {
                let result = asking.await.unwrap_or(Confirmed::Unknown);
                Answer { round, voter, result }
            }));
        }
    }
}

impl LeaderState {
    /// Returns a read index without a heartbeat round if `voter`'s `vote` is for this leader and the two form a quorum.
    /// The index is valid for reads that reached `voter` before it read `vote`.
    ///
    /// When `voter` read its vote, it had not voted for a newer leader, and `leader` still has not. Since the two are a
    /// quorum, no newer leader existed at that time, so none had acknowledged a write.
    ///
    /// This is true even after a membership change that `leader` does not know. The log of a newer leader contains the
    /// committed entry, which is of this term, so the newer leader's membership changes start from this membership or
    /// the previous one, and their quorums overlap.
    pub(super) fn confirmed_by(&self, leader: u64, voter: u64, vote: RaftVote) -> Option<LogId> {
        let both = BTreeSet::from([leader, voter]);
        let is_confirmed = vote == self.vote && is_quorum(&self.membership, &both);
        self.committed.filter(|_| is_confirmed)
    }
}

/// Reads the state of this member as a leader. Fails if the member is not the leader.
pub(super) async fn leader_state<R: Runtime>(raft: &Raft<R>) -> Result<LeaderState, LeaderError> {
    let read = raft.with_raft_state(|state| {
        let vote = *state.vote_ref();
        let committed = state.local_committed();
        let own = committed.filter(|id| id.leader_id.term == vote.leader_id.term);
        let leader_state = LeaderState {
            vote,
            membership: state.membership_state.effective().membership().clone(),
            committed: own.copied(),
        };
        // Check the role and not just the vote: a leader that was removed from the cluster still has a stored vote for
        // itself.
        (state.server_state == ServerState::Leader).then_some(leader_state)
    });
    read.await.map_err(|_fatal| LeaderError::Stopped)?.ok_or(LeaderError::NotLeader)
}

/// The time since this leader last heard from a quorum. `None` if this member is the only voter, is not the leader, or
/// has not heard from a quorum yet.
pub fn quorum_silence<R: Runtime>(raft: &Raft<R>) -> Option<Duration> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let is_alone = is_only_voter(&metrics.membership_config, metrics.id);
    let acknowledged = metrics.last_quorum_acked.as_ref().filter(|_| !is_alone)?;
    Some(acknowledged.elapsed())
}

/// Returns once this leader has gone `patience` without hearing from a quorum.
async fn quorum_lost<R: Runtime>(raft: Raft<R>, patience: Duration) {
    let begin = <R as AsyncRuntime>::Instant::now();
    while quorum_silence(&raft).unwrap_or_else(|| begin.elapsed()) < patience {
        R::sleep(patience / 4).await;
    }
}

/// Sends a separate heartbeat to find out whether a voter still follows this leader.
pub(super) async fn follows<R: Runtime>(
    links: Links<R>,
    voter: u64,
    node: MemberNode,
    vote: RaftVote,
) -> Confirmed {
    let heartbeat =
        AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    match links.control_link(voter, &node).ask(&heartbeat).await {
        Ok(Err(AppendError::HigherVote(_))) => Confirmed::No,
        // Even a log conflict shows that the voter accepts this leader.
        Ok(_) => Confirmed::Yes,
        Err(_) => Confirmed::Unknown,
    }
}

/// Whether these members are a majority of the voters. During a membership change, they must be a majority of both sets
/// of voters.
fn is_quorum(membership: &Membership, members: &BTreeSet<u64>) -> bool {
    membership
        .get_joint_config()
        .iter()
        .all(|voters| 2 * voters.intersection(members).count() > voters.len())
}

#[cfg(test)]
mod tests {
    use detcd_wal::Position;

    use super::*;
    use crate::codec;

    fn membership(configs: &[&[u64]]) -> Membership {
        let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        Membership::new_with_defaults(configs, [])
    }

    #[test]
    fn a_quorum_is_a_majority_of_every_configuration() {
        let is = |configs: &[&[u64]], members: &[u64]| {
            is_quorum(&membership(configs), &members.iter().copied().collect())
        };
        assert!(is(&[&[1]], &[1]));
        assert!(!is(&[&[1, 2]], &[1]));
        assert!(is(&[&[1, 2, 3]], &[1, 3]));
        assert!(!is(&[&[1, 2, 3, 4]], &[1, 2]));
        assert!(!is(&[&[1, 2, 3]], &[1, 8, 9]));
        assert!(!is(&[&[1, 2, 3], &[3, 4, 5]], &[1, 2, 3]));
        assert!(is(&[&[1, 2, 3], &[3, 4, 5]], &[1, 3, 4]));
    }

    #[test]
    fn a_voter_that_still_follows_confirms_if_it_and_the_leader_are_a_quorum() {
        let vote = RaftVote::new_committed(3, 1);
        let committed = Some(codec::log_id(Position { term: 3, node: 0, index: 7 }));
        let leader_state =
            |configs: &[&[u64]]| LeaderState { vote, membership: membership(configs), committed };
        let three = leader_state(&[&[1, 2, 3]]);
        assert_eq!(three.confirmed_by(1, 2, vote), committed);
        assert_eq!(three.confirmed_by(1, 1, vote), None);
        // Member 4 is not a voter, so it does not count towards the quorum.
        assert_eq!(three.confirmed_by(1, 4, vote), None);
        for other in [RaftVote::new(3, 1), RaftVote::new_committed(4, 2), RaftVote::new(4, 3)] {
            assert_eq!(three.confirmed_by(1, 2, other), None);
        }
        assert_eq!(leader_state(&[&[1, 2, 3, 4]]).confirmed_by(1, 2, vote), None);
        assert_eq!(leader_state(&[&[1, 2], &[1, 3, 4]]).confirmed_by(1, 2, vote), None);
        // A new leader grants no read index until it has committed an entry of its own term. Before that, its commit
        // index may miss writes that the previous leader acknowledged.
        let new = LeaderState { committed: None, ..three };
        assert_eq!(new.confirmed_by(1, 2, vote), None);
    }
}
