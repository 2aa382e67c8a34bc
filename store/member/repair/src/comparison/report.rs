//! Tells another member what this member has.

use std::sync::PoisonError;
use std::sync::atomic::Ordering::Relaxed;

use detcd_api::peer;
use detcd_machine::{Command, Fingerprint, LeaseCommand, Requester};
use detcd_raft::{LogId, MemberNode, Proposal, codec};
use detcd_replica::evidence::Conflict;
use detcd_runtime::Runtime;
use openraft_rt::WatchReceiver;
use tonic::Status;

use super::{Comparison, Parts};

pub(super) fn from_peer(peer::Fingerprint { check, value }: peer::Fingerprint) -> Fingerprint {
    Fingerprint { check, value }
}

pub(super) fn to_peer(Fingerprint { check, value }: Fingerprint) -> peer::Fingerprint {
    peer::Fingerprint { check, value }
}

impl<R: Runtime> Comparison<R> {
    pub(crate) async fn report(
        &self,
        request: peer::ReportRequest,
    ) -> Result<peer::ReportReply, Status> {
        let Parts { replica, raft, log, log_store, .. } = &self.member;
        let (state, index) = (replica.state(), request.index);
        self.note_caller(&request);
        let is_sender_doubled = self.is_sender_doubled(&request).await;
        let barrier = if request.wants_barrier { self.barrier().await } else { None };
        // An entry that the sender has applied usually reaches this member with the next heartbeat.
        _ = R::timeout(2 * replica.heartbeat(), state.applied(index)).await;
        let log_checksum = match request.log_from {
            from if from > 0 && index <= state.applied_index() => {
                log_store.checksum(from..=index).await
            }
            _ => None,
        };
        let (fingerprint, theirs) = (state.fingerprint(index), request.fingerprint.map(from_peer));
        let differs = fingerprint.zip(theirs).is_some_and(|(own, theirs)| own.contradicts(theirs));
        self.is_contradicted.fetch_or(differs, Relaxed);
        if differs && !replica.fencing().is_fenced() {
            replica.evidence().suspect();
        }
        let applied = state.with_last_applied(|_, last_applied| last_applied.position);
        let reading = raft.with_raft_state(move |it| {
            let is_leader = it.server_state.is_leader();
            let entry = it.log_ids.get(index).filter(|_| is_leader || index <= applied.index);
            (it.vote_ref().leader_id.term, is_leader, it.log_ids.last().copied(), entry)
        });
        let (term, is_leader, last, entry) =
            reading.await.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        let voters = if request.wants_barrier { self.voters() } else { Vec::new() };
        let voter = |(id, node): (u64, MemberNode)| peer::MemberNode {
            id,
            peer_urls: node.peer_urls,
            awaits_vote: false,
        };
        let findings = replica.evidence().findings();
        let dispute = findings.disputes.get(&request.sender);
        Ok(peer::ReportReply {
            phase: peer::report_reply::Phase::Running.into(),
            process: self.process,
            lineage: state.cluster_history().lineage.to_string(),
            generation: replica.peers().own_generation(),
            sender_generation: state.generation(request.sender),
            is_copy: findings.is_copy,
            is_fenced: replica.fencing().is_fenced(),
            term,
            is_leader,
            applied: Some(codec::log_id_to_peer(codec::log_id(applied))),
            first_index: log.purged().map_or(0, |purged| purged.index + 1),
            last: last.map(codec::log_id_to_peer),
            voters: voters.into_iter().map(voter).collect(),
            barrier: barrier.map(codec::log_id_to_peer),
            entry: entry.or(log.purged().map(codec::log_id)).map(codec::log_id_to_peer),
            fingerprint: fingerprint.map(to_peer),
            earlier_values: if differs { state.fingerprints_up_to(index) } else { Vec::new() },
            log_checksum,
            is_sender_doubled,
            disputed_generation: dispute
                .filter(|it| it.conflict >= Conflict::State)
                .map(|it| it.generation),
        })
    }

    /// The voters of the newest membership in the log.
    pub(super) fn voters(&self) -> Vec<(u64, MemberNode)> {
        let stored = self.member.raft.server_metrics().borrow_watched().membership_config.clone();
        let voters = stored.nodes().filter(|(id, _)| detcd_raft::is_voter(&stored, **id));
        voters.map(|(id, node)| (*id, node.clone())).collect()
    }

    fn note_caller(&self, request: &peer::ReportRequest) {
        if request.is_fenced {
            self.is_unsettled.store(true, Relaxed);
        }
        if !request.leader_urls.is_empty() {
            let node = MemberNode { peer_urls: request.leader_urls.clone(), awaits_vote: false };
            *self.calling_leader.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((request.sender, node));
        }
    }

    /// Commits an entry without effect, if this member leads a quorum.
    async fn barrier(&self) -> Option<LogId> {
        let (replica, local) = (&self.member.replica, self.member.replica.leader_ops());
        replica.leadership().present_leader().filter(|leader| *leader == replica.member_id())?;
        let committing = async {
            let read = local.read_log_id().await.ok()?;
            let nothing = Command::Lease(LeaseCommand::Checkpoint(Vec::new()));
            let proposal = Proposal::new(&Requester::Member, &nothing);
            let reply = local.propose_in_term(proposal, read.leader_id.term).await.ok()?;
            Some(LogId { index: reply.index, ..read })
        };
        R::timeout(replica.config().request_timeout(), committing).await.ok()?
    }
}
