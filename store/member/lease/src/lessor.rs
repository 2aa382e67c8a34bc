//! The leader's tasks for its leases: it revokes expired leases and makes checkpoints.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Command, LeaseCheckpoint, LeaseCommand, Rejection, Requester};
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::{Proposal, Raft, Reply, leads};
use detcd_runtime::Runtime;
use detcd_state::{Answer, State};
use futures_util::{StreamExt, stream};
use openraft_rt::{Instant, WatchReceiver};

use super::deadlines::{Deadlines, InstantOf};
use super::pacing::{self, TICK};

/// Delay before a new leader tries again to set up the lease deadlines (`promote`).
const PROMOTION_RETRY: Duration = Duration::from_millis(50);

/// Manages the leases of a leader. Clones share the deadlines and the state.
pub struct Lessor<R: Runtime> {
    pub(super) deadlines: Deadlines<R>,
    pub(super) state: Arc<State<R>>,
    pub(super) raft: Raft<R>,
    pub(super) local: LeaderOps<R>,
    /// Time that a new leader adds to every lease, because leases could not be renewed during the election.
    extension: Duration,
}

impl<R: Runtime> Clone for Lessor<R> {
    fn clone(&self) -> Self {
        Self {
            deadlines: self.deadlines.clone(),
            state: self.state.clone(),
            raft: self.raft.clone(),
            local: self.local.clone(),
            extension: self.extension,
        }
    }
}

impl<R: Runtime> Lessor<R> {
    pub fn new(
        deadlines: Deadlines<R>,
        state: Arc<State<R>>,
        raft: Raft<R>,
        local: LeaderOps<R>,
        extension: Duration,
    ) -> Self {
        Self { deadlines, state, raft, local, extension }
    }

    pub fn local(&self) -> &LeaderOps<R> {
        &self.local
    }

    /// Revokes expired leases whenever this member is the leader. Returns after Raft has stopped.
    pub async fn run(&self) {
        let mut metrics = self.raft.server_metrics();
        loop {
            let led = {
                let now = metrics.borrow_and_update();
                leads(&now).then_some(now.vote.leader_id.term)
            };
            let Some(term) = led else {
                if metrics.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let mut stopped = false;
            let deposed = async {
                loop {
                    if metrics.changed().await.is_err() {
                        stopped = true;
                        return;
                    }
                    let now = metrics.borrow_and_update();
                    if !leads(&now) || now.vote.leader_id.term != term {
                        return;
                    }
                }
            };
            R::select2(deposed, self.lead(term)).await;
            self.deadlines.expiry().demote();
            // Do not loop again after Raft has stopped: its last metrics stay readable, and would still show this
            // member as the leader.
            if stopped {
                return;
            }
        }
    }

    async fn lead(&self, term: u64) {
        while self.promote(term).await.is_err() {
            R::sleep(PROMOTION_RETRY).await;
        }
        loop {
            let idle = self.deadlines.expiry().is_empty();
            if idle {
                self.deadlines.grant().await;
            }
            R::sleep(TICK).await;
            loop {
                let has_more = self.expire(term).await;
                self.checkpoint(term).await;
                if !has_more {
                    break;
                }
            }
        }
    }

    /// Sets the lease deadlines after this leader has applied all entries of earlier terms, including revocations by
    /// former leaders.
    async fn promote(&self, term: u64) -> Result<(), LeaderError> {
        let index = self.local.read_index_in_term(term).await?;
        self.state.applied(index).await;
        // Lock the expiry queue before reading the leases. Without the lock, a lease granted between the read and
        // `expiry.promote` would get no deadline and never expire.
        let mut expiry = self.deadlines.expiry();
        let leases: Vec<(i64, i64, i64)> = self.state.with_machine(|machine| {
            machine.leases().iter().map(|(id, lease)| (id, lease.ttl, lease.time_left())).collect()
        });
        let ttl =
            |id| leases.binary_search_by_key(&id, |(id, _, _)| *id).map_or(0, |at| leases[at].1);
        let left = leases.iter().map(|(id, _, left)| (*id, super::expiry::seconds(*left)));
        let deadlines = pacing::deadlines(left, self.extension);
        let kept = deadlines.into_iter().map(|(id, left)| (id, ttl(id), left));
        expiry.promote(term, InstantOf::<R>::now(), kept);
        Ok(())
    }

    /// Revokes one batch of expired leases, and returns whether the next should follow at once. After a failure it
    /// should not: refused revocations would flood the log during an alarm.
    async fn expire(&self, term: u64) -> bool {
        let now = InstantOf::<R>::now();
        let expired = self.deadlines.expiry().expire(now, pacing::REVOKES_PER_BATCH_MAX);
        let revoked: Vec<bool> = stream::iter(expired)
            .map(|id| self.local.without_grants(vec![id], self.revoke(term, id)))
            .buffer_unordered(pacing::REVOKES_IN_FLIGHT_MAX)
            .collect()
            .await;
        revoked.len() >= pacing::REVOKES_PER_BATCH_MAX && !revoked.contains(&false)
    }

    /// Returns whether the lease is gone.
    async fn revoke(&self, term: u64, id: i64) -> bool {
        // A client may have revoked the lease meanwhile, and granted its id again.
        if !self.deadlines.expiry().is_ending(id) {
            return true;
        }
        let revoke = Command::Lease(LeaseCommand::Revoke { id });
        match self.local.propose_in_term(Proposal::new(&Requester::Member, &revoke), term).await {
            // The revocation was refused, for example because of an alarm.
            Ok(Reply { answer: Some(Answer { outcome: Err(rejection), .. }), .. })
                if rejection != Rejection::LeaseNotFound =>
            {
                tracing::warn!(lease = format!("{id:016x}"), %rejection, "revoking a lease was refused");
                self.retry(term, id);
                false
            }
            // The applier has already removed the lease from the expiry queue.
            Ok(_) => {
                self.state.meter().lease_expired();
                tracing::debug!(lease = format!("{id:016x}"), "lease expired");
                true
            }
            Err(error) => {
                tracing::warn!(lease = format!("{id:016x}"), %error, "revoking a lease failed");
                self.retry(term, id);
                false
            }
        }
    }

    fn retry(&self, term: u64, id: i64) {
        let at = InstantOf::<R>::now() + pacing::REVOKE_RETRY;
        self.deadlines.expiry().retry(term, id, at);
    }

    async fn checkpoint(&self, term: u64) {
        loop {
            let now = InstantOf::<R>::now();
            let due = self.deadlines.expiry().checkpoint(now, pacing::CHECKPOINT_LEASES_MAX);
            if due.is_empty() {
                return;
            }
            let ids = due.iter().map(|it| it.id).collect();
            self.local.without_grants(ids, self.replicate(term, due)).await;
        }
    }

    async fn replicate(&self, term: u64, mut due: Vec<LeaseCheckpoint>) {
        due.retain(|it| self.deadlines.expiry().is_checkpointing(it.id));
        if due.is_empty() {
            return;
        }
        let command = Command::Lease(LeaseCommand::Checkpoint(due.clone()));
        let proposal = Proposal::new(&Requester::Member, &command);
        if let Err(error) = self.local.propose_in_term(proposal, term).await {
            tracing::warn!(%error, "checkpointing leases failed");
        }
        self.deadlines.expiry().settle(term, &due, InstantOf::<R>::now());
    }
}
