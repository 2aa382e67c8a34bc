//! A peer that calls a member in the name of any other member, and answers at a member's address by a script.

use std::cell::Cell;
use std::future::{Ready, pending, ready};
use std::pin::pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use detcd_api::peer::append_response::{Matched, Result as Answer};
use detcd_api::peer::entry::Payload;
use detcd_api::peer::*;
use detcd_node::grpc::{Handler, Server, ServerOptions, Verbatim};
use detcd_node::tasks::Tasks;
use futures_util::future::{Either, select};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};
use prost::Message;
use sim::SimRuntime;
use tonic::codegen::http::Uri;
use tonic::server::StreamingService;
use tonic::{Code, Request, Response, Status, Streaming};

use super::{PATIENCE, settle};
use crate::operator::*;

/// No member has this id.
pub(crate) const STRANGER: u64 = 7;
pub(crate) const BLANK: Payload = Payload::Blank(Empty {});
const SERVICE: &str = "/detcd.peer.v1.Peer/";

pub(crate) type Reply = Result<Vec<u8>, Status>;

#[derive(Clone)]
pub(crate) struct ScriptedPeer<'a> {
    op: &'a Operator,
    member: usize,
    pub(crate) cluster_id: u64,
    pub(crate) recipient: u64,
    /// The peer's id, and the term in which it leads.
    pub(crate) vote: Vote,
    /// Empty for a peer that does not know its lineage yet.
    pub(crate) lineage: String,
    pub(crate) last: Cell<LogId>,
    pub(crate) committed: Cell<Option<LogId>>,
}

impl<'a> ScriptedPeer<'a> {
    /// Calls `member` in the name of `node_id`.
    pub(crate) fn new(op: &'a Operator, member: usize, node_id: u64) -> Self {
        let cluster_id = op.founder_config(1).cluster().unwrap().id;
        let (recipient, vote) = (op.id(member), Vote { term: 0, node_id, committed: true });
        let (lineage, last, committed) = Default::default();
        Self { op, member, cluster_id, recipient, vote, lineage, last, committed }
    }

    /// Kills all members but the follower 2, and continues the term and the log of its leader 1.
    pub(crate) async fn replacing_leader(op: &'a Operator) -> Self {
        settle(op).await;
        let (status, mut peer) = (op.status(2).await, Self::new(op, 2, op.id(1)));
        [3, 1].into_iter().for_each(|member| op.kill(member));
        peer.vote.term = status.raft_term;
        peer.last.set(LogId { term: status.raft_term, node_id: 0, index: status.raft_index });
        peer.committed.set(Some(peer.last.get()));
        peer
    }

    /// Sends `requests` on one stream of a new connection. `method` may be a whole path.
    pub(crate) async fn stream<T: Message + Default>(
        &self,
        method: &str,
        requests: impl Stream<Item = Vec<u8>> + Send + 'static,
    ) -> Result<Vec<T>, Status> {
        let path = if method.contains('/') { method.into() } else { [SERVICE, method].concat() };
        let mut request = Request::new(requests.map(Bytes::from).boxed());
        let identity = format!("{:x}/{}", self.vote.node_id, self.lineage);
        request.metadata_mut().insert("detcd-member", identity.parse().unwrap());
        let calling = async {
            let channel = self.op.client.connect_as_peer(self.member).await;
            let channel = channel.map_err(|_| Status::unavailable("no connection"))?;
            let mut client =
                tonic::client::Grpc::with_origin(channel, Uri::from_static("http://a"));
            let responses = client.streaming(request, path.parse().unwrap(), Verbatim).await?;
            responses.into_inner().map_ok(|it| T::decode(it).unwrap()).try_collect().await
        };
        timeout(PATIENCE, calling).await.unwrap_or(Err(Status::deadline_exceeded("no answer")))
    }

    pub(crate) async fn call<T: Message + Default>(
        &self,
        method: &str,
        request: impl Message,
    ) -> Result<T, Status> {
        let responses = self.stream(method, stream::iter([request.encode_to_vec()])).await;
        responses?.pop().ok_or_else(|| Status::unknown("no response"))
    }

    /// Sends an otherwise empty request with `vote`. A snapshot has a wrong checksum.
    pub(crate) async fn send(&self, method: &str, vote: Option<Vote>) -> Result<(), Status> {
        let (Self { cluster_id, recipient, .. }, sender) = (self.clone(), self.vote.node_id);
        macro_rules! call {
            ($request:ident { $($fields:tt)* }) => {
                self.call(method, $request { cluster_id, recipient, $($fields)* }).await
            };
        }
        match method {
            "Append" => call!(AppendRequest { vote, ..Default::default() }),
            "Vote" | "PreVote" => call!(VoteRequest { vote, ..Default::default() }),
            "TransferLeader" => call!(TransferLeaderRequest { vote, ..Default::default() }),
            "ReadIndex" => call!(ReadIndexRequest { sender, vote }),
            "Forward" => call!(ForwardRequest { sender, ..Default::default() }),
            "LeaseRenew" => call!(LeaseRenewRequest { id: 1 }),
            "LeaseTimeToLive" => call!(LeaseTimeToLiveRequest { id: 1, keys: false }),
            "Reconfigure" => call!(ReconfigureRequest { sender, change: None }),
            "Hash" => call!(HashRequest { revision: 0 }),
            "Progress" => call!(ProgressRequest {}),
            _ => {
                let meta = Some(SnapshotMeta::default());
                let header = Some(SnapshotHeader { vote, meta, cluster_id, recipient });
                self.call(method, SnapshotChunk { header, crc: 1, ..Default::default() }).await
            }
        }
    }

    pub(crate) async fn await_start(&self) {
        let end = self.op.now_ms() + PATIENCE;
        while self.send("Progress", None).await.is_err() {
            assert!(self.op.now_ms() < end, "member {} does not start", self.member);
            wait(10).await;
        }
    }

    pub(crate) async fn describe(&self) -> DescribeReply {
        let request = DescribeRequest { sender: self.vote.node_id, linearizable: true };
        self.call("Describe", request).await.unwrap()
    }

    /// Asks with a long log, and as part of a transfer, so that only an earlier vote is a reason to refuse.
    pub(crate) async fn gets_vote(&self, term: u64) -> bool {
        let request = VoteRequest {
            vote: Some(Vote { term, committed: false, ..self.vote }),
            last_log_id: Some(LogId { term: term - 1, node_id: 0, index: 1_000 }),
            leadership_transfer: true,
            cluster_id: self.cluster_id,
            recipient: self.recipient,
        };
        self.call::<VoteResponse>("Vote", request).await.unwrap().granted
    }

    pub(crate) fn next_id(&self) -> LogId {
        LogId { term: self.vote.term, node_id: 0, index: self.last.get().index + 1 }
    }

    pub(crate) fn append_request(&self, previous: LogId, entries: &[Entry]) -> AppendRequest {
        AppendRequest {
            vote: Some(self.vote),
            prev_log_id: Some(previous),
            entries: entries.to_vec(),
            leader_commit: self.committed.get(),
            cluster_id: self.cluster_id,
            recipient: self.recipient,
        }
    }

    /// Sends all requests without waiting for the answers to earlier ones.
    pub(crate) async fn pipeline(&self, requests: &[AppendRequest]) -> Result<Vec<Answer>, Code> {
        let requests = Vec::from_iter(requests.iter().map(Message::encode_to_vec));
        let responses = self.stream::<AppendResponse>("Append", stream::iter(requests)).await;
        Ok(responses.map_err(|it| it.code())?.into_iter().filter_map(|it| it.result).collect())
    }

    /// Appends an entry, but does not commit it.
    pub(crate) async fn append(&self, payload: Payload) {
        let id = self.next_id();
        let request = self.append_request(self.last.get(), &[entry(id, payload)]);
        assert_eq!(self.pipeline(&[request]).await, Ok(vec![matched(id)]));
        self.last.set(id);
    }

    pub(crate) async fn heartbeat(&self) {
        let last = self.last.get();
        assert_eq!(self.pipeline(&[self.append_request(last, &[])]).await, Ok(vec![matched(last)]));
    }

    /// Commits all entries, and gives the member time to apply them.
    pub(crate) async fn commit(&self) {
        self.committed.set(Some(self.last.get()));
        self.heartbeat().await;
        wait(20).await;
    }

    pub(crate) async fn with_heartbeats<T>(&self, work: impl Future<Output = T>) -> T {
        let beating = async {
            loop {
                self.heartbeat().await;
                wait(100).await;
            }
        };
        let (Either::Left((output, _)) | Either::Right((output, _))) =
            select(pin!(work), pin!(beating)).await;
        output
    }
}

pub(crate) fn entry(id: LogId, payload: Payload) -> Entry {
    Entry { log_id: Some(id), payload: Some(payload) }
}

pub(crate) fn matched(id: LogId) -> Answer {
    Answer::Matched(Matched { log_id: Some(id) })
}

pub(crate) fn membership(voters: &[&[u64]], nodes: &[u64]) -> Membership {
    let peer_urls = vec!["http://10.0.9.1:2380".to_owned()];
    let node = |id: &u64| MemberNode { id: *id, peer_urls: peer_urls.clone(), awaits_vote: false };
    let configs = voters.iter().map(|ids| VoterSet { ids: ids.to_vec() }).collect();
    Membership { configs, nodes: nodes.iter().map(node).collect() }
}

pub(crate) fn unanswered() -> Reply {
    Err(Status::unavailable("the script has no answer"))
}

struct Call(Arc<dyn Fn(Bytes) -> Reply + Send + Sync>);

impl StreamingService<Bytes> for Call {
    type Response = Bytes;
    type ResponseStream = BoxStream<'static, Result<Bytes, Status>>;
    type Future = Ready<Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, requests: Request<Streaming<Bytes>>) -> Self::Future {
        let answer = self.0.clone();
        let responses = requests.into_inner().map(move |it| Ok(answer(it?)?.into()));
        ready(Ok(Response::new(responses.boxed())))
    }
}

/// Kills `member`, and answers in its place. `script` gets the returned state, the method and one encoded request.
pub(crate) fn answer_as<S: Send + 'static>(
    op: &Operator,
    member: usize,
    state: S,
    script: fn(&mut S, &str, &[u8]) -> Reply,
) -> Arc<Mutex<S>> {
    let state = Arc::new(Mutex::new(state));
    let shared = state.clone();
    let handler = Handler::from_fn(move |request| {
        let Some(method) = request.uri().path().strip_prefix(SERVICE).map(str::to_owned) else {
            // A member of an earlier release has no further services either.
            return ready(Ok(Status::unimplemented("").into_http())).boxed();
        };
        let state = shared.clone();
        let call = Call(Arc::new(move |it| script(&mut state.lock().unwrap(), &method, &it)));
        async move { Ok(tonic::server::Grpc::new(Verbatim).streaming(call, request).await) }.boxed()
    });
    op.kill(member);
    op.host(member).start(move |around| {
        let server = Server::new(handler.clone(), ServerOptions::default());
        async move {
            let tasks = Tasks::<SimRuntime>::default();
            server.listen(&around.network, "0.0.0.0:2380", &tasks).await.unwrap();
            pending::<()>().await;
        }
    });
    state
}
