//! The methods of the peer service.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use detcd_api::peer;
use detcd_api::peer::peer_server::Peer;
use detcd_convert as convert;
use detcd_lease::{Lessor, TimeToLive};
use detcd_machine::Command;
use detcd_membership::reconfigure::{ChangeError, change_from_peer, refusal_to_peer};
use detcd_raft::caller::Caller;
use detcd_raft::inbound::{self, malformed, missing};
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::plausibility::{Flaw, OTHER_HISTORY, Receiver};
use detcd_raft::{CallGenerations, Proposal, Raft, codec};
use detcd_runtime::Runtime;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use openraft_rt::WatchReceiver;
use prost::Message;
use tokio::sync::Mutex;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status, Streaming};

use super::admission::{Admission, Envelope, starting};
use super::append_requests::AppendRequests;
use super::callers::Callers;
use crate::Replica;
use crate::member_progress::own_progress;
use crate::read_proof::ReadProof;

/// Maximum number of unanswered commands of one stream. It exceeds the leader's limit on proposals, so an overloaded
/// leader refuses commands instead of delaying them.
const FORWARDED_MAX: usize = 8192;

/// Serves other members of the cluster.
///
/// The service starts before the member and refuses most requests until the member is ready.
#[derive(Clone)]
pub struct PeerService<R: Runtime> {
    member: Arc<OnceLock<Served<R>>>,
    admission: Admission<R>,
    /// Whether the member has no data and is bootstrapping a new cluster.
    is_founding: Arc<AtomicBool>,
    /// Ensures that only one snapshot is received at a time. Holds the time of the last warning about a failed one.
    pub(super) receiving: Arc<Mutex<Option<R::Instant>>>,
}

/// The parts of a member that serve its peers.
pub struct Served<R: Runtime> {
    pub raft: Raft<R>,
    /// Serves the requests that only a leader can answer.
    pub local: LeaderOps<R>,
    pub replica: Replica<R>,
    pub lessor: Lessor<R>,
}

impl<R: Runtime> Served<R> {
    /// Refuses a message that would break Raft. `vote` is the sender's.
    pub(super) fn check(
        &self,
        vote: Option<peer::Vote>,
        check: impl FnOnce(&Receiver) -> Result<(), Flaw>,
    ) -> Result<(), Status> {
        let (receiver, led_term) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let committed = metrics.local_committed.map(codec::log_id_to_peer);
            let stored = codec::vote_to_peer(&metrics.vote);
            let has_led =
                stored.committed && stored.node_id == metrics.id && !metrics.state.is_leader();
            let receiver = Receiver { id: metrics.id, term: metrics.current_term, committed };
            (receiver, has_led.then_some(stored.term))
        };
        let checked = check(&receiver).and_then(|()| match vote {
            // Voters that have lost their votes elect a second leader, whose entries have the ids of this member's. A
            // restart makes openraft forget that it has led, so it would accept them. A new term ends the rivalry.
            Some(vote)
                if vote.committed && vote.node_id != receiver.id && Some(vote.term) == led_term =>
            {
                let raft = self.raft.clone();
                drop(R::spawn(async move { inbound::abstain(&raft, vote.term + 1).await }));
                Err(OTHER_HISTORY)
            }
            _ => Ok(()),
        });
        checked.map_err(|flaw| {
            self.replica.peers().report_violation(vote.map_or(0, |vote| vote.node_id), flaw);
            if flaw == OTHER_HISTORY {
                self.replica.evidence().suspect();
            }
            malformed(flaw)
        })
    }
}

impl<R: Runtime> PeerService<R> {
    /// `ids` is `(cluster_id, member_id)`. Requests addressed to other ids are refused.
    pub fn new(
        ids: (u64, u64),
        is_founding: Arc<AtomicBool>,
        member: Arc<OnceLock<Served<R>>>,
    ) -> Self {
        Self { member, admission: Admission::new(ids), is_founding, receiving: Arc::default() }
    }

    pub fn callers(&self) -> Callers {
        self.admission.callers.clone()
    }

    fn member(&self) -> Result<&Served<R>, Status> {
        self.member.get().ok_or_else(starting)
    }

    /// Refuses a call from or to a data directory that a repair has replaced.
    fn open<T>(&self, request: Request<T>) -> Result<(Caller, T), Status> {
        let caller = Caller::read(request.metadata());
        if let Some(Served { replica, .. }) = self.member.get()
            && let Some(known) = CallGenerations::read(request.metadata())
            && replica.state().cluster_history().lineage.is_related(&caller.lineage)
        {
            // An uncommitted generation must not keep out the sender, because only its entries may undo that one.
            let is_sender_replaced =
                caller.id.is_some_and(|id| known.sender < replica.state().generation(id));
            if is_sender_replaced || known.recipient > replica.peers().own_generation() {
                let whose = if is_sender_replaced { "sender" } else { "recipient" };
                replica.evidence().suspect();
                let reason = format!("a repair has replaced the {whose}'s data directory");
                return Err(Status::failed_precondition(reason));
            }
        }
        Ok((caller, request.into_inner()))
    }

    pub(super) fn admit(&self, caller: &Caller, envelope: Envelope) -> Result<&Served<R>, Status> {
        let member = self.member.get().filter(|member| !member.replica.fencing().is_excluded());
        self.admission.admit(member, caller, envelope)
    }

    /// Like [`admit`](Self::admit), but also counts the bytes of the request.
    fn admit_counted(
        &self,
        caller: &Caller,
        (cluster_id, recipient, sender): (u64, u64, u64),
        request: &impl Message,
    ) -> Result<&Served<R>, Status> {
        let member = self.admit(caller, Envelope::new(cluster_id, recipient, Some(sender)))?;
        member
            .replica
            .peers()
            .meters()
            .of(sender)
            .received_bytes
            .inc_by(request.encoded_len() as u64);
        Ok(member)
    }

    /// `None` if the member is unavailable, for example because it was elected while it starts. The reply must then be
    /// `NotLeader`, so that the sender retries. After a gRPC error, it would not know the outcome.
    fn admit_forwarded(
        &self,
        caller: &Caller,
        addresses: (u64, u64, u64),
        request: &impl Message,
    ) -> Result<Option<&Served<R>>, Status> {
        match self.admit_counted(caller, addresses, request) {
            Err(status) if status.code() == Code::Unavailable => Ok(None),
            admitted => admitted.map(Some),
        }
    }

    fn admit_append(
        &self,
        caller: &Caller,
        request: &peer::AppendRequest,
    ) -> Result<&Served<R>, Status> {
        let envelope = Envelope::of_leader(request.cluster_id, request.recipient, request.vote);
        let member = self.admit(caller, envelope)?;
        member.check(request.vote, |receiver| receiver.check_append(request))?;
        Ok(member)
    }

    fn admit_candidate(
        &self,
        caller: &Caller,
        request: &peer::VoteRequest,
    ) -> Result<&Served<R>, Status> {
        let candidate = request.vote.unwrap_or_default().node_id;
        let addresses = (request.cluster_id, request.recipient, candidate);
        let member = self.admit_counted(caller, addresses, request)?;
        member.check(request.vote, |receiver| receiver.check_vote(request))?;
        if request.last_log_id.map(codec::log_id_from_peer) < member.replica.fencing().log_floor() {
            let reason = "the candidate lacks entries that this member may have acknowledged";
            return Err(Status::failed_precondition(reason));
        }
        Ok(member)
    }

    /// Returns a reply to `sender` and counts its bytes.
    fn reply<T: Message>(&self, sender: u64, reply: T) -> Result<Response<T>, Status> {
        let meter = self.member()?.replica.peers().meters().of(sender);
        meter.sent_bytes.inc_by(reply.encoded_len() as u64);
        Ok(Response::new(reply))
    }

    /// Reports an error in the command's reply, because a gRPC status would fail all commands of the stream.
    async fn forward_in_stream(
        &self,
        caller: &Caller,
        request: peer::ForwardRequest,
    ) -> peer::ForwardReply {
        let (id, reply) = (request.id, self.propose(caller, request).await);
        reply.map_or(failed_forward(id, &LeaderError::LeadershipLost), Response::into_inner)
    }

    async fn propose(
        &self,
        caller: &Caller,
        request: peer::ForwardRequest,
    ) -> Result<Response<peer::ForwardReply>, Status> {
        use peer::forward_reply::Result as Reply;
        let addresses = (request.cluster_id, request.recipient, request.sender);
        let Some(member) = self.admit_forwarded(caller, addresses, &request)? else {
            return Ok(Response::new(failed_forward(request.id, &LeaderError::NotLeader)));
        };
        let proposal = Proposal::received(&request.command);
        // An undecodable command must not enter the log, because it could not be applied.
        let (_, command) = proposal.decoded().map_err(malformed)?;
        if command.puts_empty_key() {
            return Err(missing("the key of a put"));
        }
        let replica = &member.replica.inner;
        crate::lineage::wait_before_names(command, &replica.leadership, &replica.state).await;
        // The outcome would come from a disputed state. The other commands are needed to settle the dispute.
        let is_for_clients =
            !matches!(command, Command::SetMember(_) | Command::Alarm(_) | Command::Cluster(_));
        let proposed = match is_for_clients && member.replica.fencing().is_fenced() {
            true => Err(LeaderError::NotLeader),
            false => member.local.propose(proposal).await,
        };
        let reply = match proposed {
            Ok(reply) => {
                let applied = replica.state.applied_index();
                assert!(reply.index <= applied, "the leader applies a command before it replies");
                let answer = reply.answer.ok_or_else(|| missing("a command's answer"))?;
                peer::ForwardReply {
                    id: request.id,
                    index: reply.index,
                    result: Some(Reply::Outcome(convert::outcome_to_peer(&answer))),
                }
            }
            Err(error) => failed_forward(request.id, &error),
        };
        self.reply(request.sender, reply)
    }
}

fn failed_forward(id: u64, error: &LeaderError) -> peer::ForwardReply {
    let result = peer::forward_reply::Result::Error(codec::error_to_peer(error).into());
    peer::ForwardReply { id, index: 0, result: Some(result) }
}

/// For calls that this member answers from its own state, on behalf of the caller's client.
fn refuse_if_fenced<R: Runtime>(replica: &Replica<R>) -> Result<(), Status> {
    if replica.fencing().is_fenced() {
        Err(Status::unavailable("the leader is fenced"))
    } else {
        Ok(())
    }
}

#[tonic::async_trait]
impl<R: Runtime> Peer for PeerService<R> {
    type AppendStream = BoxStream<'static, Result<peer::AppendResponse, Status>>;
    type ForwardManyStream = BoxStream<'static, Result<peer::ForwardReply, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<peer::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (caller, mut requests) = self.open(request)?;
        let Some(member) = self.member.get() else {
            // Only the request names its sender and recipient, which a founder needs to know.
            if let Some(first) = requests.message().await? {
                self.admit_append(&caller, &first)?;
            }
            return Err(starting());
        };
        let (service, leader_contact) =
            (self.clone(), member.replica.leadership().leader_contact().stream());
        let leader = Arc::new(OnceLock::new());
        let answered = leader.clone();
        let requests = AppendRequests { requests, leader: leader.clone() }.map(move |message| {
            let message = message?;
            let peers = service.admit_append(&caller, &message)?.replica.peers();
            let vote = message.vote.unwrap_or_default();
            leader_contact.heard(vote.term);
            let meter = leader.get_or_init(|| {
                peers.note_established(vote.node_id);
                peers.meters().of(vote.node_id)
            });
            meter.received_bytes.inc_by(message.encoded_len() as u64);
            Ok(message)
        });
        let answers = inbound::append(&member.raft, requests).inspect_ok(move |answer| {
            if let Some(meter) = answered.get() {
                meter.sent_bytes.inc_by(answer.encoded_len() as u64);
            }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let member = self.admit_candidate(&caller, &request)?;
        inbound::vote(&member.raft, request).await.map(Response::new)
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let member = self.admit_candidate(&caller, &request)?;
        let failover = &member.replica.inner.failover;
        failover.finish_campaign_before(request.vote.unwrap_or_default().node_id).await;
        if failover.suspected_leader_is_alive() {
            return Err(Status::failed_precondition("this member still hears from its leader"));
        }
        inbound::pre_vote(&member.raft, request).await.map(Response::new)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::SnapshotReply>, Status> {
        let (caller, chunks) = self.open(request)?;
        self.receive_snapshot(&caller, chunks).await.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderReply>, Status> {
        let (caller, request) = self.open(request)?;
        let envelope = Envelope::of_leader(request.cluster_id, request.recipient, request.vote);
        let member = self.admit(&caller, envelope)?;
        member.check(request.vote, |receiver| receiver.check_transfer(&request))?;
        inbound::transfer_leader(&member.raft, request).await.map(Response::new)
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexReply>, Status> {
        use peer::read_index_reply::Result as Answer;
        let generation = CallGenerations::read(request.metadata()).map(|it| it.sender);
        let (caller, request) = self.open(request)?;
        let addresses = (request.cluster_id, request.recipient, request.sender);
        let member = self.admit_counted(&caller, addresses, &request)?;
        let local = &member.local;
        let is_current =
            generation.is_none_or(|it| it >= member.replica.peers().generation(request.sender));
        let read = match request.vote.filter(|_| is_current).map(codec::vote_from_peer) {
            Some(vote) => local.read_log_id_for(request.sender, vote).await,
            // Members of earlier versions do not send their vote.
            None => local.read_log_id().await,
        };
        let proof = read.as_ref().ok().filter(|_| !member.replica.fencing().is_fenced());
        let proof = proof.and_then(|read| ReadProof::of(member.replica.state(), read.index));
        let (answer, term) = match read {
            Ok(read) => (Answer::Index(read.index), read.leader_id.term),
            Err(error) => (Answer::Error(codec::error_to_peer(&error).into()), 0),
        };
        let mut reply =
            self.reply(request.sender, peer::ReadIndexReply { result: Some(answer), term })?;
        proof.inspect(|proof| proof.write(reply.metadata_mut()));
        Ok(reply)
    }

    async fn forward(
        &self,
        request: Request<peer::ForwardRequest>,
    ) -> Result<Response<peer::ForwardReply>, Status> {
        let (caller, request) = self.open(request)?;
        self.propose(&caller, request).await
    }

    async fn forward_many(
        &self,
        request: Request<Streaming<peer::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardManyStream>, Status> {
        let (caller, requests) = self.open(request)?;
        let shared = Arc::new((self.clone(), caller));
        let replies = requests.map(move |request| {
            let shared = Arc::clone(&shared);
            async move { Ok(shared.0.forward_in_stream(&shared.1, request?).await) }
        });
        Ok(Response::new(replies.buffer_unordered(FORWARDED_MAX).boxed()))
    }

    async fn lease_renew(
        &self,
        request: Request<peer::LeaseRenewRequest>,
    ) -> Result<Response<peer::LeaseRenewReply>, Status> {
        use peer::lease_renew_reply::Result as Reply;
        let (caller, request) = self.open(request)?;
        let member =
            self.admit(&caller, Envelope::new(request.cluster_id, request.recipient, None))?;
        refuse_if_fenced(&member.replica)?;
        let result = match member.lessor.renew(request.id).await {
            Ok(ttl) => Reply::Ttl(ttl.unwrap_or(0)),
            Err(error) => Reply::Error(codec::error_to_peer(&error).into()),
        };
        Ok(Response::new(peer::LeaseRenewReply { result: Some(result) }))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<peer::LeaseTimeToLiveRequest>,
    ) -> Result<Response<peer::LeaseTimeToLiveReply>, Status> {
        use peer::lease_time_to_live_reply::{Lease, Result as Reply};
        let (caller, request) = self.open(request)?;
        let member =
            self.admit(&caller, Envelope::new(request.cluster_id, request.recipient, None))?;
        refuse_if_fenced(&member.replica)?;
        let result = match member.lessor.time_to_live(request.id, request.keys).await {
            Ok(Some(TimeToLive { ttl, granted_ttl, keys })) => {
                Reply::Lease(Lease { ttl, granted_ttl, keys })
            }
            Ok(None) => Reply::NotFound(peer::Empty {}),
            Err(error) => Reply::Error(codec::error_to_peer(&error).into()),
        };
        Ok(Response::new(peer::LeaseTimeToLiveReply { result: Some(result) }))
    }

    async fn describe(
        &self,
        request: Request<peer::DescribeRequest>,
    ) -> Result<Response<peer::DescribeReply>, Status> {
        if self.member.get().is_none() && self.is_founding.load(Ordering::Relaxed) {
            // A bootstrapping member has no state to recover, so it answers at once. The other initial members need
            // this answer for their own start.
            let Admission { cluster_id, member_id, .. } = self.admission;
            let reply = peer::DescribeReply { cluster_id, member_id, ..Default::default() };
            return Ok(Response::new(reply));
        }
        // Fails until this member has recovered its state, because only that state shows whether the cluster has
        // started.
        let (replica, caller) = (&self.member()?.replica, Caller::read(request.metadata()));
        let mut reply = replica.cluster().describe(request.into_inner()).await;
        // Another cluster may have a member with the id of one that was removed here.
        let own = &replica.state().cluster_history().lineage;
        reply.sender_removed &=
            own.is_related(&caller.lineage) && !caller.lineage.was_forced_since(own);
        Ok(Response::new(reply))
    }

    async fn reconfigure(
        &self,
        request: Request<peer::ReconfigureRequest>,
    ) -> Result<Response<peer::ReconfigureReply>, Status> {
        let (caller, request) = self.open(request)?;
        let addresses = (request.cluster_id, request.recipient, request.sender);
        let mut reply = peer::ReconfigureReply::default();
        let Some(member) = self.admit_forwarded(&caller, addresses, &request)? else {
            reply.set_error(codec::error_to_peer(&LeaderError::NotLeader));
            return Ok(Response::new(reply));
        };
        let change = change_from_peer(request.change.ok_or_else(|| missing("change"))?);
        match member.replica.reconfigurer().change(change).await {
            Ok(index) => reply.index = index,
            Err(ChangeError::Refused(refusal)) => reply.set_refusal(refusal_to_peer(refusal)),
            Err(ChangeError::Local(error)) => reply.set_error(codec::error_to_peer(&error)),
        }
        Ok(Response::new(reply))
    }

    async fn hash(
        &self,
        request: Request<peer::HashRequest>,
    ) -> Result<Response<peer::HashReply>, Status> {
        let (caller, request) = self.open(request)?;
        let envelope = Envelope::new(request.cluster_id, request.recipient, None);
        // A member outside of Raft answers too, because starting members compare their data with its hash.
        let member = self.admission.admit(self.member.get(), &caller, envelope)?;
        let answer = member.replica.maintenance().hash_at(request.revision).await;
        let answer = answer.map_err(|error| Status::out_of_range(error.to_string()))?;
        Ok(Response::new(peer::HashReply {
            revision: answer.revision,
            compact_revision: answer.hash.span.compact_revision,
            hashed_revision: answer.hash.span.revision,
            hash: answer.hash.hash,
        }))
    }

    async fn progress(
        &self,
        request: Request<peer::ProgressRequest>,
    ) -> Result<Response<peer::ProgressReply>, Status> {
        let (caller, request) = self.open(request)?;
        let member =
            self.admit(&caller, Envelope::new(request.cluster_id, request.recipient, None))?;
        let mut response = Response::new(own_progress(&member.replica));
        let header = member.replica.peers().header();
        *response.metadata_mut() = MetadataMap::from_headers(header.into_iter().collect());
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[tokio::test]
    async fn only_a_founder_answers_describe_during_startup() {
        // A starting member with data must refuse `Describe` until it has recovered. An empty reply would tell a peer
        // that has lost its disk that the cluster is new, and the peer would bootstrap it again (K2).
        let service = |is_founding| {
            PeerService::<TokioRuntime>::new(
                (7, 1),
                Arc::new(AtomicBool::new(is_founding)),
                Arc::default(),
            )
        };
        let ask = || Request::new(peer::DescribeRequest { sender: 2, linearizable: true });
        let reply = service(true).describe(ask()).await.expect("a founder answers").into_inner();
        assert_eq!((reply.cluster_id, reply.member_id, reply.established), (7, 1, false));
        let refused = service(false).describe(ask()).await.expect_err("it has not recovered");
        assert_eq!(refused.code(), Code::Unavailable);
    }
}
