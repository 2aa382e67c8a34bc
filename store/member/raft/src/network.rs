//! Implements openraft's network client with gRPC.

use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use detcd_api::peer;
use detcd_api::peer::append_response::Result::Conflict;
use detcd_config::Config;
use detcd_runtime::Runtime;
use detcd_wal as wal;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use futures_util::{Stream, StreamExt, TryFutureExt};
use openraft::AnyError;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_rt::{AsyncRuntime, Select2};
use tonic::{Response, Status, Streaming};

use super::applier::SnapshotData;
use super::during_term::{DuringTerm, Term};
use super::heartbeats::Heartbeats;
use super::log_store::LogStore;
use super::outage_log::OutageLog;
use super::peers::{Peers, Purpose};
use super::pending_votes::VoteKind;
use super::plausibility::{Covered, Flaw, check_reported_vote};
use super::responses::{Acknowledged, Responses};
use super::revocable::lend;
use super::snapshot_transfers::SnapshotTransfers;
use super::stream_pool::AppendStream;
use super::{MemberNode, RaftVote, Snapshot, TypeConfig, codec};

type C<R> = TypeConfig<R>;

/// The pause before entries are sent again after a failure.
const APPEND_PAUSE: Duration = Duration::from_millis(100);

/// Creates the clients through which openraft reaches other members.
#[derive(Clone)]
pub struct Links<R: Runtime> {
    peers: Peers<R>,
    log: wal::Log<R>,
    log_store: Option<LogStore<R>>,
    acknowledged: Acknowledged,
    outages: OutageLog<<R as AsyncRuntime>::Instant>,
    limits: Limits,
}

/// Limits for requests to other members.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// Timeout for opening a connection. Responses to heartbeats may take twice as long.
    election_timeout: Duration,
    /// Timeout for responses, except those to heartbeats. It is long, because a healthy member may have to wait for its
    /// disk. A dead member is detected sooner by keep-alive pings (see [`peers`](super::peers)).
    answer: Duration,
    /// Bytes per second for a snapshot; 0 means no limit.
    pub(super) snapshot_rate: u64,
}

impl<R: Runtime> Links<R> {
    /// `log` is this member's WAL. Links use it to detect that the entries a follower needs were purged.
    pub fn new(peers: Peers<R>, log: wal::Log<R>, config: &Config) -> Self {
        let (election_timeout, answer) = (config.election_timeout(), config.request_timeout());
        let limits = Limits { election_timeout, answer, snapshot_rate: config.snapshot_send_rate };
        let outages = OutageLog::new(election_timeout);
        let acknowledged = Acknowledged::default();
        Self { peers, log, log_store: None, acknowledged, outages, limits }
    }

    /// Lets the links stop replicating as soon as `log_store` has a later term, and delay its purges while they send
    /// a snapshot.
    #[must_use]
    pub fn with_log_store(self, log_store: LogStore<R>) -> Self {
        Self { log_store: Some(log_store), ..self }
    }

    pub(super) fn log_store(&self) -> Option<&LogStore<R>> {
        self.log_store.as_ref()
    }

    /// A link for short requests, such as heartbeats.
    pub(super) fn control_link(&self, target: u64, node: &MemberNode) -> Link<R> {
        self.link(target, node, Purpose::Control)
    }

    fn link(&self, target: u64, node: &MemberNode, purpose: Purpose) -> Link<R> {
        Link {
            peers: self.peers.clone(),
            log: self.log.clone(),
            acknowledged: self.acknowledged.clone(),
            outages: self.outages.clone(),
            transfers: self.log_store.as_ref().map(LogStore::transfers).unwrap_or_default(),
            target,
            node: node.clone(),
            purpose,
            limits: self.limits,
            heartbeats: None,
            term: None,
        }
    }
}

impl<R: Runtime> RaftNetworkFactory<C<R>> for Links<R> {
    type Network = Link<R>;

    async fn new_client(&mut self, target: u64, node: &MemberNode) -> Link<R> {
        let term = self.log_store.clone().map(Term::current);
        Link { term, ..self.link(target, node, Purpose::Append) }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberNode) -> Link<R> {
        let heartbeats = Some(Heartbeats::new(2 * self.limits.election_timeout));
        Link { heartbeats, ..self.control_link(target, node) }
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &MemberNode) -> Link<R> {
        self.link(target, node, Purpose::Snapshot)
    }
}

/// Sends openraft's requests to one other member.
pub struct Link<R: Runtime> {
    pub(super) peers: Peers<R>,
    log: wal::Log<R>,
    acknowledged: Acknowledged,
    outages: OutageLog<<R as AsyncRuntime>::Instant>,
    pub(super) transfers: SnapshotTransfers,
    pub(super) target: u64,
    node: MemberNode,
    purpose: Purpose,
    pub(super) limits: Limits,
    /// The heartbeat stream; `None` unless openraft uses this link for heartbeats.
    heartbeats: Option<Heartbeats<R>>,
    /// The term whose entries this link replicates.
    term: Option<Term<R>>,
}

pub(super) fn unreachable<R: Runtime>(error: impl ToString) -> Unreachable<C<R>> {
    Unreachable::from_string(error.to_string())
}

fn refused<R: Runtime>(status: Status) -> Unreachable<C<R>> {
    unreachable::<R>(status.message())
}

/// The text that `error` was made from. Start scripts search the log for `"error":"cluster ID mismatch"`.
fn cause(error: &impl std::fmt::Display) -> String {
    let text = error.to_string();
    text.trim_start_matches("Unreachable node: ").trim_start_matches("etcdserver: ").to_owned()
}

fn malformed<R: Runtime>(what: impl ToString) -> RPCError<C<R>> {
    RPCError::Network(NetworkError::new(&AnyError::error(what.to_string())))
}

impl<R: Runtime> Link<R> {
    pub(super) async fn client(
        &self,
        purpose: Purpose,
    ) -> Result<peer::peer_client::PeerClient<detcd_transport::Channel>, Unreachable<C<R>>> {
        self.peers.client(self.target, &self.node, purpose).await.map_err(unreachable::<R>)
    }

    fn responses(&self, request: &AppendEntriesRequest<C<R>>) -> Responses<R> {
        let leader = (&self.peers, &self.log, &self.acknowledged);
        Responses::expect(leader, self.target, request.vote.leader_id.term)
    }

    /// Checks the vote in the response to a request of `term`.
    pub(super) fn reported_vote(
        &self,
        vote: Option<peer::Vote>,
        term: u64,
    ) -> Result<RaftVote, Flaw> {
        let vote = vote.ok_or("a response without a vote")?;
        check_reported_vote(vote, self.peers.member_id(), term)?;
        Ok(codec::vote_from_peer(vote))
    }

    fn vote_request(&self, request: &VoteRequest<C<R>>) -> peer::VoteRequest {
        peer::VoteRequest {
            vote: Some(codec::vote_to_peer(&request.vote)),
            last_log_id: request.last_log_id.map(codec::log_id_to_peer),
            leadership_transfer: request.leadership_transfer_from.is_some(),
            cluster_id: self.peers.cluster_id(),
            recipient: self.target,
        }
    }

    async fn ask_for_vote(
        &self,
        kind: VoteKind,
        request: &VoteRequest<C<R>>,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        if self.peers.withholds_vote_requests() {
            return Err(unreachable::<R>("this member may not campaign").into());
        }
        let check_turn = || {
            let is_awaited = self.peers.pending_votes().is_awaited(self.target, VoteKind::Vote);
            match kind == VoteKind::PreVote && is_awaited {
                true => Err(unreachable::<R>("an earlier vote request is still pending")),
                false => Ok(()),
            }
        };
        check_turn()?;
        self.note_request();
        let response = self.send_vote_request(kind, request).await;
        self.note(&response);
        // After a slow fsync, openraft starts the vote request and the next pre-vote at the same time.
        check_turn()?;
        response
    }

    async fn send_vote_request(
        &self,
        kind: VoteKind,
        request: &VoteRequest<C<R>>,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        let connecting = self.client(Purpose::Control);
        let connected = <R as AsyncRuntime>::timeout(self.limits.election_timeout, connecting);
        let connected = connected.await.map_err(|_| unreachable::<R>("connecting timed out"))?;
        let term = request.vote.leader_id.term;
        let (mut client, request) = (connected?, self.vote_request(request));
        let _unanswered = self.peers.pending_votes().ask(self.target, kind);
        let call = async {
            let response = match kind {
                VoteKind::Vote => client.vote(request).await,
                VoteKind::PreVote => client.pre_vote(request).await,
            };
            let response = response.map_err(refused::<R>)?.into_inner();
            Ok(VoteResponse {
                vote: self.reported_vote(response.vote, term).map_err(malformed::<R>)?,
                vote_granted: response.granted,
                last_log_id: response.last_log_id.map(codec::log_id_from_peer),
            })
        };
        self.bounded(Purpose::Control, call).await
    }

    /// Sends a heartbeat and waits up to `interval` for the next response, which may belong to an earlier heartbeat.
    async fn beat(
        &mut self,
        request: &AppendEntriesRequest<C<R>>,
        interval: Duration,
    ) -> Result<AppendResult<C<R>>, RPCError<C<R>>> {
        self.note_request();
        let result = self.send_heartbeat(request, interval).await;
        self.note(&result);
        result
    }

    fn note_request(&self) {
        if self.outages.asks(self.target) {
            self.peers.note_outage(self.target);
        }
    }

    /// Records the outcome of a request in the metrics and the outage log.
    fn note<T>(&self, result: &Result<T, RPCError<C<R>>>) {
        match result {
            Ok(_) => {
                self.outages.answers(self.target);
                self.peers.note_established(self.target);
            }
            Err(error) => {
                // Two failures in two minutes raise etcdMembersDown, so a slow response must not count.
                if !self.heartbeats.as_ref().is_some_and(Heartbeats::may_be_answered) {
                    self.peers.meters().of(self.target).failed::<R>();
                }
                self.outages.fails(self.target, &cause(error));
            }
        }
    }

    async fn send_heartbeat(
        &mut self,
        request: &AppendEntriesRequest<C<R>>,
        interval: Duration,
    ) -> Result<AppendResult<C<R>>, RPCError<C<R>>> {
        let message = append_request::<R>(request, self.peers.cluster_id(), self.target);
        let (responses, covered) = (self.responses(request), Covered::by(&message));
        let Some(heartbeats) = &mut self.heartbeats else { return self.ask(request).await };
        heartbeats.send(message, |requests| {
            let (peers, target, node) = (self.peers.clone(), self.target, self.node.clone());
            let opening = async move {
                let client = peers.client(target, &node, Purpose::Control).await;
                let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;
                client.append(requests).await.map(Response::into_inner)
            };
            opening.try_flatten_stream().boxed()
        });
        let answer = <R as AsyncRuntime>::timeout(interval, heartbeats.answer(interval / 2)).await;
        let answer = answer.map_err(|_| unreachable::<R>("the heartbeat timed out"))?;
        let answer = answer.map_err(refused::<R>)?;
        let meter = self.peers.meters().of(self.target);
        meter.answered();
        meter.round_trips.observe(answer.round_trip.as_secs_f64());
        // openraft attributes a conflict to the latest heartbeat. A conflict with an earlier heartbeat counts if both
        // name the same entry: if a round trip is longer than the interval, every conflict answers an earlier one.
        if matches!(answer.response.result, Some(Conflict(_)))
            && let Err(flaw) = covered.check(&answer.response)
        {
            return if answer.is_to_last { Err(malformed::<R>(flaw)) } else { Ok(Ok(None)) };
        }
        responses.read(answer.response).map_err(malformed::<R>)
    }

    /// Sends an append request without entries on a reusable stream, and returns the response.
    pub(super) async fn ask(
        &self,
        request: &AppendEntriesRequest<C<R>>,
    ) -> Result<AppendResult<C<R>>, RPCError<C<R>>> {
        let message = append_request::<R>(request, self.peers.cluster_id(), self.target);
        let responses = self.responses(request);
        self.peers.forget_replaced(self.target);
        let (epoch, kept) = self.peers.stream_pool().take(self.target);
        let asking = async {
            if let Some(mut exchange) = kept
                && let Ok(answer) = exchange.ask(message.clone()).await
            {
                return Ok((exchange, answer));
            }
            // There was no pooled stream, or it failed. Resending is safe, because the request carries no entries.
            let client = self.client(self.purpose).await?;
            let opened = AppendStream::open(client, message.clone()).await;
            let mut exchange = opened.map_err(unreachable::<R>)?;
            let answer = exchange.answer().await.map_err(unreachable::<R>)?;
            Ok((exchange, answer))
        };
        let (exchange, answer) = self.bounded(self.purpose, asking).await?;
        let result =
            responses.read_to(Some(Covered::by(&message)), answer).map_err(malformed::<R>)?;
        // Reuse the stream only after a success: the peer closes it after reporting a log conflict or a higher vote.
        if result.is_ok() {
            self.peers.stream_pool().put_back(self.target, epoch, exchange);
        }
        Ok(result)
    }

    /// Runs `call` with the response timeout. On a timeout, drops the connection for `purpose`.
    async fn bounded<T>(
        &self,
        purpose: Purpose,
        call: impl Future<Output = Result<T, RPCError<C<R>>>> + Send,
    ) -> Result<T, RPCError<C<R>>> {
        match <R as AsyncRuntime>::timeout(self.limits.answer, call).await {
            Ok(result) => result,
            Err(_) => {
                self.peers.forget(self.target, purpose);
                Err(unreachable::<R>("the request timed out").into())
            }
        }
    }
}

fn append_request<R: Runtime>(
    request: &AppendEntriesRequest<C<R>>,
    cluster_id: u64,
    recipient: u64,
) -> peer::AppendRequest {
    peer::AppendRequest {
        vote: Some(codec::vote_to_peer(&request.vote)),
        prev_log_id: request.prev_log_id.map(codec::log_id_to_peer),
        entries: request.entries.iter().map(codec::entry_to_peer::<R>).collect(),
        leader_commit: request.leader_commit.map(codec::log_id_to_peer),
        cluster_id,
        recipient,
    }
}

/// Whether `request` is empty because the entries after its `prev_log_id` were purged.
///
/// openraft does not notice a purge while it waits for an unresponsive follower, and would send empty requests for
/// ever. If the stream fails instead, openraft checks the log again and sends a snapshot.
fn is_purged<R: Runtime>(log: &wal::Log<R>, request: &AppendEntriesRequest<C<R>>) -> bool {
    let next = request.prev_log_id.map_or(0, |prev| prev.index + 1);
    request.entries.is_empty() && log.purged().is_some_and(|purged| next <= purged.index)
}

/// The answers to a stream of appends, in order.
struct AppendResponses<R: Runtime> {
    answers: Streaming<peer::AppendResponse>,
    responses: Responses<R>,
    /// The unanswered requests, oldest first. openraft limits their number.
    unanswered: mpsc::Receiver<Covered>,
    /// Set if the request stream ended because the entries that the follower needs were purged; see [`is_purged`].
    purged: Arc<AtomicBool>,
    /// Ends the stream of requests when the responses are dropped; see [`revocable`](super::revocable).
    _lender: Box<dyn Send>,
}

impl<R: Runtime> AppendResponses<R> {
    async fn next(&mut self) -> Option<Result<AppendResult<C<R>>, RPCError<C<R>>>> {
        match self.answers.next().await {
            Some(Ok(response)) => {
                let covered = self.unanswered.try_recv().ok();
                Some(self.responses.read_to(covered, response).map_err(malformed::<R>))
            }
            Some(Err(status)) => Some(Err(unreachable::<R>(status).into())),
            None if self.purged.swap(false, Ordering::Relaxed) => {
                Some(Err(unreachable::<R>("the next entries were purged").into()))
            }
            None => None,
        }
    }
}

impl<R: Runtime> RaftNetworkV2<C<R>> for Link<R> {
    type SnapshotData = SnapshotData<R>;

    /// Log replication retries after a constant delay instead of a growing one. openraft does not reset the backoff
    /// when a follower catches up through a snapshot. A delay that had grown during the outage would therefore hold
    /// back the next entry, even if that entry is proposed much later.
    fn backoff(&self) -> Option<Backoff> {
        (self.purpose == Purpose::Append).then(|| Backoff::new(std::iter::repeat(APPEND_PAUSE)))
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C<R>>,
        option: RPCOption,
    ) -> Result<AppendResult<C<R>>, RPCError<C<R>>> {
        let once = Box::pin(futures_util::stream::once(async move { request }));
        let mut answers = self.stream_append(once, option).await?;
        match answers.next().await {
            Some(result) => result,
            None => Err(malformed::<R>("an append stream ended without an answer")),
        }
    }

    /// Log entries are pipelined, and their responses arrive in order. Heartbeats are sent one by one.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<AppendResult<C<R>>, RPCError<C<R>>>>, RPCError<C<R>>>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<C<R>>> + Send + Unpin + 'static,
    {
        let mut input = DuringTerm { term: self.term.clone(), requests: input };
        Box::pin(async move {
            // Wait for the first request before connecting. openraft implements its retry backoff by delaying that
            // request, so connecting first would redial an unreachable member without any delay.
            let Some(first) = input.next().await else {
                return Ok(futures_util::stream::empty().boxed());
            };
            let responses = self.responses(&first);
            let input = futures_util::stream::iter([first]).chain(input);
            if self.purpose == Purpose::Control {
                let interval = option.hard_ttl();
                let asking = unfold((self, Box::pin(input)), move |(link, mut input)| async move {
                    let request = input.next().await?;
                    Some((link.beat(&request, interval).await, (link, input)))
                });
                return Ok(asking.boxed());
            }
            let (input, lender) = lend(input);
            let (cluster_id, recipient) = (self.peers.cluster_id(), self.target);
            let purged = Arc::new(AtomicBool::new(false));
            let (flag, log, purpose) = (purged.clone(), self.log.clone(), self.purpose);
            let available = input.take_while(move |request| {
                let is_purged = purpose == Purpose::Append && is_purged(&log, request);
                flag.store(is_purged, Ordering::Relaxed);
                std::future::ready(!is_purged)
            });
            let (sent, unanswered) = mpsc::channel();
            let requests = available.map(move |request| {
                let message = append_request::<R>(&request, cluster_id, recipient);
                // Sending fails only if the responses were dropped.
                let _ = sent.send(Covered::by(&message));
                message
            });
            let opening = async {
                let mut client = self.client(self.purpose).await?;
                client.append(requests).await.map_err(|status| unreachable::<R>(status).into())
            };
            let answers = self.bounded(self.purpose, opening).await?.into_inner();
            let answers = AppendResponses {
                answers,
                responses,
                unanswered,
                purged,
                _lender: Box::new(lender),
            };
            Ok(unfold(answers, |mut answers| async {
                answers.next().await.map(|answer| (answer, answers))
            })
            .boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C<R>>,
        _option: RPCOption,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        self.ask_for_vote(VoteKind::Vote, &request).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<C<R>>,
        _option: RPCOption,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        self.ask_for_vote(VoteKind::PreVote, &request).await
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot<R>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C<R>>, StreamingError<C<R>>> {
        let sending = self.send_snapshot(vote, snapshot);
        let sending = self.peers.meters().sent_snapshots.measure::<R, _, _>(self.target, sending);
        match R::select2(Box::pin(cancel), Box::pin(sending)).await {
            Select2::First(closed) => Err(closed.into()),
            Select2::Second(sent) => sent.map_err(|error: Unreachable<C<R>>| error.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C<R>>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<C<R>>, RPCError<C<R>>> {
        let message = peer::TransferLeaderRequest {
            vote: Some(codec::vote_to_peer(request.from_leader())),
            to: *request.to_node_id(),
            last_log_id: request.last_log_id().copied().map(codec::log_id_to_peer),
            cluster_id: self.peers.cluster_id(),
            recipient: self.target,
        };
        let call = async {
            let mut client = self.client(Purpose::Control).await?;
            client.transfer_leader(message).await.map_err(unreachable::<R>)?;
            Ok(Ok(()))
        };
        self.bounded(Purpose::Control, call).await
    }
}
