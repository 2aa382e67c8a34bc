//! Decides whether a request comes from a member of this cluster and is meant for this member.
//!
//! A request for another member is refused too. This member may have taken over that member's address, and the sender
//! would count one member twice towards a quorum.

use detcd_api::peer;
use detcd_membership::bootstrap::STARTING;
use detcd_raft::caller::Caller;
use detcd_raft::peers::REMOVED;
use detcd_raft::{StoredMembership, is_only_voter};
use detcd_runtime::Runtime;
use detcd_telemetry::throttle::KeyedThrottle;
use openraft_rt::WatchReceiver;
use tonic::Status;

use super::callers::Callers;
use super::service::Served;

/// The addresses in a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Envelope {
    pub(super) cluster_id: u64,
    pub(super) recipient: u64,
    /// `None` if the request has no such field.
    pub(super) sender: Option<u64>,
    /// The sender's term, if it sends the request as a leader.
    pub(super) leader_term: Option<u64>,
}

impl Envelope {
    pub(super) fn new(cluster_id: u64, recipient: u64, sender: Option<u64>) -> Self {
        Self { cluster_id, recipient, sender, leader_term: None }
    }

    pub(super) fn of_leader(cluster_id: u64, recipient: u64, vote: Option<peer::Vote>) -> Self {
        let (sender, leader_term) = vote.map(|vote| (vote.node_id, vote.term)).unzip();
        Self { cluster_id, recipient, sender, leader_term }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Refusal {
    OtherClusterId,
    OtherRecipient,
    Removed,
    /// The sender's cluster has the same id, but another history.
    OtherLineage,
    /// The sender is unknown, but a committed removal that is not applied yet may name it.
    Undecided,
}

#[derive(Clone)]
pub(super) struct Admission<R: Runtime> {
    pub(super) cluster_id: u64,
    pub(super) member_id: u64,
    pub(super) callers: Callers,
    /// A refused peer retries several times a second.
    warnings: KeyedThrottle<R, Refusal>,
}

impl<R: Runtime> Admission<R> {
    pub(super) fn new((cluster_id, member_id): (u64, u64)) -> Self {
        Self {
            cluster_id,
            member_id,
            callers: Callers::default(),
            warnings: KeyedThrottle::default(),
        }
    }

    /// Returns `member` if it has started and accepts the request.
    pub(super) fn admit<'a>(
        &self,
        member: Option<&'a Served<R>>,
        caller: &Caller,
        envelope: Envelope,
    ) -> Result<&'a Served<R>, Status> {
        let sender = envelope.sender.or(caller.id);
        let judged = match (member, sender) {
            _ if envelope.cluster_id != self.cluster_id => Err(Refusal::OtherClusterId),
            _ if envelope.recipient != self.member_id => Err(Refusal::OtherRecipient),
            (Some(member), Some(sender)) => self.judge(member, caller, sender, envelope),
            (None, Some(sender)) => {
                self.callers.note_early(sender);
                Ok(())
            }
            (_, None) => Ok(()),
        };
        judged.map_err(|refusal| self.refuse(refusal, sender.unwrap_or(0), envelope))?;
        member.ok_or_else(starting)
    }

    fn judge(
        &self,
        member: &Served<R>,
        caller: &Caller,
        sender: u64,
        envelope: Envelope,
    ) -> Result<(), Refusal> {
        let addressed = (envelope.cluster_id, envelope.recipient);
        assert_eq!(addressed, (self.cluster_id, self.member_id), "only calls to this member count");
        // The index is read first, so that the history is at least as new.
        let applied = member.replica.state().applied_index();
        let history = member.replica.state().cluster_history();
        let metrics = member.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let lists = |stored: &StoredMembership| stored.membership().get_node(&sender).is_some();
        let is_listed =
            lists(&metrics.membership_config) || lists(&metrics.committed_membership_config);
        let is_sole_voter = is_only_voter(&metrics.membership_config, self.member_id);
        if history.lineage.is_related(&caller.lineage) {
            if history.removed.contains(&sender) {
                // A leader that removes itself must still commit that change and hand over.
                let followed = metrics.vote.leader_id;
                let leads =
                    followed.voted_for == sender && envelope.leader_term == Some(followed.term);
                return if leads { Ok(()) } else { Err(Refusal::Removed) };
            }
            // The sender may have joined while this member was away. But nobody joins without the only voter, and
            // those who join after a forced recovery come to share its lineage.
            if is_listed || !(is_sole_voter || history.lineage.was_forced_since(&caller.lineage)) {
                return Ok(());
            }
            // Between the commit of a removal and its application, no list has the removed member.
            if metrics.committed_membership_config.log_id().is_some_and(|id| id.index > applied) {
                return Err(Refusal::Undecided);
            }
        }
        if is_sole_voter && history.removed.is_empty() && !history.lineage.is_deliberate() {
            self.callers.note_former_peer(sender);
        }
        Err(Refusal::OtherLineage)
    }

    fn refuse(&self, refusal: Refusal, sender: u64, envelope: Envelope) -> Status {
        let hex = |id: u64| format!("{id:x}");
        if self.warnings.is_due(refusal) {
            let (local, remote) = (hex(self.member_id), hex(sender));
            match refusal {
                Refusal::OtherClusterId => tracing::warn!(
                    "remote-peer-id" = remote,
                    mine = hex(self.cluster_id),
                    theirs = hex(envelope.cluster_id),
                    "request cluster ID mismatch"
                ),
                Refusal::OtherRecipient => tracing::warn!(
                    "local-member-id" = local,
                    "remote-peer-id-from" = remote,
                    "remote-peer-id-header" = hex(envelope.recipient),
                    "ignored streaming request; ID mismatch"
                ),
                // The text differs from the status, because scripts take that text as news of this member's removal.
                Refusal::Removed => tracing::warn!(
                    "remote-peer-id" = remote,
                    "rejected Raft message from removed member; stop that member"
                ),
                Refusal::OtherLineage => tracing::warn!(
                    "remote-peer-id" = remote,
                    "rejected Raft message from another cluster with the same ID; one of the two \
                     clusters was founded again, restored or forced; stop the other one"
                ),
                Refusal::Undecided => {}
            }
        }
        match refusal {
            Refusal::OtherClusterId => detcd_api::Error::ClusterIDMismatch.into(),
            Refusal::OtherRecipient => Status::failed_precondition(format!(
                "this is member {:x}, and the request is meant for member {:x}",
                self.member_id, envelope.recipient
            )),
            Refusal::Removed => Status::permission_denied(REMOVED),
            Refusal::OtherLineage => Status::failed_precondition(
                "the member belongs to another cluster with the same ID, which was founded, \
                 restored or forced separately",
            ),
            Refusal::Undecided => Status::unavailable("the member is applying a membership change"),
        }
    }
}

pub(super) fn starting() -> Status {
    Status::unavailable(STARTING)
}
