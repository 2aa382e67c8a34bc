//! Proposes a check when this member's fingerprint is missing, or older than a reason to distrust it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_machine::{Command, Requester};
use detcd_replica::evidence::Findings;
use detcd_runtime::Runtime;
use detcd_state::CheckProgress;

use super::Comparison;

#[derive(Debug, Default)]
pub(super) struct Checks(Mutex<Proposed>);

/// The last check that this member has proposed.
#[derive(Debug, Default, Clone, Copy)]
struct Proposed {
    /// [`Findings::checks_wanted`] before the proposal.
    wanted: u64,
    index: u64,
}

impl Checks {
    fn lock(&self) -> MutexGuard<'_, Proposed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<R: Runtime> Comparison<R> {
    pub(super) fn is_checked(&self, findings: &Findings) -> bool {
        let (proposed, progress) =
            (*self.checks.lock(), self.member.replica.state().check_progress());
        proposed.wanted == findings.checks_wanted
            && matches!(progress, CheckProgress::Done { index } if index >= proposed.index)
    }

    /// Each check makes all members read their data, so none is proposed during another one.
    fn needs_check(&self) -> bool {
        let replica = &self.member.replica;
        replica.state().check_progress() != CheckProgress::Hashing
            && !self.is_checked(&replica.evidence().findings())
    }

    pub(super) async fn keep_checked(&self) {
        let replica = &self.member.replica;
        let (timeout, leads) = (replica.config().election_timeout(), || {
            replica.leadership().leader() == Some(replica.member_id())
        });
        loop {
            if !self.needs_check() {
                R::sleep(timeout).await;
                continue;
            }
            // All members of a new cluster need a check, and the leader's is enough.
            let mut patience = timeout;
            while !leads() && !patience.is_zero() {
                R::sleep(replica.heartbeat()).await;
                patience = replica
                    .leadership()
                    .leader()
                    .map_or(timeout, |_| patience.saturating_sub(replica.heartbeat()));
            }
            if self.needs_check() && self.propose_check().await.is_none() {
                R::sleep(timeout).await;
            }
        }
    }

    async fn propose_check(&self) -> Option<()> {
        let replica = &self.member.replica;
        replica.leadership().present_leader()?;
        // A member that lags may find a check in the log, and could not apply its own in time.
        replica.read_barrier().await.ok()?;
        if self.needs_check() {
            let wanted = replica.evidence().findings().checks_wanted;
            let check = Command::check(R::random_u64());
            let (index, _) = replica.propose_indexed(Requester::Member, check).await.ok()?;
            let last = *self.checks.lock();
            assert!(index > last.index, "a check follows the previous one in the log");
            assert!(wanted >= last.wanted, "a check covers the requests of the previous one");
            *self.checks.lock() = Proposed { wanted, index };
            replica.evidence().suspect();
        }
        Some(())
    }
}
