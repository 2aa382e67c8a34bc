//! Replicates commands and waits for their results.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use detcd_machine::{Command, Requester};
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::{Proposal, Unavailable};
use detcd_runtime::Runtime;
use detcd_state::{Answer, State};

use crate::forwarder::Forwarder;
use crate::leader_tracker::{Idempotent, Leader, LeaderTracker};
use crate::lineage;
use crate::meter::{Pending, ReplicaMeter};

pub(crate) struct Proposals<R: Runtime> {
    pub(crate) leadership: Arc<LeaderTracker<R>>,
    pub(crate) local: LeaderOps<R>,
    pub(crate) forwarder: Arc<Forwarder<R>>,
    pub(crate) state: Arc<State<R>>,
    pub(crate) meter: ReplicaMeter,
}

impl<R: Runtime> Proposals<R> {
    /// Waits until this member has applied the command. Returns its log index and its result.
    pub(crate) async fn propose(
        &self,
        by: Requester,
        command: Command,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<(u64, Answer), Unavailable> {
        let pending = Pending::begin(&self.meter);
        let timed = self.state.meter().time_proposal::<R>(&command);
        let proposed =
            self.leadership.bounded(self.propose_until_done(&by, &command, is_abandoned)).await?;
        pending.done();
        timed.succeeded();
        Ok(proposed)
    }

    async fn propose_until_done(
        &self,
        by: &Requester,
        command: &Command,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<(u64, Answer), Unavailable> {
        let proposal = &Proposal::new(by, command);
        let proposing = self.leadership.ask_leader(Idempotent::No, |leader| async move {
            match leader {
                _ if is_abandoned.is_some_and(|it| it.load(Relaxed)) => {
                    Err(LeaderError::LeadershipLost)
                }
                Leader::This => {
                    lineage::wait_before_names(command, &self.leadership, &self.state).await;
                    self.local.propose(proposal.clone()).await
                }
                Leader::Other(leader) => {
                    self.forwarder.forward(leader, command, proposal, is_abandoned).await
                }
            }
        });
        let applied_before = self.state.applied_index();
        let reply = proposing.await?;
        // This member has another entry at that index, so its reads would never show the command.
        if reply.index <= applied_before {
            return Err(Unavailable::LeaderChanged);
        }
        self.state.applied(reply.index).await;
        Ok((reply.index, reply.answer.ok_or(Unavailable::LeaderChanged)?))
    }
}
