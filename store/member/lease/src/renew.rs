//! Renews leases and returns their remaining time. Both need the leader, because only the leader knows the deadlines.

use std::time::Duration;

use bytes::Bytes;
use detcd_machine::{Command, LeaseCheckpoint, LeaseCommand, Requester};
use detcd_raft::Proposal;
use detcd_raft::leader_ops::LeaderError;
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::deadlines::InstantOf;
use super::expiry::Renewal;
use super::lessor::Lessor;

/// How often a waiting renewal checks whether the lease's revocation or checkpoint has finished.
const SETTLING_POLL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeToLive {
    /// The remaining TTL in whole seconds.
    pub ttl: i64,
    /// The TTL that was granted, in seconds.
    pub granted_ttl: i64,
    /// The attached keys, if requested.
    pub keys: Vec<Bytes>,
}

impl<R: Runtime> Lessor<R> {
    /// Renews a lease and returns its TTL in seconds; `None` if the lease does not exist. Works only on the leader.
    ///
    /// The renewal survives a leader change although it is not replicated. This method first sets the new deadline, and
    /// then has a quorum confirm its leadership. So any later leader takes over after the renewal. That leader restarts
    /// the lease's TTL, which can only move the deadline later.
    pub async fn renew(&self, id: i64) -> Result<Option<i64>, LeaderError> {
        let term = self.term()?;
        loop {
            match self.known(id) {
                None => {
                    self.catch_up(term).await?;
                    if self.known(id).is_none() {
                        return Ok(None);
                    }
                }
                Some(_) => {
                    let renewal = self.deadlines.expiry().renew(term, id, InstantOf::<R>::now());
                    match renewal {
                        Renewal::Renewed => return self.make_it_hold(term, id).await,
                        Renewal::NotLeader => return Err(LeaderError::NotLeader),
                        // `Unknown` means that the grant is applied but has not reached the expiry queue yet.
                        Renewal::Wait | Renewal::Unknown => {}
                    }
                }
            }
            R::sleep(SETTLING_POLL).await;
        }
    }

    /// Returns the remaining time of a lease; `None` if the lease does not exist. Works only on the leader.
    pub async fn time_to_live(
        &self,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, LeaderError> {
        let term = self.term()?;
        self.catch_up(term).await?;
        let lease = self.state.with_machine(|machine| {
            machine.leases().get(id).map(|lease| TimeToLive {
                ttl: lease.ttl,
                granted_ttl: lease.ttl,
                keys: if keys { lease.keys().cloned().collect() } else { Vec::new() },
            })
        });
        let Some(mut lease) = lease else { return Ok(None) };
        let expiry = self.deadlines.expiry();
        if expiry.term() != Some(term) {
            return Err(LeaderError::NotLeader);
        }
        // A lease that was just granted or revoked may have no deadline in the queue. Its full TTL is reported then.
        if let Some(left) = expiry.remaining(term, id, InstantOf::<R>::now()) {
            lease.ttl = i64::try_from(left.as_secs()).unwrap_or(i64::MAX);
        }
        Ok(Some(lease))
    }

    /// The ids of all leases. On the leader, they are sorted by expiry.
    pub fn ids(&self) -> Vec<i64> {
        let ordered = self.deadlines.expiry().by_expiry();
        self.state.with_machine(|machine| {
            let leases = machine.leases();
            let is_kept: std::collections::BTreeSet<i64> = ordered.iter().copied().collect();
            let known = ordered.iter().copied().filter(|id| leases.get(*id).is_some());
            let rest = leases.iter().map(|(id, _)| id).filter(|id| !is_kept.contains(id));
            known.chain(rest).collect()
        })
    }

    fn term(&self) -> Result<u64, LeaderError> {
        self.deadlines.expiry().term().ok_or(LeaderError::NotLeader)
    }

    /// Returns a lease's granted TTL and its checkpointed remaining TTL (0 without a checkpoint), both in seconds.
    /// `None` if the lease does not exist.
    fn known(&self, id: i64) -> Option<(i64, i64)> {
        self.state.with_machine(|machine| {
            machine.leases().get(id).map(|lease| (lease.ttl, lease.remaining_ttl))
        })
    }

    /// Waits until this member has applied everything that was acknowledged before the call.
    async fn catch_up(&self, term: u64) -> Result<(), LeaderError> {
        let read = self.local.own_read_log_id().await?;
        if read.leader_id.term != term {
            return Err(LeaderError::NotLeader);
        }
        self.state.applied(read.index).await;
        Ok(())
    }

    /// Ensures that the renewal survives a change of the leader. Returns `None` if the lease was revoked meanwhile.
    async fn make_it_hold(&self, term: u64, id: i64) -> Result<Option<i64>, LeaderError> {
        // `remaining_ttl` is the lease's last checkpoint. No newer one can be waiting in the Raft log, because the
        // expiry queue would have refused this renewal while a checkpoint was in flight.
        let Some((_, remaining_ttl)) = self.known(id) else { return Ok(None) };
        if remaining_ttl != 0 {
            // This future is large and rarely needed. Boxing it keeps the future of every renewal small.
            Box::pin(self.take_back_checkpoint(term, id)).await?;
        }
        // Another member may already have acknowledged a revocation that this leader has not applied yet.
        self.catch_up(term).await?;
        let ttl = self.known(id).map(|(ttl, _)| ttl);
        if ttl.is_some() {
            self.state.meter().lease_renewed();
        }
        Ok(ttl)
    }

    /// Clears the last checkpoint of a lease. Otherwise a new leader would give the lease only the time that remained
    /// at the checkpoint.
    async fn take_back_checkpoint(&self, term: u64, id: i64) -> Result<(), LeaderError> {
        let whole = LeaseCheckpoint { id, remaining_ttl: 0 };
        let command = Command::Lease(LeaseCommand::Checkpoint(vec![whole]));
        self.local
            .propose_in_term(Proposal::new(&Requester::Member, &command), term)
            .await
            .map(|_| ())
    }
}
