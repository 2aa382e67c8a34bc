//! Lists and changes the members of the cluster, and publishes this member's name and client URLs.

use detcd_api::peer;
use detcd_config::version;
use detcd_machine::{Command, MemberAttributes, Requester};
use detcd_membership::reconfigure::{Change, ChangeError, Refusal};
use detcd_raft::is_voter;
use detcd_runtime::Runtime;
use futures_util::FutureExt;
use openraft_rt::WatchReceiver;

use crate::leader_tracker::{Idempotent, Leader};
use crate::{Replica, Unavailable};

/// A member as clients see it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    pub id: u64,
    /// The member's name; empty until the member has started.
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub is_learner: bool,
}

/// Why a change failed or has an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The change could not be completed, for example because there is no leader or the request timed out.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// The members of the cluster.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn cluster(&self) -> Cluster<'_, R> {
        Cluster { replica: self }
    }
}

impl<R: Runtime> Cluster<'_, R> {
    /// The members in this member's applied state, sorted by id.
    pub fn members(self) -> Vec<Member> {
        self.replica.inner.state.with_last_applied(|machine, last_applied| {
            let stored = self.replica.inner.membership.decoded(&last_applied.membership);
            let member = |(id, node): (&u64, &detcd_raft::MemberNode)| {
                let attributes = machine.members().get(id).cloned().unwrap_or_default();
                Member {
                    id: *id,
                    name: attributes.name,
                    peer_urls: node.peer_urls.clone(),
                    client_urls: attributes.client_urls,
                    is_learner: !node.awaits_vote && !is_voter(&stored, *id),
                }
            };
            stored.nodes().map(member).collect()
        })
    }

    pub fn is_learner(self) -> bool {
        let id = self.replica.member_id();
        let stored = self.replica.inner.state.with_last_applied(|_, last_applied| {
            self.replica.inner.membership.decoded(&last_applied.membership)
        });
        let node = stored.membership().get_node(&id);
        node.is_some_and(|node| !node.awaits_vote) && !is_voter(&stored, id)
    }

    /// Whether a quorum of the voters has published their names, according to this member's applied state.
    ///
    /// No client request may be acknowledged until this is true. A published name is the evidence that a member of the
    /// initial cluster has run before. Without it, a member that lost its disk would look new and could rejoin with an
    /// empty log, which could lose acknowledged writes.
    pub fn is_founded(self) -> bool {
        self.replica.inner.state.with_last_applied(|machine, last_applied| {
            let stored = self.replica.inner.membership.decoded(&last_applied.membership);
            let is_named =
                |id: &&u64| machine.members().get(*id).is_some_and(|told| !told.name.is_empty());
            let sets = stored.membership().get_joint_config();
            !sets.is_empty()
                && sets.iter().all(|set| set.iter().filter(is_named).count() * 2 > set.len())
        })
    }

    /// Changes the membership through the leader and returns the members after the change.
    ///
    /// After any error except a refusal, the outcome is unknown.
    pub async fn reconfigure(self, change: Change) -> Result<Vec<Member>, MembershipError> {
        let is_promotion = matches!(change, Change::Promote(_));
        let changed = self.reconfigure_in_time(&change).await;
        let meter = self.replica.meter();
        match &changed {
            Ok(_) if is_promotion => meter.promotions.inc(),
            Err(error) if is_promotion => {
                meter.failed_promotions.with_label_values(&[error.to_string()]).inc();
            }
            _ => {}
        }
        changed
    }

    async fn reconfigure_in_time(self, change: &Change) -> Result<Vec<Member>, MembershipError> {
        let limit = self.replica.config().request_timeout();
        let index = R::timeout(limit, self.reconfigure_until_done(change)).await;
        let index = index
            .unwrap_or_else(|_elapsed| Err(self.replica.inner.leadership.timeout_error().into()))?;
        self.replica
            .inner
            .leadership
            .bounded(self.replica.inner.state.applied(index).map(Ok))
            .await?;
        Ok(self.members())
    }

    async fn reconfigure_until_done(self, change: &Change) -> Result<u64, MembershipError> {
        let is_new = !self.shows(change);
        let changing =
            self.replica.inner.leadership.ask_leader(Idempotent::No, |leader| async move {
                let changed = match leader {
                    Leader::This => self.replica.inner.reconfigurer.change(change.clone()).await,
                    Leader::Other(leader) => {
                        self.replica.inner.forwarder.forward_change(leader, change).await
                    }
                };
                match changed {
                    Ok(index) => Ok(Ok(index)),
                    Err(ChangeError::Refused(refusal)) => Ok(Err(refusal)),
                    Err(ChangeError::Local(error)) => Err(error),
                }
            });
        match changing.await {
            Err(Unavailable::LeaderChanged) if is_new => Ok(self.under_next_leader(change).await?),
            changed => Ok(changed??),
        }
    }

    /// Returns the applied index if the next leader completes the change.
    async fn under_next_leader(self, change: &Change) -> Result<u64, Unavailable> {
        self.replica.read_barrier().await.map_err(|_| Unavailable::LeaderChanged)?;
        // Leaving joint consensus takes another entry.
        let completed = R::timeout(self.replica.config().election_timeout(), async {
            while !self.shows(change) {
                R::sleep(self.replica.heartbeat()).await;
            }
        });
        completed.await.map_err(|_| Unavailable::LeaderChanged)?;
        Ok(self.replica.inner.state.applied_index())
    }

    fn shows(self, change: &Change) -> bool {
        let member = |id: &u64| self.members().into_iter().find(|it| it.id == *id);
        match change {
            Change::Add { id, is_learner, .. } => {
                member(id).is_some_and(|it| it.is_learner == *is_learner)
            }
            Change::Remove(id) => member(id).is_none(),
            Change::Update { id, peer_urls } => {
                member(id).is_some_and(|it| it.peer_urls == *peer_urls)
            }
            Change::Promote(id) => member(id).is_some_and(|it| !it.is_learner),
        }
    }

    /// Describes the cluster to a peer or to a joining member.
    pub async fn describe(self, request: peer::DescribeRequest) -> peer::DescribeReply {
        let patience = self.replica.config().election_timeout();
        let confirmed = request.linearizable
            && self.replica.leadership().leader() == Some(self.replica.member_id())
            && R::timeout(patience, self.replica.read_barrier())
                .await
                .is_ok_and(|read| read.is_ok());
        let has_known_leader = self.replica.inner.lessor.local().has_known_leader();
        let (established, term, replication) = {
            let metrics = self.replica.inner.leadership.raft.metrics();
            let metrics = metrics.borrow_watched();
            // The cluster is established if this member has known an elected leader, or has entries beyond the initial
            // membership. A slow member may have no entries yet, and may have voted again since.
            let established = has_known_leader
                || metrics.vote.committed
                || metrics.last_log_index.is_some_and(|last| last > 0);
            let replication = metrics.replication.clone().unwrap_or_default();
            (established, metrics.vote.leader_id.term, replication)
        };
        let (stored, sender_removed) =
            self.replica.inner.state.with_last_applied(|machine, last_applied| {
                let removed = machine.removed_members().contains(&request.sender);
                (self.replica.inner.membership.decoded(&last_applied.membership), removed)
            });
        let describe = |member: Member| peer::MemberDescription {
            votes: is_voter(&stored, member.id)
                && stored.membership().get_node(&member.id).is_some_and(|node| node.awaits_vote),
            has_log: replication.get(&member.id).is_some_and(Option::is_some),
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
        };
        let base = self.replica.inner.state.storage().snapshot_base();
        peer::DescribeReply {
            cluster_id: self.replica.inner.peers.cluster_id(),
            member_id: self.replica.member_id(),
            established,
            confirmed,
            members: self.members().into_iter().map(describe).collect(),
            sender_removed,
            version: version::ETCD_COMPATIBLE_VERSION.to_owned(),
            term,
            data_format: crate::versions::NEWEST_FORMAT,
            snapshot_base: base.into_iter().flat_map(|base| base.to_bytes()).collect(),
        }
    }

    fn attributes(self) -> MemberAttributes {
        MemberAttributes {
            id: self.replica.member_id(),
            name: self.replica.config().name.clone(),
            client_urls: self.replica.config().advertise_client_urls.clone(),
        }
    }

    /// Whether this member's name and client URLs are published, according to this member's applied state.
    pub fn is_published(self) -> bool {
        let attributes = self.attributes();
        let state = &self.replica.inner.state;
        state.with_machine(|machine| machine.members().get(&attributes.id) == Some(&attributes))
    }

    /// Publishes this member's name and client URLs, unless they are already published.
    pub async fn publish(self) -> Result<(), Unavailable> {
        if self.is_published() {
            return Ok(());
        }
        let command = Command::SetMember(self.attributes());
        self.replica.propose(Requester::Member, command).await.map(|_| ())
    }
}
