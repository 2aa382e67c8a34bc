//! Decides whether a member that cannot start waits for a repair, and opens its ports for that time.

use std::sync::Arc;

use detcd_config::Config;
use detcd_membership::bootstrap::{self, BootstrapError};
use detcd_repair::{self as repair, Marker, Outcome, Rejoin, RejoinProgress, RepairService, Stage};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_storage::{self as storage, Storage};
use detcd_wal as wal;

use super::{ABANDON_LIMIT, listen, tls};
use crate::node::{Environment, StartError};

/// Continues a repair that an earlier start has requested or begun. Returns whether the member has new data.
pub(super) async fn if_marked<R: Runtime>(
    config: &Config,
    environment: &Environment,
    progress: &RejoinProgress,
) -> Result<bool, StartError> {
    if let Some(marker) = Marker::read::<R>(&environment.disk).await.map_err(failed)? {
        let may_retry = marker.stage == Stage::Suspected;
        if repair::is_enabled(config) {
            tracing::warn!(file = marker.name(), "waiting for the leader to repair this member");
            progress.begin(match marker.stage {
                Stage::Suspected => "the member has found damaged data",
                Stage::Condemned => "the member's data is outvoted or unusable",
                Stage::Copying => "an earlier repair was interrupted",
            });
            match wait::<R>(marker.ids, may_retry, config, environment, progress).await? {
                Outcome::Rejoined => return Ok(true),
                Outcome::Removed => return Err(BootstrapError::Removed.into()),
                Outcome::Retry | Outcome::Impossible => {}
            }
        }
        if !may_retry {
            return Err(StartError::Failed(format!(
                "the file {} shows an unfinished repair; start the member with --self-repair while \
                 the other members run, or remove it from the cluster and add it anew",
                marker.name()
            )));
        }
        marker.remove::<R>(&environment.disk).await.map_err(failed)?;
    }
    Ok(false)
}

/// Returns `error` unless another start is worth a try. Otherwise, returns whether the member has new data.
/// `is_damaged` tells whether a read has found damage after the files were opened.
pub(super) async fn after<R: Runtime>(
    error: StartError,
    is_damaged: bool,
    config: &Config,
    environment: &Environment,
    progress: &RejoinProgress,
) -> Result<bool, StartError> {
    if !repair::is_enabled(config) {
        return Err(error);
    }
    if let Ok(Some(_)) = Marker::read::<R>(&environment.disk).await {
        tracing::error!(%error, "the member's data is unusable");
        return Ok(false);
    }
    if !is_damaged && !is_loss(&error) {
        return Err(error);
    }
    let Some(ids) = identify::<R>(config, environment).await else { return Err(error) };
    // Start scripts search the log for the text of the refusal, and then replace the member.
    let reason = match error {
        StartError::Bootstrap(_) => {
            "the member has run before, but its data directory is empty".to_owned()
        }
        _ => error.to_string(),
    };
    tracing::warn!(reason, "waiting for the leader to repair this member");
    progress.begin(&reason);
    // A failed read may succeed later, and a member with the rows of a damaged block may return.
    let may_retry = is_damaged
        || matches!(
            error,
            StartError::Log(wal::Error::Io { .. }) | StartError::Storage(storage::Error::Io { .. })
        );
    match wait::<R>(ids, may_retry, config, environment, progress).await? {
        Outcome::Rejoined => Ok(true),
        Outcome::Retry => Ok(false),
        Outcome::Impossible => Err(error),
        Outcome::Removed => Err(BootstrapError::Removed.into()),
    }
}

/// Files of another member or of a newer release are a mistake of the operator, which a repair must not hide.
fn is_loss(error: &StartError) -> bool {
    matches!(
        error,
        StartError::Log(wal::Error::Corrupt { .. } | wal::Error::Missing { .. })
            | StartError::Storage(storage::Error::Damaged { .. })
            | StartError::Log(wal::Error::Io { operation: "read", .. })
            | StartError::Storage(storage::Error::Io { operation: "read", .. })
            | StartError::DatabaseLost { .. }
            | StartError::LogLost { .. }
            | StartError::Bootstrap(BootstrapError::AlreadyBootstrapped { .. })
    )
}

/// The cluster id and the member id, from the log, the database, the flags or the other members.
async fn identify<R: Runtime>(config: &Config, environment: &Environment) -> Option<(u64, u64)> {
    let Environment { network, disk, .. } = environment;
    if let Ok(Some(owner)) = wal::Log::<R>::identify(disk.clone()).await {
        return Some((owner.cluster_id, owner.member_id));
    }
    if let Ok(owner) = Storage::<R>::identify(disk.clone()).await {
        return Some((owner.cluster_id, owner.member_id));
    }
    let dialer = tls::load::<R>(config, environment).await.ok()?.dialer;
    let config = bootstrap::discover::<R>(config, network, disk).await.ok()?;
    match bootstrap::without_data::<R>(&config, &dialer).await {
        Ok(origin) => Some((origin.cluster_id, origin.member_id)),
        Err(BootstrapError::AlreadyBootstrapped { member }) => {
            Some((Rejoin::cluster_of::<R>(member, &config, &dialer).await?, member))
        }
        Err(_) => None,
    }
}

async fn wait<R: Runtime>(
    ids: (u64, u64),
    may_retry: bool,
    config: &Config,
    environment: &Environment,
    progress: &RejoinProgress,
) -> Result<Outcome, StartError> {
    let (secured, tasks) = (tls::load::<R>(config, environment).await?, Tasks::<R>::default());
    let waiting = async {
        let pages =
            listen::to_monitors(config, environment, progress, (secured.clients.as_ref(), &tasks))
                .await?;
        let service = RepairService::new(ids, Arc::default()).with_progress(progress.clone());
        let (services, serving) =
            ((Arc::default(), service.clone(), &pages), (secured.peers.as_ref(), &tasks));
        let port =
            listen::to_peers(config, environment, ids, Arc::default(), services, serving).await?;
        let disk = &environment.disk;
        let rejoin = Rejoin { config, disk, dialer: &secured.dialer, ids, may_retry };
        rejoin.run(&service, &port.callers).await.map_err(failed)
    };
    let outcome = Box::pin(waiting).await;
    tasks.end(ABANDON_LIMIT).await;
    outcome
}

pub(super) fn failed(error: std::io::Error) -> StartError {
    StartError::Failed(format!("data directory: {error}"))
}
