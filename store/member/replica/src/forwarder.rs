//! Forwards requests to the leader.
//!
//! In this module, [`LeaderError::NotLeader`] means that the request was certainly not executed.
//! [`LeaderError::LeadershipLost`] means that it may have been executed.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::{
    self, forward_reply, lease_renew_reply, lease_time_to_live_reply, read_index_reply,
};
use detcd_convert as convert;
use detcd_lease::TimeToLive;
use detcd_membership::reconfigure::{Change, ChangeError, change_to_peer, refusal_from_peer};
use detcd_raft::leader_ops::LeaderError;
use detcd_raft::peers::{Peers, Purpose};
use detcd_raft::{Proposal, Reply, codec};
use detcd_runtime::Runtime;
use detcd_transport::Channel;
use openraft_rt::Select2;
use tonic::{Response, Status};

use crate::forward_stream::{COMMAND_BYTES_MAX, ForwardStream};
use crate::leader_tracker::LeaderTracker;
use crate::read_proof::ReadProof;

/// The pause before a stream to the same leader is opened again.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);

/// A read index from the leader of `term`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadIndex {
    pub(crate) index: u64,
    /// 0 from the first release.
    pub(crate) term: u64,
    pub(crate) proof: Option<ReadProof>,
}

pub(crate) struct Forwarder<R: Runtime> {
    leadership: Arc<LeaderTracker<R>>,
    peers: Peers<R>,
    stream: ForwardStream,
}

impl<R: Runtime> Forwarder<R> {
    pub(crate) fn new(leadership: Arc<LeaderTracker<R>>, peers: Peers<R>) -> Self {
        Self { leadership, peers, stream: ForwardStream::default() }
    }

    /// Opens a stream to the current leader whenever commands need one. Runs until the member stops.
    pub(crate) async fn keep_stream(&self) {
        loop {
            self.stream.wanted().await;
            let Some(leader) = self.leadership.remote_leader() else { continue };
            let forwarding = async {
                if let Ok(client) = self.leader_client(leader, Purpose::Forward).await {
                    self.stream.run::<R>(leader, client).await;
                }
                R::sleep(REOPEN_PAUSE).await;
            };
            R::select2(self.leadership.until_replaced(leader), forwarding).await;
            self.stream.close();
        }
    }

    async fn leader_client(
        &self,
        leader: u64,
        purpose: Purpose,
    ) -> Result<PeerClient<Channel>, LeaderError> {
        assert_ne!(leader, self.leadership.member_id, "a member never forwards to itself");
        let node = self.leadership.node(leader).ok_or(LeaderError::NotLeader)?;
        let client = self.peers.client(leader, &node, purpose).await;
        client.map_err(|_unreachable| LeaderError::NotLeader)
    }

    pub(crate) async fn forward(
        &self,
        leader: u64,
        proposal: &Proposal,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<Reply, LeaderError> {
        let request = peer::ForwardRequest {
            id: 0,
            command: proposal.bytes().clone(),
            cluster_id: self.peers.cluster_id(),
            recipient: leader,
            sender: self.leadership.member_id,
        };
        let stream = (request.command.len() <= COMMAND_BYTES_MAX).then_some(&self.stream);
        let reply = match stream.and_then(|stream| stream.try_send(&request)) {
            Some(sent) => sent.reply().await.ok_or(LeaderError::LeadershipLost)?,
            None => Box::pin(self.forward_alone(request, is_abandoned)).await?,
        };
        match reply.result {
            Some(forward_reply::Result::Outcome(outcome)) => {
                let answer = convert::outcome_from_peer(outcome);
                let answer = answer.map_err(|_malformed| LeaderError::LeadershipLost)?;
                Ok(Reply { index: reply.index, answer: Some(answer) })
            }
            Some(forward_reply::Result::Error(error)) => Err(codec::error_from_peer(error)),
            None => Err(LeaderError::LeadershipLost),
        }
    }

    async fn forward_alone(
        &self,
        request: peer::ForwardRequest,
        is_abandoned: Option<&AtomicBool>,
    ) -> Result<peer::ForwardReply, LeaderError> {
        let connecting = self.leader_client(request.recipient, Purpose::Forward);
        let mut client =
            match R::select2(connecting, self.leadership.until_replaced(request.recipient)).await {
                Select2::First(client) if is_abandoned.is_none_or(|it| !it.load(Relaxed)) => {
                    client?
                }
                _ => return Err(LeaderError::NotLeader),
            };
        received(client.forward(request).await)
    }

    /// Forwards a membership change and returns the log index at which the change is complete.
    pub(crate) async fn forward_change(
        &self,
        leader: u64,
        change: &Change,
    ) -> Result<u64, ChangeError> {
        let mut client = self.leader_client(leader, Purpose::Forward).await?;
        let request = peer::ReconfigureRequest {
            cluster_id: self.peers.cluster_id(),
            recipient: leader,
            sender: self.leadership.member_id,
            change: Some(change_to_peer(change)),
        };
        let reply = received(client.reconfigure(request).await)?;
        match refusal_from_peer(reply.refusal()) {
            Some(refusal) => Err(refusal.into()),
            None if reply.error == 0 && reply.index > 0 => Ok(reply.index),
            None => Err(codec::error_from_peer(reply.error).into()),
        }
    }

    /// Requests a read index for readers that were waiting before this call. The request contains this member's vote,
    /// which helps the leader to confirm its leadership.
    pub(crate) async fn read_index(&self, leader: u64) -> Result<ReadIndex, LeaderError> {
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let vote = self.leadership.raft.with_raft_state(|state| *state.vote_ref()).await;
            let vote = vote.map_err(|_fatal| LeaderError::Stopped)?;
            let request = peer::ReadIndexRequest {
                cluster_id: self.peers.cluster_id(),
                recipient: leader,
                sender: self.leadership.member_id,
                vote: Some(codec::vote_to_peer(&vote)),
            };
            let reply = client.read_index(request).await;
            let proof = reply.as_ref().ok().and_then(|it| ReadProof::read(it.metadata()));
            let reply = received(reply)?;
            match reply.result.ok_or(LeaderError::LeadershipLost)? {
                read_index_reply::Result::Index(index) => {
                    Ok(ReadIndex { index, term: reply.term, proof })
                }
                read_index_reply::Result::Error(error) => Err(codec::error_from_peer(error)),
            }
        };
        self.while_led_by(leader, asking).await
    }

    /// Forwards the renewal of a lease and returns its TTL in seconds. `None` means that the lease does not exist.
    pub(crate) async fn renew(&self, leader: u64, id: i64) -> Result<Option<i64>, LeaderError> {
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let cluster_id = self.peers.cluster_id();
            let request = peer::LeaseRenewRequest { id, cluster_id, recipient: leader };
            let reply = received(client.lease_renew(request).await)?;
            match reply.result.ok_or(LeaderError::LeadershipLost)? {
                lease_renew_reply::Result::Ttl(ttl) => Ok((ttl > 0).then_some(ttl)),
                lease_renew_reply::Result::Error(error) => Err(codec::error_from_peer(error)),
            }
        };
        self.while_led_by(leader, asking).await
    }

    /// Requests the remaining time of a lease. `None` means that the lease does not exist.
    pub(crate) async fn time_to_live(
        &self,
        leader: u64,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, LeaderError> {
        use lease_time_to_live_reply::Result as Answer;
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let cluster_id = self.peers.cluster_id();
            let request = peer::LeaseTimeToLiveRequest { id, keys, cluster_id, recipient: leader };
            let reply = received(client.lease_time_to_live(request).await)?;
            match reply.result.ok_or(LeaderError::LeadershipLost)? {
                Answer::Lease(lease) => Ok(Some(TimeToLive {
                    ttl: lease.ttl,
                    granted_ttl: lease.granted_ttl,
                    keys: lease.keys,
                })),
                Answer::NotFound(_) => Ok(None),
                Answer::Error(error) => Err(codec::error_from_peer(error)),
            }
        };
        self.while_led_by(leader, asking).await
    }

    /// Awaits `asking`, but gives up if `leader` is replaced or falls silent. There is no fixed timeout: a healthy
    /// leader may be slow because of its disk, but an isolated one must not delay a request that its successor could
    /// answer.
    async fn while_led_by<T>(
        &self,
        leader: u64,
        asking: impl Future<Output = Result<T, LeaderError>> + Send,
    ) -> Result<T, LeaderError> {
        let gone =
            R::select2(self.leadership.until_replaced(leader), self.leadership.until_silent());
        match R::select2(gone, asking).await {
            Select2::First(_) => Err(LeaderError::LeadershipLost),
            Select2::Second(answer) => answer,
        }
    }
}

/// Unwraps the leader's reply. A transport error becomes [`LeaderError::LeadershipLost`], because the request may have
/// been executed.
fn received<T>(reply: Result<Response<T>, Status>) -> Result<T, LeaderError> {
    reply.map(Response::into_inner).map_err(|_status| LeaderError::LeadershipLost)
}
