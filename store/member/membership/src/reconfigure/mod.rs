//! Changes the cluster membership. Only the leader does this.
//!
//! The leader makes one change at a time, by joint consensus. Before each change, it confirms its leadership and checks
//! the request with etcd's rules (see `rules`). If a leader fails during a change, the next leader completes the change
//! (see `reconcile`).
//!
//! Unlike etcd, detcd keeps an added voter as a Raft learner until it has caught up with the log. Meanwhile, the member
//! list and the checks in `rules` treat it as a voter, but Raft's quorums do not. So a one-member cluster keeps serving
//! while its second member is being set up, and a member with an empty log never votes.

mod connectivity;
mod joint;
mod peer;
mod reconcile;
mod rules;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use detcd_config::Config;
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::peers::Peers;
use detcd_raft::{MemberNode, Raft, StoredMembership, codec, is_voter, leads};
use detcd_runtime::Runtime;
use detcd_state::State;
use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft_rt::WatchReceiver;
use tokio::sync::Mutex as AsyncMutex;

use self::connectivity::Connectivity;

pub use self::peer::{change_from_peer, change_to_peer, refusal_from_peer, refusal_to_peer};
pub use self::rules::{Change, Contact, MemberState, Refusal, View};

/// Maximum number of changes that wait or are in progress. Further requests are refused.
const WAITING_MAX: usize = 64;
/// Interval between checks whether an earlier change is complete.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Why a change failed or has an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The change could not be completed, for example because this member is not the leader.
    #[error(transparent)]
    Local(#[from] LeaderError),
}

/// Makes membership changes while this member is the leader. Clones share their state.
pub struct Reconfigurer<R: Runtime> {
    raft: Raft<R>,
    local: LeaderOps<R>,
    peers: Peers<R>,
    state: Arc<State<R>>,
    contacts: Arc<Mutex<Connectivity<R>>>,
    turn: Arc<AsyncMutex<()>>,
    waiting: Arc<AtomicUsize>,
    heartbeat: Duration,
    /// How long a new change waits for an earlier change to complete.
    patience: Duration,
    learners_max: usize,
    is_strict: bool,
}

impl<R: Runtime> Clone for Reconfigurer<R> {
    fn clone(&self) -> Self {
        Self {
            raft: self.raft.clone(),
            local: self.local.clone(),
            peers: self.peers.clone(),
            state: self.state.clone(),
            contacts: self.contacts.clone(),
            turn: self.turn.clone(),
            waiting: self.waiting.clone(),
            heartbeat: self.heartbeat,
            patience: self.patience,
            learners_max: self.learners_max,
            is_strict: self.is_strict,
        }
    }
}

impl<R: Runtime> Reconfigurer<R> {
    pub fn new(
        raft: Raft<R>,
        local: LeaderOps<R>,
        peers: Peers<R>,
        state: Arc<State<R>>,
        config: &Config,
    ) -> Self {
        Self {
            raft,
            local,
            peers,
            state,
            contacts: Arc::new(Mutex::new(Connectivity::new(config.election_timeout()))),
            turn: Arc::default(),
            waiting: Arc::default(),
            heartbeat: Duration::from_millis(config.heartbeat_interval_ms),
            patience: config.request_timeout(),
            learners_max: config.max_learners,
            is_strict: config.strict_reconfig_check,
        }
    }

    /// Makes a change and returns the log index at which the change is complete. Works only on the leader.
    ///
    /// After [`LeaderError::NotLeader`] or a refusal, the membership is unchanged. After any other error, the outcome
    /// is unknown.
    pub async fn change(&self, change: Change) -> Result<u64, ChangeError> {
        if self.waiting.fetch_add(1, Ordering::Relaxed) >= WAITING_MAX {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            return Err(LeaderError::TooManyRequests.into());
        }
        let this = self.clone();
        // The change runs in its own task, so that joint consensus completes even if the request is cancelled.
        let changing = R::spawn(async move {
            let changed = this.change_in_turn(&change).await;
            let waiting = this.waiting.fetch_sub(1, Ordering::Relaxed);
            assert!(waiting > 0, "a change is counted until it ends");
            changed
        });
        changing.await.unwrap_or(Err(ChangeError::Local(LeaderError::Stopped)))
    }

    async fn change_in_turn(&self, change: &Change) -> Result<u64, ChangeError> {
        let _turn = self.turn.lock().await;
        let confirmed = self.local.read_index().await?;
        self.state.applied(confirmed).await;
        let settled = R::timeout(self.patience, self.settle()).await;
        settled.unwrap_or(Err(LeaderError::NoQuorum))?;
        if self.is_strict && change.depends_on_contacts() {
            self.probe_members().await?;
        }
        self.view()?.check(change)?;
        let index = self.commit(self.steps(change)).await?;
        self.state.applied(index).await;
        Ok(index)
    }

    /// Probes all members that may be connected, and records which of them respond.
    async fn probe_members(&self) -> Result<(), LeaderError> {
        assert!(self.turn.try_lock().is_err(), "only the change that has the turn probes members");
        self.note_contacts();
        let stored = self.raft.server_metrics().borrow_watched().membership_config.clone();
        let members = stored.nodes().map(|(id, _)| *id);
        let asked: Vec<u64> = members.filter(|id| self.contacts().may_be_present(*id)).collect();
        let present = self.local.present(&asked).await?;
        self.contacts().note_probe(&asked, &present);
        self.note_contacts();
        Ok(())
    }

    fn contacts(&self) -> MutexGuard<'_, Connectivity<R>> {
        self.contacts.lock().expect("no panic happens under the lock")
    }

    /// Waits until no change is in progress. Completes a change that stopped halfway, even if an earlier leader began
    /// it.
    async fn settle(&self) -> Result<(), LeaderError> {
        loop {
            let metrics = self.raft.server_metrics().borrow_watched().clone();
            if !leads(&metrics) {
                return Err(LeaderError::NotLeader);
            }
            let in_force = &metrics.membership_config;
            if self.has_left(metrics.id, in_force) {
                return Err(LeaderError::NotLeader);
            }
            let is_committed = in_force.log_id() == metrics.committed_membership_config.log_id();
            if !is_committed {
                R::sleep(RETRY_INTERVAL).await;
            } else if in_force.membership().get_joint_config().len() > 1 {
                self.complete_joint().await?;
            } else {
                return Ok(());
            }
        }
    }

    /// Whether this member was removed from the cluster. openraft may still treat a removed member as the leader, but
    /// such a leader must not make further changes.
    fn has_left(&self, id: u64, in_force: &StoredMembership) -> bool {
        in_force.membership().get_node(&id).is_none()
            || self.state.with_machine(|machine| machine.removed_members().contains(&id))
    }

    /// Leaves joint consensus by committing the final membership. The joint membership must already be committed.
    async fn complete_joint(&self) -> Result<(), LeaderError> {
        match self.commit(ChangeMembers::AddVoterIds(BTreeSet::new())).await {
            Ok(_) | Err(ChangeError::Refused(_)) => Ok(()),
            Err(ChangeError::Local(error)) => Err(error),
        }
    }

    async fn commit(&self, steps: ChangeMembers<u64, MemberNode>) -> Result<u64, ChangeError> {
        assert!(self.turn.try_lock().is_err(), "a membership change runs outside its turn");
        match joint::change_membership(&self.raft, steps).await {
            Ok(response) => {
                let sets = response.membership.as_ref().map(|it| it.get_joint_config().len());
                assert!(sets.is_none_or(|sets| sets == 1), "a change ends in joint consensus");
                Ok(response.log_id.index)
            }
            Err(RaftError::Fatal(_)) => Err(LeaderError::Stopped.into()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                // Not `NotLeader`, which would mean that nothing happened: the joint membership may already be
                // committed.
                Err(LeaderError::LeadershipLost.into())
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                Err(match error {
                    ChangeMembershipError::EmptyMembership(_) => Refusal::NotEnoughStarted.into(),
                    ChangeMembershipError::LearnerNotFound(_) => Refusal::NotFound.into(),
                    _ => LeaderError::LeadershipLost.into(),
                })
            }
            Err(RaftError::APIError(_)) => Err(LeaderError::LeadershipLost.into()),
        }
    }

    /// Converts the change for openraft.
    fn steps(&self, change: &Change) -> ChangeMembers<u64, MemberNode> {
        let metrics = self.raft.server_metrics();
        let stored = metrics.borrow_watched().membership_config.clone();
        match change {
            Change::Add { id, peer_urls, is_learner } => {
                let node = MemberNode { peer_urls: peer_urls.clone(), awaits_vote: !*is_learner };
                ChangeMembers::AddNodes([(*id, node)].into())
            }
            Change::Remove(id) if is_voter(&stored, *id) => {
                ChangeMembers::RemoveVoters([*id].into())
            }
            Change::Remove(id) => ChangeMembers::RemoveNodes([*id].into()),
            Change::Update { id, peer_urls } => {
                let known = stored.membership().get_node(id).cloned().unwrap_or_default();
                let node = MemberNode { peer_urls: peer_urls.clone(), ..known };
                ChangeMembers::SetNodes([(*id, node)].into())
            }
            Change::Promote(id) => ChangeMembers::AddVoterIds([*id].into()),
        }
    }

    /// Collects what the leader knows about all members, so that a membership change can be checked against it.
    fn view(&self) -> Result<View, LeaderError> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let (leader, last) = (metrics.id, metrics.last_log_index.unwrap_or(0));
        let matched = metrics.replication.ok_or(LeaderError::NotLeader)?;
        let contacts = self.contacts();
        self.state.with_last_applied(|machine, last_applied| {
            let stored = codec::decode_stored_membership(last_applied.membership.clone())
                .map_err(|_damaged| LeaderError::Stopped)?;
            let membership = stored.membership();
            let standing = |(id, node): (&u64, &MemberNode)| MemberState {
                id: *id,
                peer_urls: node.peer_urls.clone(),
                is_started: machine.members().get(id).is_some_and(|told| !told.name.is_empty()),
                is_learner: !node.awaits_vote && !is_voter(&stored, *id),
                contact: if *id == leader { Contact::Steady } else { contacts.contact(*id) },
                matched: match matched.get(id) {
                    _ if *id == leader => last,
                    Some(Some(log_id)) => log_id.index,
                    Some(None) | None => 0,
                },
            };
            Ok(View {
                members: membership.nodes().map(standing).collect(),
                removed: machine.removed_members().clone(),
                leader,
                last,
                learners_max: self.learners_max,
                is_strict: self.is_strict,
            })
        })
    }
}
