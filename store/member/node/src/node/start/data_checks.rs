//! Checks and defragments the database before the member serves clients.

use detcd_repair::{self as repair, Comparison};
use detcd_replica::corruption::Checker;
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;

use crate::node::StartError;

/// Defragments the database if it has at least `--bootstrap-defrag-threshold-megabytes` of unused space.
pub(super) async fn defragment<R: Runtime>(replica: &Replica<R>) {
    let threshold = replica.config().bootstrap_defrag_threshold_megabytes;
    let (size, in_use) = replica.state().storage().size_like_etcd();
    if threshold == 0 {
        return;
    }
    if size.saturating_sub(in_use) >> 20 < threshold {
        tracing::info!(size, in_use, "Skipping defragmentation");
        return;
    }
    match replica.maintenance().defragment().await {
        Ok(()) => tracing::info!(size, in_use, "defragmented the database at startup"),
        Err(error) => tracing::warn!(%error, "cannot defragment the database at startup"),
    }
}

/// Fails if the files belong to one member and the flags describe another one. A member may change its name or its
/// peer URLs, so only flags that fit another member prove a mistake.
pub(super) fn check_owner<R: Runtime>(replica: &Replica<R>) -> Result<(), StartError> {
    let (config, members) = (replica.config(), replica.cluster().members());
    let has_name = |member: &Member| member.name == config.name;
    let has_url = |member: &Member| {
        member.peer_urls.iter().any(|url| config.initial_advertise_peer_urls.contains(url))
    };
    let Some(owner) = members.iter().find(|it| it.id == replica.member_id()) else { return Ok(()) };
    let described = members.iter().find(|it| has_name(it) || has_url(it));
    match described.filter(|_| !has_name(owner) && !has_url(owner) && !config.force_new_cluster) {
        None => Ok(()),
        Some(described) => Err(StartError::Config(vec![format!(
            "the data directory belongs to member {:x} ({}), but the flags describe member {:x} ({}): \
             mount this member's own volume, or start it with an empty data directory",
            owner.id, owner.name, described.id, described.name
        )])),
    }
}

/// `InitialCorruptCheck`. etcd stops at any difference. But the wrong member needs a quorum for its repair, so a member
/// that a majority could confirm is only fenced.
pub(super) async fn check_data<R: Runtime>(
    replica: &Replica<R>,
    comparison: &Comparison<R>,
) -> Result<(), StartError> {
    let checker = Checker { replica: replica.clone() };
    let Some(difference) = checker.difference().await.map_err(StartError::Failed)? else {
        return Ok(());
    };
    if !repair::is_enabled(&replica.config()) || replica.cluster().members().len() <= 2 {
        return Err(StartError::Failed(difference.message));
    }
    tracing::error!("{}", difference.message);
    comparison.dispute(&difference.members);
    Ok(())
}
