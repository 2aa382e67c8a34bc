//! Forwards requests to the leader.
//!
//! In this module, [`LeaderError::NotLeader`] means that the request was certainly not executed.
//! [`LeaderError::LeadershipLost`] means that it may have been executed.

use std::time::Duration;

use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::{
    self, forward_reply, lease_renew_reply, lease_time_to_live_reply, read_index_reply,
};
use detcd_convert as convert;
use detcd_lease::TimeToLive;
use detcd_machine::Command;
use detcd_membership::reconfigure::{Change, ChangeError, change_to_peer, refusal_from_peer};
use detcd_raft::leader_ops::LeaderError;
use detcd_raft::peers::Purpose;
use detcd_raft::{Proposal, Reply, codec, leader_of};
use detcd_runtime::Runtime;
use detcd_transport::Channel;
use openraft_rt::{Select2, WatchReceiver};
use tonic::{Response, Status};

use super::Replica;
use super::forward_stream::suits_stream;

/// A read index from the leader of `term`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReadIndex {
    pub(super) index: u64,
    pub(super) term: u64,
}

impl<R: Runtime> Replica<R> {
    pub(super) async fn leader_client(
        &self,
        leader: u64,
        purpose: Purpose,
    ) -> Result<PeerClient<Channel>, LeaderError> {
        let node = self.node(leader).ok_or(LeaderError::NotLeader)?;
        let client = self.inner.peers.client(leader, &node, purpose).await;
        client.map_err(|_unreachable| LeaderError::NotLeader)
    }

    pub(super) async fn forward(
        &self,
        leader: u64,
        command: &Command,
        proposal: &Proposal,
    ) -> Result<Reply, LeaderError> {
        let request = peer::ForwardRequest {
            id: 0,
            command: proposal.bytes().clone(),
            cluster_id: self.inner.cluster_id,
            recipient: leader,
            sender: self.inner.member_id,
        };
        let stream =
            suits_stream(command, request.command.len()).then_some(&self.inner.forward_stream);
        let reply = match stream.and_then(|stream| stream.try_send(&request)) {
            Some(sent) => sent.reply().await.ok_or(LeaderError::LeadershipLost)?,
            None => Box::pin(self.forward_alone(request)).await?,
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
    ) -> Result<peer::ForwardReply, LeaderError> {
        let mut client = self.leader_client(request.recipient, Purpose::Forward).await?;
        received(client.forward(request).await)
    }

    /// Forwards a membership change and returns the log index at which the change is complete.
    pub(super) async fn forward_change(
        &self,
        leader: u64,
        change: &Change,
    ) -> Result<u64, ChangeError> {
        let mut client = self.leader_client(leader, Purpose::Forward).await?;
        let request = peer::ReconfigureRequest {
            cluster_id: self.inner.cluster_id,
            recipient: leader,
            sender: self.inner.member_id,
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
    pub(super) async fn remote_read_index(&self, leader: u64) -> Result<ReadIndex, LeaderError> {
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let vote = self.inner.raft.with_raft_state(|state| *state.vote_ref()).await;
            let vote = vote.map_err(|_fatal| LeaderError::Stopped)?;
            let request = peer::ReadIndexRequest {
                cluster_id: self.inner.cluster_id,
                recipient: leader,
                sender: self.inner.member_id,
                vote: Some(codec::vote_to_peer(&vote)),
            };
            let reply = received(client.read_index(request).await)?;
            match reply.result.ok_or(LeaderError::LeadershipLost)? {
                read_index_reply::Result::Index(index) => Ok(ReadIndex { index, term: reply.term }),
                read_index_reply::Result::Error(error) => Err(codec::error_from_peer(error)),
            }
        };
        self.while_led_by(leader, asking).await
    }

    /// Forwards the renewal of a lease and returns its TTL in seconds. `None` means that the lease does not exist.
    pub(super) async fn remote_renew(
        &self,
        leader: u64,
        id: i64,
    ) -> Result<Option<i64>, LeaderError> {
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let cluster_id = self.inner.cluster_id;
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
    pub(super) async fn remote_time_to_live(
        &self,
        leader: u64,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, LeaderError> {
        use lease_time_to_live_reply::Result as Answer;
        let asking = async {
            let mut client = self.leader_client(leader, Purpose::Control).await?;
            let cluster_id = self.inner.cluster_id;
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
        let gone = R::select2(self.leads_no_more(leader), self.silence());
        match R::select2(gone, asking).await {
            Select2::First(_) => Err(LeaderError::LeadershipLost),
            Select2::Second(answer) => answer,
        }
    }

    /// Waits until this member no longer follows `leader`.
    pub(super) async fn leads_no_more(&self, leader: u64) {
        let mut metrics = self.inner.raft.server_metrics();
        while leader_of(&metrics.borrow_and_update()) == Some(leader) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns once this member has gone an election timeout without hearing from a leader.
    async fn silence(&self) {
        let patience: Duration = self.config().election_timeout();
        loop {
            let silence = self.inner.leader_contact.silence();
            if silence >= patience {
                return;
            }
            R::sleep(patience - silence).await;
        }
    }
}

/// Unwraps the leader's reply. A transport error becomes [`LeaderError::LeadershipLost`], because the request may have
/// been executed.
fn received<T>(reply: Result<Response<T>, Status>) -> Result<T, LeaderError> {
    reply.map(Response::into_inner).map_err(|_status| LeaderError::LeadershipLost)
}
