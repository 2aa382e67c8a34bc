//! Lets the first leader complete the cluster's [`Lineage`].

use std::time::Duration;

use detcd_machine::{Command, Requester};
use detcd_raft::caller::Caller;
use detcd_raft::leader_ops::LeaderError;
use detcd_raft::{Proposal, leads};
use detcd_runtime::Runtime;
use detcd_state::{Lineage, State};
use futures_util::future::join_all;
use openraft_rt::WatchReceiver;

use crate::Replica;
use crate::leader_tracker::LeaderTracker;

const POLL: Duration = Duration::from_millis(2);

/// Makes a leader propose the names of members only after the lineage. A new cluster serves once a quorum has published
/// its names, so it acknowledges no write before peers can tell it from another cluster with its id.
pub(crate) async fn wait_before_names<R: Runtime>(
    command: &Command,
    leadership: &LeaderTracker<R>,
    state: &State<R>,
) {
    while matches!(command, Command::SetMember(_))
        && leadership.is_leader()
        && !state.cluster_history().lineage.is_founded()
    {
        Box::pin(R::sleep(POLL)).await;
    }
}

/// Runs until the lineage is founded. A cluster of an earlier release gets its lineage after the upgrade.
pub(crate) async fn found<R: Runtime>(replica: &Replica<R>) {
    // A failed proposal may still be committed, so a retry must propose the same number.
    let random = R::random_u64();
    let mut metrics = replica.inner.leadership.raft.server_metrics();
    while !lineage(replica).is_founded() {
        let is_leader = leads(&metrics.borrow_and_update());
        if !is_leader {
            if metrics.changed().await.is_err() {
                return;
            }
        } else if let Err(error) = propose_lineage(replica, random).await {
            tracing::debug!(%error, "founding the lineage failed");
            R::sleep(replica.heartbeat()).await;
        }
    }
}

fn lineage<R: Runtime>(replica: &Replica<R>) -> Lineage {
    replica.inner.state.cluster_history().lineage.clone()
}

async fn propose_lineage<R: Runtime>(replica: &Replica<R>, random: u64) -> Result<(), LeaderError> {
    // An earlier leader's lineage may be in the log, and must not be overwritten.
    let read = replica.inner.lessor.local().read_log_id().await?;
    replica.inner.state.applied(read.index).await;
    let mut known = lineage(replica);
    if known.is_founded() {
        return Ok(());
    }
    if known.is_empty() {
        known = source_of_peers(replica).await.unwrap_or_default();
    }
    assert!(!known.is_founded(), "only a forced recovery extends a founded lineage");
    let command = Command::SetMember(known.extended(random).to_attributes());
    let proposal = Proposal::new(&Requester::Member, &command);
    replica.inner.lessor.local().propose_in_term(proposal, read.leader_id.term).await.map(drop)
}

/// Other members may know from which snapshot the cluster was restored, although this member does not: an earlier
/// release of `detcdutl` may have restored it. They would refuse a lineage without that source.
async fn source_of_peers<R: Runtime>(replica: &Replica<R>) -> Option<Lineage> {
    let others =
        replica.cluster().members().into_iter().filter(|member| member.id != replica.member_id());
    let asking = others.map(|member| async move {
        let reply = R::timeout(2 * replica.heartbeat(), replica.inner.prober.ask(member.id)).await;
        Some(Caller::read(reply.ok()??.ok()?.metadata()).lineage)
    });
    let mut lineages = join_all(asking).await.into_iter().flatten();
    lineages.find(|lineage| lineage.began_with_data() && !lineage.is_founded())
}
