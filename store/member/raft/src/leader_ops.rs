//! Operations that only the leader can execute, for its own clients and for other members.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Command, LeaseCommand};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use openraft::errors::ClientWriteError;

use super::lease_grants::LeaseGrants;
use super::liveness_probe::LivenessProbe;
use super::log_store::LogStore;
use super::network::Links;
use super::proposal_limit::{Admitted, Answering, InFlight};
use super::read_batching::{Readers, Unserved};
use super::read_index::{self, ReadIndexRounds};
use super::{LogId, Proposal, Raft, RaftVote, Reply, sole_member};
use crate::observer::{Observation, Observer};

/// How often `settled` checks whether all proposals have been answered.
const SETTLED_POLL: Duration = Duration::from_millis(10);

/// Why a leader-only operation failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeaderError {
    /// The member is not leader. Nothing was done.
    #[error("not the leader")]
    NotLeader,
    /// The member lost leadership during the operation. The outcome is unknown.
    #[error("leadership was lost")]
    LeadershipLost,
    #[error("no quorum confirmed the leadership")]
    NoQuorum,
    #[error("too many requests")]
    TooManyRequests,
    #[error("the member is stopping")]
    Stopped,
}

impl From<Unserved> for LeaderError {
    fn from(unserved: Unserved) -> Self {
        match unserved {
            Unserved::TooMany => Self::TooManyRequests,
            Unserved::Closed => Self::Stopped,
        }
    }
}

/// Executes operations on this member if it is the leader. Clones share all state.
pub struct LeaderOps<R: Runtime> {
    raft: Raft<R>,
    member_id: u64,
    readers: Arc<Readers<Result<LogId, LeaderError>>>,
    in_flight: InFlight,
    lease_grants: Arc<LeaseGrants>,
    liveness_probe: LivenessProbe<R>,
    log_store: Option<LogStore<R>>,
    observer: Arc<dyn Observer>,
}

impl<R: Runtime> Clone for LeaderOps<R> {
    fn clone(&self) -> Self {
        Self {
            raft: self.raft.clone(),
            member_id: self.member_id,
            readers: self.readers.clone(),
            in_flight: self.in_flight.clone(),
            lease_grants: self.lease_grants.clone(),
            liveness_probe: self.liveness_probe.clone(),
            log_store: self.log_store.clone(),
            observer: self.observer.clone(),
        }
    }
}

impl<R: Runtime> LeaderOps<R> {
    /// Creates the handle and starts the task that confirms reads, which runs until the member stops. A member that
    /// does not respond within `patience` counts as unreachable.
    pub fn start(
        raft: Raft<R>,
        links: Links<R>,
        member_id: u64,
        patience: Duration,
        observer: Arc<dyn Observer>,
        tasks: &Tasks<R>,
    ) -> Self {
        let read_index = ReadIndexRounds::new(raft.clone(), links.clone(), member_id, patience);
        let log_store = links.log_store().cloned();
        let liveness_probe = LivenessProbe::new(raft.clone(), links, member_id, patience);
        let (readers, in_flight, lease_grants) = Default::default();
        let local = Self {
            raft,
            member_id,
            readers,
            in_flight,
            lease_grants,
            liveness_probe,
            log_store,
            observer,
        };
        let (rounds, stop) = (local.clone(), tasks.stop().clone());
        let closing = local.readers.closing();
        tasks.spawn(async move {
            let _closing = closing;
            let serving = rounds.run_rounds(read_index);
            R::select2(Box::pin(stop.stopped()), Box::pin(serving)).await;
        });
        local
    }

    /// Whether this member has known a leader in any term, even before a restart.
    pub fn has_known_leader(&self) -> bool {
        self.log_store.as_ref().is_some_and(LogStore::has_known_leader)
    }

    /// Waits while this member's log has entries to write and its disk completes nothing. Works on any member.
    pub async fn log_progress(&self) {
        if let Some(log_store) = &self.log_store {
            log_store.progress().await;
        }
    }

    /// Replicates a proposal, and waits until this member has applied it. Works only on the leader.
    ///
    /// After [`LeaderError::NotLeader`] and [`LeaderError::TooManyRequests`], the proposal was not appended anywhere.
    /// After any other error, the outcome is unknown.
    pub async fn propose(&self, proposal: Proposal) -> Result<Reply, LeaderError> {
        let admitted = self.in_flight.admit(proposal.bytes().len());
        let admitted = admitted.ok_or(LeaderError::TooManyRequests)?;
        self.write(proposal, None, Some(admitted)).await
    }

    /// Replicates a proposal that the leader itself made, such as revoking an expired lease. Fails unless this member
    /// is still the leader of `term`: a decision made in one term must not be executed in a later one, even if the same
    /// member is re-elected.
    pub async fn propose_in_term(
        &self,
        proposal: Proposal,
        term: u64,
    ) -> Result<Reply, LeaderError> {
        self.write(proposal, Some(term), None).await
    }

    /// Runs `work` while no grant of these lease ids is in flight. The applied state then tells which lease an id names,
    /// and an entry that `work` proposes cannot hit a later lease with the same id.
    pub async fn without_grants<T>(&self, ids: Vec<i64>, work: impl Future<Output = T>) -> T {
        let _hold = self.lease_grants.hold(ids).await;
        work.await
    }

    async fn write(
        &self,
        proposal: Proposal,
        term: Option<u64>,
        admitted: Option<Admitted>,
    ) -> Result<Reply, LeaderError> {
        let grant = match proposal.decoded() {
            Ok((_, Command::Lease(LeaseCommand::Grant(grant)))) => {
                Some(self.lease_grants.admit(grant.id).await)
            }
            _ => None,
        };
        let (responder, answered) = Answering::<R, _>::new(admitted, grant);
        let mut write = self.raft.write(proposal).responder(responder);
        if let Some(term) = term {
            write = write.with_leader(term);
        }
        write.await.map_err(|_fatal| LeaderError::Stopped)?;
        match answered.await {
            Ok(Ok(response)) => Ok(response.data),
            Ok(Err(ClientWriteError::ForwardToLeader(_))) => Err(LeaderError::NotLeader),
            Ok(Err(_)) => Err(LeaderError::LeadershipLost),
            Err(_) => Err(LeaderError::Stopped),
        }
    }

    /// Waits until every proposal from clients and other members is answered.
    pub async fn settled(&self) {
        while !self.in_flight.is_empty() {
            R::sleep(SETTLED_POLL).await;
        }
    }

    /// Probes these members, and returns those that respond in time. Works only on the leader.
    pub async fn present(&self, members: &[u64]) -> Result<BTreeSet<u64>, LeaderError> {
        self.liveness_probe.call(members).await
    }

    /// Like [`read_index`](Self::read_index), but fails if this member is no longer the leader of `term`.
    pub async fn read_index_in_term(&self, term: u64) -> Result<u64, LeaderError> {
        let read = self.read_log_id().await?;
        // The log id has the leader's own term, because a leader confirms reads only after an entry of its term is
        // committed.
        if read.leader_id.term == term { Ok(read.index) } else { Err(LeaderError::NotLeader) }
    }

    /// Returns a read index. Any member that has applied this index may answer linearizable reads that began before the
    /// call. Works only on the leader.
    pub async fn read_index(&self) -> Result<u64, LeaderError> {
        self.read_log_id().await.map(|read| read.index)
    }

    /// Returns the read index with the leader's term.
    pub async fn read_log_id(&self) -> Result<LogId, LeaderError> {
        self.readers.join().await.unwrap_or_else(|unserved| Err(unserved.into()))
    }

    /// Like [`read_log_id`](Self::read_log_id), but valid only for reads of this member's own state.
    pub async fn own_read_log_id(&self) -> Result<LogId, LeaderError> {
        match sole_member::committed(&self.raft) {
            Some(read) => Ok(read),
            None => self.read_log_id().await,
        }
    }

    /// Like [`read_log_id`](Self::read_log_id), but for client reads that wait on the follower `voter`. `vote` is the
    /// follower's current vote, which it must have looked up after those reads arrived. If the vote is for this leader,
    /// and the leader and the follower together form a quorum, no other voter is asked.
    pub async fn read_log_id_for(&self, voter: u64, vote: RaftVote) -> Result<LogId, LeaderError> {
        let leader_state = read_index::leader_state(&self.raft).await?;
        match leader_state.confirmed_by(self.member_id, voter, vote) {
            Some(read) => Ok(read),
            None => self.read_log_id().await,
        }
    }

    async fn run_rounds(&self, mut rounds: ReadIndexRounds<R>) {
        loop {
            let round = self.readers.next_round().await;
            self.observer.observe(Observation::ReadBegun);
            let result = rounds.confirm().await;
            if let Ok(read) = &result {
                let (index, term) = (read.index, read.leader_id.term);
                self.observer.observe(Observation::ReadGranted { index, term });
            }
            round.answer(&result);
        }
    }
}
