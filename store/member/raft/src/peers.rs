//! Connections to other members.
//!
//! There is one connection each for log entries, for short messages (heartbeats, votes, reads), for forwarded commands
//! and for snapshots, so large messages never delay a heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use detcd_api::peer::peer_client::PeerClient;
use detcd_config::Url;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_state::State;
use detcd_telemetry::throttle::KeyedThrottle;
use detcd_tls::Dialer;
use detcd_transport::{self as transport, Channel, KeepAlive};
use openraft_rt::AsyncRuntime;
use tonic::{Code, Status};

use super::generations::{CallGenerations, LoggedGenerations};
use super::log_store::LogStore;
use super::metered::Metered;
use super::peer_meter::PeerMeters;
use super::pending_votes::PendingVotes;
use super::plausibility::Flaw;
use super::slot::Slot;
use super::stream_pool::{AppendStream, Pool};
use super::{MemberNode, caller};
use crate::observer::Observer;

/// Maximum size of a message between members: a batch of entries, each at most as large as a request.
pub const PEER_MESSAGE_BYTES_MAX: usize = 512 << 20;

/// The text with which members refuse the calls of a removed member.
pub const REMOVED: &str = "the member has been permanently removed from the cluster";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    Append,
    Control,
    Forward,
    Snapshot,
}

/// The connections of one member to all others. Clones share them.
pub struct Peers<R: Runtime> {
    inner: Arc<Inner>,
    local: Option<Arc<Local<R>>>,
    logged: LoggedGenerations,
}

/// The member that owns the connections.
struct Local<R: Runtime> {
    id: u64,
    /// The generation of the data directory when this process opened it.
    generation: u64,
    state: Arc<State<R>>,
    observer: Arc<dyn Observer>,
    violations: KeyedThrottle<R, Flaw>,
}

struct Inner {
    dialer: Dialer,
    cluster_id: u64,
    timeout: Duration,
    keep_alive: KeepAlive,
    slots: Mutex<BTreeMap<(u64, Purpose), Arc<Slot>>>,
    /// Idle streams for append requests without entries.
    stream_pool: Pool<AppendStream>,
    /// The generations for which those streams were opened, unless they are 0.
    pooled: Mutex<BTreeMap<u64, u64>>,
    /// The addresses of the members in the newest membership.
    addresses: Mutex<BTreeMap<u64, MemberNode>>,
    /// The members whose connection has been logged, and that have had no outage since.
    established: Mutex<BTreeSet<u64>>,
    meters: PeerMeters,
    pending_votes: PendingVotes,
    removed: Stop,
    withholds_snapshots: AtomicBool,
    withholds_vote_requests: AtomicBool,
}

impl<R: Runtime> Clone for Peers<R> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone(), local: self.local.clone(), logged: self.logged.clone() }
    }
}

impl<R: Runtime> Peers<R> {
    /// Keep-alive pings detect a dead connection within two election timeouts, or up to five under load. They
    /// tolerate a round trip of one election timeout.
    pub fn new(dialer: Dialer, cluster_id: u64, election_timeout: Duration) -> Self {
        let keep_alive = KeepAlive {
            interval: election_timeout / 2,
            timeout: election_timeout * 3 / 2,
            while_idle: true,
        };
        Self {
            inner: Arc::new(Inner {
                dialer,
                cluster_id,
                timeout: 2 * election_timeout,
                keep_alive,
                slots: Mutex::default(),
                stream_pool: Pool::default(),
                pooled: Mutex::default(),
                addresses: Mutex::default(),
                established: Mutex::default(),
                meters: PeerMeters::default(),
                pending_votes: PendingVotes::default(),
                removed: Stop::default(),
                withholds_snapshots: AtomicBool::default(),
                withholds_vote_requests: AtomicBool::default(),
            }),
            local: None,
            logged: LoggedGenerations::default(),
        }
    }

    /// Makes all calls identify the member `id` and the lineage in `state`.
    pub fn of_member(self, id: u64, state: Arc<State<R>>, observer: Arc<dyn Observer>) -> Self {
        let generation = state.generation(id);
        let local = Local { id, generation, state, observer, violations: KeyedThrottle::default() };
        Self { local: Some(Arc::new(local)), ..self }
    }

    /// Lets the generations in the log count before they are applied. Must be called before Raft uses the log.
    pub async fn with_generations_of(self, log_store: &LogStore<R>) -> io::Result<Self> {
        let applied = self.local.as_ref().map_or(0, |local| local.state.applied_index());
        Ok(Self { logged: log_store.generations_after(applied).await?, ..self })
    }

    /// The generation of this member's data directory.
    pub fn own_generation(&self) -> u64 {
        self.local.as_ref().map_or(0, |local| local.generation)
    }

    /// The newest generation of the member `id` that this member knows, committed or not.
    pub fn generation(&self, id: u64) -> u64 {
        // An entry is applied before it is purged, so the log is read first.
        let logged = self.logged.of(id);
        logged.max(self.local.as_ref().map_or(0, |local| local.state.generation(id)))
    }

    /// The signal that this member was removed from its cluster.
    pub fn removed(&self) -> &Stop {
        &self.inner.removed
    }

    /// Raises [`Self::removed`] if another member has refused a call for that reason.
    pub fn note_refusal(&self, status: &Status) {
        if status.code() == Code::PermissionDenied && status.message() == REMOVED {
            self.inner.removed.stop();
        }
    }

    /// Keeps data that may be wrong from spreading.
    pub fn withhold_snapshots(&self, withholds: bool) {
        self.inner.withholds_snapshots.store(withholds, Ordering::Relaxed);
    }

    pub(super) fn withholds_snapshots(&self) -> bool {
        self.inner.withholds_snapshots.load(Ordering::Relaxed)
    }

    /// Keeps the member from getting the votes of others, whatever has started the election.
    pub fn withhold_vote_requests(&self, withholds: bool) {
        self.inner.withholds_vote_requests.store(withholds, Ordering::Relaxed);
    }

    pub(super) fn withholds_vote_requests(&self) -> bool {
        self.inner.withholds_vote_requests.load(Ordering::Relaxed)
    }

    pub(super) fn pending_votes(&self) -> &PendingVotes {
        &self.inner.pending_votes
    }

    /// Whether this member's campaign goes before a pre-vote of `rival`, and still awaits an answer from that member.
    pub fn campaigns_before(&self, rival: u64) -> bool {
        self.inner.pending_votes.has_priority(self.member_id(), rival)
    }

    pub(super) fn member_id(&self) -> u64 {
        self.local.as_ref().map_or(0, |local| local.id)
    }

    /// The header that identifies this member; see [`caller`].
    pub fn header(&self) -> Option<(http::HeaderName, http::HeaderValue)> {
        let local = self.local.as_ref()?;
        Some(caller::header(local.id, &local.state.cluster_history().lineage))
    }

    /// Reports that the member `id` has broken one of Raft's rules.
    pub fn report_violation(&self, id: u64, flaw: Flaw) {
        let Some(local) = &self.local else { return };
        if local.violations.is_due(flaw) {
            let remote = format!("{id:x}");
            tracing::error!(
                "remote-peer-id" = remote,
                reason = flaw,
                "a member broke Raft's rules"
            );
        }
        local.observer.peer_violated_raft(id, flaw);
    }

    /// Records that this member and the member `id` have accepted a Raft message between them. Start scripts wait for
    /// this line to learn that the member still belongs to its cluster.
    pub fn note_established(&self, id: u64) {
        if self.inner.established.lock().expect("no panic happens under the lock").insert(id) {
            tracing::info!(
                "local-member-id" = format!("{:x}", self.member_id()),
                "remote-peer-id" = format!("{id:x}"),
                "established TCP streaming connection with remote peer"
            );
        }
    }

    pub(super) fn note_outage(&self, id: u64) {
        self.inner.established.lock().expect("no panic happens under the lock").remove(&id);
    }

    /// The cluster id. Every request contains it, so that members of another cluster refuse the request.
    pub fn cluster_id(&self) -> u64 {
        self.inner.cluster_id
    }

    pub fn meters(&self) -> &PeerMeters {
        &self.inner.meters
    }

    pub fn is_connected(&self, id: u64) -> bool {
        let slots = self.inner.slots.lock().expect("no panic happens under the lock");
        let mut of_member = slots.iter().filter(|((member, _), _)| *member == id);
        of_member.any(|(_, slot)| slot.is_connected())
    }

    /// Updates the addresses, and gives up the connections to members that were removed or have new URLs. Open
    /// streams keep their connections.
    pub fn set_members(&self, members: BTreeMap<u64, MemberNode>) {
        let mut addresses = self.inner.addresses.lock().expect("no panic happens under the lock");
        let mut slots = self.inner.slots.lock().expect("no panic happens under the lock");
        let stays = |id: u64| {
            let urls = |nodes: &BTreeMap<u64, MemberNode>| {
                nodes.get(&id).map(|node| node.peer_urls.clone())
            };
            urls(&members).is_some() && urls(&members) == urls(&addresses)
        };
        slots.retain(|(id, _), _| stays(*id));
        self.inner.stream_pool.give_up(|id| !stays(id));
        *addresses = members;
    }

    fn current(&self, id: u64, node: &MemberNode) -> MemberNode {
        let addresses = self.inner.addresses.lock().expect("no panic happens under the lock");
        addresses.get(&id).unwrap_or(node).clone()
    }

    /// Returns a client for member `id` and connects if necessary.
    ///
    /// The connection attempt continues even if the caller is cancelled. On a slow link, the handshake may take longer
    /// than a heartbeat's timeout. If each timeout aborted the attempt, no heartbeat would ever get a connection.
    pub async fn client(
        &self,
        id: u64,
        node: &MemberNode,
        purpose: Purpose,
    ) -> io::Result<PeerClient<Channel>> {
        Ok(self.client_on(id, self.channel(id, node, purpose).await?))
    }

    /// The connection that [`Self::client`] uses.
    pub async fn channel(
        &self,
        id: u64,
        node: &MemberNode,
        purpose: Purpose,
    ) -> io::Result<Channel> {
        let slot = {
            let mut slots = self.inner.slots.lock().expect("no panic happens under the lock");
            slots.entry((id, purpose)).or_default().clone()
        };
        let attempt = match slot.channel().await {
            Ok(channel) => return Ok(channel),
            Err(attempt) => attempt,
        };
        // The attempt goes on if its caller gives up, because other callers wait for it.
        let (peers, node) = (self.clone(), self.current(id, node));
        let connecting = async move {
            let channel = peers.connect(id, &node, None).await?;
            attempt.succeed(channel.clone());
            Ok(channel)
        };
        R::spawn(connecting).await.map_err(|error| io::Error::other(error.to_string()))?
    }

    /// Returns a client on a connection of its own. Each address must accept the connection within `accept_timeout`.
    pub async fn new_client(
        &self,
        id: u64,
        node: &MemberNode,
        accept_timeout: Duration,
    ) -> io::Result<PeerClient<Channel>> {
        Ok(self.client_on(id, self.new_channel(id, node, accept_timeout).await?))
    }

    /// The connection that [`Self::new_client`] uses.
    pub async fn new_channel(
        &self,
        id: u64,
        node: &MemberNode,
        accept_timeout: Duration,
    ) -> io::Result<Channel> {
        self.connect(id, node, Some(accept_timeout)).await
    }

    fn client_on(&self, id: u64, channel: Channel) -> PeerClient<Channel> {
        let generations =
            CallGenerations { sender: self.own_generation(), recipient: self.generation(id) };
        let headers = self.header().map(|caller| [caller, generations.header()]);
        let channel = channel.with_headers(headers.into_iter().flatten());
        PeerClient::with_origin(channel, http::Uri::from_static("http://peer"))
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX)
    }

    /// Closes an unresponsive connection, so that the next caller opens a new one.
    pub fn forget(&self, id: u64, purpose: Purpose) {
        let mut slots = self.inner.slots.lock().expect("no panic happens under the lock");
        slots.remove(&(id, purpose));
        if purpose == Purpose::Control {
            self.inner.stream_pool.give_up(|member| member == id);
        }
    }

    /// Gives up the idle streams to the member `id` if they were opened for an earlier generation.
    pub(super) fn forget_replaced(&self, id: u64) {
        let generation = self.generation(id);
        let mut pooled = self.inner.pooled.lock().expect("no panic happens under the lock");
        if generation > 0 && pooled.insert(id, generation) != Some(generation) {
            self.inner.stream_pool.give_up(|member| member == id);
        }
    }

    pub(super) fn stream_pool(&self) -> &Pool<AppendStream> {
        &self.inner.stream_pool
    }

    async fn connect(
        &self,
        id: u64,
        node: &MemberNode,
        accept_timeout: Option<Duration>,
    ) -> io::Result<Channel> {
        let meter = self.inner.meters.of(id);
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the member has no peer URL");
        for (tried, url) in node.peer_urls.iter().enumerate() {
            let url = Url::parse(url).map_err(io::Error::other)?;
            let connecting = async {
                let stream = self.inner.dialer.connect_within::<R>(&url, accept_timeout).await?;
                let stream = Box::new(Metered { connection: stream, meter: meter.clone() });
                let (address, keep_alive) = (url.address(), self.inner.keep_alive);
                let opened = transport::connect_over::<R>(stream, &address, keep_alive).await;
                opened.map_err(io::Error::other)
            };
            match <R as AsyncRuntime>::timeout(self.inner.timeout, connecting).await {
                Ok(Ok(channel)) => return Ok(channel),
                // Callers take a refusal as a sign that the member is down, so it is reported only if all URLs refuse.
                Ok(Err(error)) if tried > 0 && error.kind() == io::ErrorKind::ConnectionRefused => {
                }
                Ok(Err(error)) => last = error,
                Err(_) => last = io::ErrorKind::TimedOut.into(),
            }
        }
        Err(last)
    }
}
