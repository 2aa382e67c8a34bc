//! The methods of the peer service.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use detcd_api::peer;
use detcd_api::peer::peer_server::Peer;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use tokio::sync::Mutex;
use tonic::{Request, Response, Status, Streaming};

use super::recipient_check::Addressee;
use crate::convert;
use crate::lease::{Lessor, TimeToLive};
use crate::raft::inbound::{self, malformed, missing};
use crate::raft::leader_ops::{LeaderError, LeaderOps};
use crate::raft::{PeerMeter, Proposal, Raft, codec};
use crate::reconfigure::{ChangeError, change_from_peer, refusal_to_peer};
use crate::replica::Replica;
use crate::runtime::Runtime;

/// Maximum number of unanswered commands of one stream. It exceeds the leader's limit on proposals, so an overloaded
/// leader refuses commands instead of delaying them.
const FORWARDED_MAX: usize = 8192;

/// Serves other members of the cluster.
///
/// The service starts before the member and refuses most requests until the member is ready.
#[derive(Clone)]
pub struct PeerService<R: Runtime> {
    member: Arc<OnceLock<Served<R>>>,
    pub(super) local_ids: Addressee<R>,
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

impl<R: Runtime> PeerService<R> {
    /// `ids` is `(cluster_id, member_id)`. Requests addressed to other ids are refused.
    pub fn new(
        ids: (u64, u64),
        is_founding: Arc<AtomicBool>,
        member: Arc<OnceLock<Served<R>>>,
    ) -> Self {
        let (cluster_id, member_id) = ids;
        let local_ids = Addressee::new(cluster_id, member_id);
        Self { member, local_ids, is_founding, receiving: Arc::default() }
    }

    pub(super) fn member(&self) -> Result<&Served<R>, Status> {
        self.member.get().ok_or_else(|| Status::unavailable("the member is starting"))
    }

    /// Refuses removed members, which may not know of their removal yet. Also counts the bytes of the request.
    fn check_sender(&self, sender: u64, request: &impl Message) -> Result<(), Status> {
        let replica = &self.member()?.replica;
        replica.peer_meters().of(sender).received_bytes.inc_by(request.encoded_len() as u64);
        let state = replica.state();
        if state.with_machine(|machine| machine.removed_members().contains(&sender)) {
            let text = "the member has been permanently removed from the cluster";
            return Err(Status::permission_denied(text));
        }
        Ok(())
    }

    /// Returns a reply to `sender` and counts its bytes.
    fn reply<T: Message>(&self, sender: u64, reply: T) -> Result<Response<T>, Status> {
        let meter = self.member()?.replica.peer_meters().of(sender);
        meter.sent_bytes.inc_by(reply.encoded_len() as u64);
        Ok(Response::new(reply))
    }

    /// Reports an error in the command's reply, because a gRPC status would fail all commands of the stream.
    async fn forward_in_stream(&self, request: peer::ForwardRequest) -> peer::ForwardReply {
        let unknown = codec::error_to_peer(&LeaderError::LeadershipLost);
        let (id, result) = (request.id, Some(peer::forward_reply::Result::Error(unknown.into())));
        let reply = self.forward(Request::new(request)).await;
        reply.map_or(peer::ForwardReply { id, index: 0, result }, Response::into_inner)
    }

    fn check_candidate(&self, request: &peer::VoteRequest) -> Result<(), Status> {
        self.local_ids.check(request.cluster_id, request.recipient)?;
        let candidate = request.vote.as_ref().ok_or_else(|| missing("vote"))?.node_id;
        self.check_sender(candidate, request)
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
        let member = self.member()?;
        let (leader_contact, ids) =
            (member.replica.leader_contact().stream(), self.local_ids.clone());
        let (meters, leader) = (member.replica.peer_meters().clone(), Arc::new(OnceLock::new()));
        let answered = leader.clone();
        let requests = request.into_inner().map(move |message| {
            let message = message.inspect_err(|_| {
                leader.get().inspect(|meter: &&PeerMeter| meter.received_failures.inc());
            })?;
            ids.check(message.cluster_id, message.recipient)?;
            leader_contact.heard(message.vote.as_ref().map_or(0, |vote| vote.term));
            let sender = message.vote.as_ref().map_or(0, |vote| vote.node_id);
            let meter = leader.get_or_init(|| meters.of(sender));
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
        let request = request.into_inner();
        self.check_candidate(&request)?;
        inbound::vote(&self.member()?.raft, request).await.map(Response::new)
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let request = request.into_inner();
        self.check_candidate(&request)?;
        if self.member()?.replica.suspected_leader_is_alive() {
            return Err(Status::failed_precondition("this member still hears from its leader"));
        }
        inbound::pre_vote(&self.member()?.raft, request).await.map(Response::new)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::SnapshotReply>, Status> {
        self.receive_snapshot(request.into_inner()).await.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderReply>, Status> {
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        inbound::transfer_leader(&self.member()?.raft, request).await.map(Response::new)
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexReply>, Status> {
        use peer::read_index_reply::Result as Answer;
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        self.check_sender(request.sender, &request)?;
        let local = &self.member()?.local;
        let read = match request.vote.map(codec::vote_from_peer) {
            Some(vote) => local.read_log_id_for(request.sender, vote).await,
            // Members of earlier versions do not send their vote.
            None => local.read_log_id().await,
        };
        let (answer, term) = match read {
            Ok(read) => (Answer::Index(read.index), read.leader_id.term),
            Err(error) => (Answer::Error(codec::error_to_peer(&error).into()), 0),
        };
        self.reply(request.sender, peer::ReadIndexReply { result: Some(answer), term })
    }

    async fn forward(
        &self,
        request: Request<peer::ForwardRequest>,
    ) -> Result<Response<peer::ForwardReply>, Status> {
        use peer::forward_reply::Result as Reply;
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        self.check_sender(request.sender, &request)?;
        let proposal = Proposal::from_bytes(&request.command);
        // An undecodable command must not enter the log, because it could not be applied.
        proposal.decoded().map_err(malformed)?;
        let reply = match self.member()?.local.propose(proposal).await {
            Ok(reply) => {
                let answer = reply.answer.ok_or_else(|| missing("a command's answer"))?;
                peer::ForwardReply {
                    id: request.id,
                    index: reply.index,
                    result: Some(Reply::Outcome(convert::outcome_to_peer(&answer))),
                }
            }
            Err(error) => peer::ForwardReply {
                id: request.id,
                index: 0,
                result: Some(Reply::Error(codec::error_to_peer(&error).into())),
            },
        };
        self.reply(request.sender, reply)
    }

    async fn forward_many(
        &self,
        request: Request<Streaming<peer::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardManyStream>, Status> {
        let service = Arc::new(self.clone());
        let replies = request.into_inner().map(move |request| {
            let service = Arc::clone(&service);
            async move { Ok(service.forward_in_stream(request?).await) }
        });
        Ok(Response::new(replies.buffer_unordered(FORWARDED_MAX).boxed()))
    }

    async fn lease_renew(
        &self,
        request: Request<peer::LeaseRenewRequest>,
    ) -> Result<Response<peer::LeaseRenewReply>, Status> {
        use peer::lease_renew_reply::Result as Reply;
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        let result = match self.member()?.lessor.renew(request.id).await {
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
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        let result = match self.member()?.lessor.time_to_live(request.id, request.keys).await {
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
            let (cluster_id, member_id) = self.local_ids.ids();
            let reply = peer::DescribeReply { cluster_id, member_id, ..Default::default() };
            return Ok(Response::new(reply));
        }
        // Fails until this member has recovered its state, because only that state shows whether the cluster has
        // started.
        Ok(Response::new(self.member()?.replica.describe(request.into_inner()).await))
    }

    async fn reconfigure(
        &self,
        request: Request<peer::ReconfigureRequest>,
    ) -> Result<Response<peer::ReconfigureReply>, Status> {
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        self.check_sender(request.sender, &request)?;
        let change = change_from_peer(request.change.ok_or_else(|| missing("change"))?);
        let mut reply = peer::ReconfigureReply::default();
        match self.member()?.replica.reconfigurer().change(change).await {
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
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        let answer = self.member()?.replica.hash_at(request.revision).await;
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
        let request = request.into_inner();
        self.local_ids.check(request.cluster_id, request.recipient)?;
        Ok(Response::new(self.member()?.replica.own_progress()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::tokio::TokioRuntime;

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
        assert_eq!(refused.code(), tonic::Code::Unavailable);
    }
}
