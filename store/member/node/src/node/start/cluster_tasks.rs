//! Background tasks that publish this member's attributes and track its role, its peers and its own removal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use detcd_api::peer;
use detcd_membership::bootstrap::{self, BootstrapError};
use detcd_raft::observer::{Observation, Observer};
use detcd_raft::peers::Peers;
use detcd_raft::{Raft, leader_of, leads, pace_ticks_while};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_tls::Dialer;
use openraft::ServerState;
use openraft_rt::WatchReceiver;

use crate::node::Environment;

/// Interval between checks whether the member may serve clients.
const START_POLL: Duration = Duration::from_millis(10);
/// The first pause between two campaigns. It grows, because a new campaign can cancel an election on slow disks.
const CAMPAIGN_PAUSE: Duration = Duration::from_millis(30);
/// The time for the winner of an election to announce itself. Until then, its voters still grant pre-votes.
const RESULT_WAIT: Duration = Duration::from_millis(200);

pub(super) fn spawn<R: Runtime>(
    tasks: &Tasks<R>,
    replica: &Replica<R>,
    raft: &Raft<R>,
    environment: &Environment,
    (peers, dialer): (Peers<R>, &Dialer),
    removed: Stop,
) {
    let published = replica.clone();
    tasks.until_stop(async move { publish(&published).await });
    replica.spawn_replication(tasks, environment.observer.clone());
    if replica.config().self_repair {
        tasks.until_stop(detcd_repair::serve_rejoins(replica.clone(), raft.clone()));
    }
    let leader = replica.clone();
    tasks.until_stop(pace_ticks_while(raft.clone(), move || leader.leadership().reaches_quorum()));
    tasks.until_stop(follow_members(raft.clone(), peers));
    let reconfigurer = replica.reconfigurer().clone();
    tasks.until_stop(async move { reconfigurer.run().await });
    let (member, versions_dialer) = (replica.clone(), dialer.clone());
    tasks.until_stop(async move { member.versions().keep_version(&versions_dialer).await });
    if environment.disk.has_log_suffix() {
        let (replica, disk, dialer) = (replica.clone(), environment.disk.clone(), dialer.clone());
        tasks.until_stop(async move { replica.versions().drop_log_suffix(disk, &dialer).await });
    }
    tasks.until_stop(notice_removal(replica.clone(), dialer.clone(), removed));
}

/// Gets a leader elected without waiting for the election timeout. A pre-vote cannot depose a known leader.
pub(super) async fn campaign<R: Runtime>(raft: Raft<R>, replica: Replica<R>) {
    let term = || raft.metrics().borrow_watched().current_term;
    let (mut pause, mut known_term) = (CAMPAIGN_PAUSE, term());
    while replica.leadership().leader().is_none() && pause < replica.config().election_timeout() / 2
    {
        let Ok(()) = raft.trigger().elect(true).await else { return };
        R::sleep(pause * (100 + (R::random_u64() % 100) as u32) / 100).await;
        pause += pause / 4;
        while replica.leadership().leader().is_none() && known_term != term() {
            known_term = term();
            R::sleep(RESULT_WAIT).await;
        }
    }
}

/// Publishes the member's name and client URLs. Retries until this succeeds.
async fn publish<R: Runtime>(replica: &Replica<R>) {
    while let Err(error) = replica.cluster().publish().await {
        tracing::debug!(%error, "publishing name and client URLs failed");
        R::sleep(replica.config().election_timeout() / 10).await;
    }
    tracing::info!("published local member to cluster through raft");
}

/// Waits until `is_so` returns true. Fails if the member learns of its removal first.
pub(super) async fn until<R: Runtime>(
    is_so: impl Fn() -> bool,
    removed: &Stop,
) -> Result<(), BootstrapError> {
    while !is_so() {
        if removed.is_stopped() {
            return Err(BootstrapError::Removed);
        }
        R::sleep(START_POLL).await;
    }
    Ok(())
}

/// Keeps the addresses in `peers` up to date when the membership changes.
async fn follow_members<R: Runtime>(raft: Raft<R>, peers: Peers<R>) {
    let mut metrics = raft.server_metrics();
    let mut last = None;
    loop {
        let stored = metrics.borrow_and_update().membership_config.clone();
        if last.as_ref() != Some(stored.log_id()) {
            last = Some(*stored.log_id());
            let members: BTreeMap<_, _> =
                stored.nodes().map(|(id, node)| (*id, node.clone())).collect();
            if !members.is_empty() {
                peers.set_members(members);
            }
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Finds out whether this member was removed, if no refused call has shown that. While it hears from no leader, it asks
/// the other members that it knows. They may all have been replaced meanwhile, so it also asks the members in `--initial-cluster`.
async fn notice_removal<R: Runtime>(replica: Replica<R>, dialer: Dialer, removed: Stop) {
    let patience = replica.config().election_timeout();
    loop {
        R::sleep(patience).await;
        // A removed leader still counts as being in contact, but it loses its quorum.
        if replica.leadership().has_contact() && replica.leadership().present_leader().is_some() {
            continue;
        }
        let request = peer::DescribeRequest { sender: replica.member_id(), linearizable: false };
        let known =
            replica.cluster().members().into_iter().filter(|member| member.id != request.sender);
        let mut others: Vec<Vec<String>> = known.map(|member| member.peer_urls).collect();
        others.extend(replica.config().others());
        for urls in others {
            let asking = bootstrap::describe_as::<R>(
                replica.peers().header(),
                &dialer,
                &urls,
                &request,
                patience,
            );
            if asking.await.is_ok_and(|reply| {
                reply.cluster_id == replica.header().cluster_id && reply.sender_removed
            }) {
                removed.stop();
                return;
            }
        }
    }
}

/// Logs and reports each change of the member's term, role or leader.
pub(super) fn spawn_role_reports<R: Runtime>(
    tasks: &Tasks<R>,
    replica: &Replica<R>,
    raft: &Raft<R>,
    environment: &Environment,
) {
    tasks.until_stop(follow_role(raft.clone(), replica.clone(), environment.observer.clone()));
}

async fn follow_role<R: Runtime>(raft: Raft<R>, replica: Replica<R>, observer: Arc<dyn Observer>) {
    let mut metrics = raft.server_metrics();
    let id = replica.member_id();
    let (mut last, mut last_led) = (None, None);
    loop {
        let now = {
            let now = metrics.borrow_and_update();
            // Check the vote as well as `state`. If a candidate fails to store its vote for itself, openraft reports
            // `Candidate` together with the previous vote.
            let is_candidate = now.state == ServerState::Candidate
                && now.vote.leader_id.voted_for == now.id
                && !now.vote.committed;
            (now.vote.leader_id.term, leader_of(&now), leads(&now), is_candidate)
        };
        if last != Some(now) {
            last = Some(now);
            let (term, leader, is_leader, is_candidate) = now;
            if is_leader {
                tracing::info!(term, "{id:x} became leader at term {term}");
            } else if is_candidate {
                tracing::debug!(term, "starting an election");
            } else {
                tracing::debug!(
                    term,
                    leader = leader.map(|id| format!("{id:x}")),
                    "following a leader"
                );
            }
            // A re-elected leader also counts as a leader change.
            if let Some(leader) = leader
                && last_led != Some((term, leader))
            {
                tracing::info!("raft.node: {id:x} elected leader {leader:x} at term {term}");
                last_led = Some((term, leader));
                replica.leadership().count_leader_change();
            }
            observer.observe(Observation::Role { term, leader, is_leader, is_candidate });
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
