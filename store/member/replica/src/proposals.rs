//! Replicates commands and waits for their results.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use detcd_machine::{Command, Requester};
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::{Proposal, Reply, Unavailable};
use detcd_runtime::Runtime;
use detcd_state::{Answer, State, Ticket};
use openraft_rt::Select2;

use crate::forwarder::Forwarder;
use crate::leader_tracker::{Idempotent, Leader, LeaderTracker};
use crate::lineage;
use crate::meter::{Pending, ReplicaMeter};

/// How often a command without a reply checks whether its term has ended.
const TERM_POLL: Duration = Duration::from_millis(10);

pub(crate) struct Proposals<R: Runtime> {
    pub(crate) leadership: Arc<LeaderTracker<R>>,
    pub(crate) local: LeaderOps<R>,
    pub(crate) forwarder: Arc<Forwarder<R>>,
    pub(crate) state: Arc<State<R>>,
    pub(crate) meter: ReplicaMeter,
}

impl<R: Runtime> Proposals<R> {
    /// Waits until this member has applied the command. Returns its log index and its result.
    pub(crate) async fn execute(
        &self,
        by: Requester,
        command: Command,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<(u64, Answer), Unavailable> {
        let pending = Pending::begin(&self.meter);
        let timed = self.state.meter().time_proposal::<R>(&command);
        let is_sent = AtomicBool::new(false);
        // `timeout` would copy an unpinned future several times.
        let proposing = pin!(self.send_to_leader(&by, &command, is_abandoned, &is_sent));
        let limit = self.leadership.config().request_timeout();
        let proposed = R::timeout(limit, proposing).await.map_err(|_elapsed| {
            if is_sent.load(Relaxed) { Unavailable::Timeout } else { Unavailable::NoLeader }
        })??;
        assert!(is_sent.load(Relaxed), "an executed command counts as sent");
        assert!(proposed.0 <= self.state.applied_index(), "a command is applied before its answer");
        pending.done();
        timed.succeeded();
        Ok(proposed)
    }

    async fn send_to_leader(
        &self,
        by: &Requester,
        command: &Command,
        is_abandoned: Option<&AtomicBool>,
        is_sent: &AtomicBool,
    ) -> Result<(u64, Answer), Unavailable> {
        let proposing = self.leadership.ask_leader(Idempotent::No, |leader| async move {
            is_sent.store(true, Relaxed);
            let result = match leader {
                _ if is_abandoned.is_some_and(|it| it.load(Relaxed)) => {
                    Err(LeaderError::LeadershipLost)
                }
                Leader::This => {
                    lineage::wait_before_names(command, &self.leadership, &self.state).await;
                    self.local.propose(Proposal::new(by, command)).await
                }
                Leader::Other(leader) => self.forward(leader, by, command, is_abandoned).await,
            };
            is_sent.store(!matches!(result, Err(LeaderError::NotLeader)), Relaxed);
            result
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

    /// Sends the command once. If the leader does not reply, this member's own result takes the reply's place.
    async fn forward(
        &self,
        leader: u64,
        by: &Requester,
        command: &Command,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<Reply, LeaderError> {
        let (ticket, term) = (self.state.tickets().issue::<R>(), self.leadership.term());
        let proposal = Proposal::with_ticket(ticket.number(), by, command);
        let forwarding = self.forwarder.forward(leader, &proposal, is_abandoned);
        let overdue = async {
            loop {
                R::sleep(self.leadership.heartbeat()).await;
                if ticket.is_answered() {
                    return;
                }
            }
        };
        match R::select2(forwarding, overdue).await {
            Select2::First(Err(LeaderError::LeadershipLost)) | Select2::Second(()) => {
                Box::pin(self.own_result(&ticket, term)).await
            }
            Select2::First(Ok(reply)) => {
                self.state.applied(reply.index).await;
                // If disks were rolled back, a later leader can have put another entry at that index.
                if ticket.is_answered() || !self.has_ended(term) {
                    return Ok(reply);
                }
                // The applier answers a ticket just after it has applied the entry.
                Box::pin(R::sleep(TERM_POLL)).await;
                Box::pin(self.own_result(&ticket, term)).await
            }
            Select2::First(failed) => failed,
        }
    }

    fn has_ended(&self, term: u64) -> bool {
        self.state.with_last_applied(|_, last| last.position.term > term)
    }

    /// Gives up at an entry of a later term, because no entry of `term` can follow that. The outcome is unknown even
    /// then: a snapshot may have covered the command, or a delayed message may reach a re-elected leader.
    async fn own_result(&self, ticket: &Ticket<'_>, term: u64) -> Result<Reply, LeaderError> {
        loop {
            let has_ended = self.has_ended(term);
            match ticket.take() {
                Some((index, answer)) => {
                    assert!(
                        index <= self.state.applied_index(),
                        "only applied entries answer tickets"
                    );
                    return Ok(Reply { index, answer: Some(answer) });
                }
                None if has_ended => return Err(LeaderError::LeadershipLost),
                None => R::sleep(TERM_POLL).await,
            }
        }
    }
}
