//! Replicates commands and waits for their results.

use detcd_machine::{Command, Requester};
use detcd_raft::Proposal;
use detcd_runtime::Runtime;

use super::ask_leader::{Leader, Twice};
use super::meter::Pending;
use super::{Answer, Replica, Unavailable};

impl<R: Runtime> Replica<R> {
    /// Replicates a command through the leader and waits until this member has applied it. The requester's permission
    /// is checked when the command is applied.
    ///
    /// After [`Unavailable::NoLeader`] and [`Unavailable::NoQuorum`], the command was not executed. After any other
    /// error, the outcome is unknown.
    pub async fn propose(&self, by: Requester, command: Command) -> Result<Answer, Unavailable> {
        let (_, answer) = self.propose_indexed(by, command).await?;
        Ok(answer)
    }

    /// Like [`propose`](Self::propose), but also returns the log index of the command.
    pub async fn propose_indexed(
        &self,
        by: Requester,
        command: Command,
    ) -> Result<(u64, Answer), Unavailable> {
        let pending = Pending::begin(&self.inner.meter);
        let timed = self.inner.state.meter().time_proposal::<R>(&command);
        let proposed = self.bounded(self.propose_until_done(&by, &command)).await?;
        pending.done();
        timed.succeeded();
        Ok(proposed)
    }

    async fn propose_until_done(
        &self,
        by: &Requester,
        command: &Command,
    ) -> Result<(u64, Answer), Unavailable> {
        let proposal = &Proposal::new(by, command);
        let proposing = self.ask_leader(Twice::Harmful, |leader| async move {
            match leader {
                Leader::This => self.inner.local.propose(proposal.clone()).await,
                Leader::Other(leader) => self.forward(leader, command, proposal).await,
            }
        });
        let reply = proposing.await?;
        self.inner.state.applied(reply.index).await;
        Ok((reply.index, reply.answer.ok_or(Unavailable::LeaderChanged)?))
    }

    /// Waits until the compaction to `revision` has removed the old rows (G37). This member must already have applied
    /// the compaction. There is no timeout, because removing many rows can take a long time.
    pub async fn compact_physically(&self, revision: i64) -> Result<(), Unavailable> {
        self.inner.state.compacted(revision).await.map_err(|_| Unavailable::Stopped)
    }
}
