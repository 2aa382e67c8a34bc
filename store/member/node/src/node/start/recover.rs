//! Opens the log and the database and checks that they belong together.

use detcd_config::Config;
use detcd_raft::log_store::LogStore;
use detcd_raft::observer::{Observation, Observer};
use detcd_runtime::Runtime;
use detcd_state::State;
use detcd_storage::{self as storage, Storage};
use detcd_wal as wal;

use super::Opened;
use crate::node::{Environment, StartError};

/// The size of the log's write queue, divided by this number, is the maximum size of one write batch.
const BATCHES_PER_QUEUE: usize = 8;

pub(super) struct Recovered<R: Runtime> {
    pub(super) log: wal::Log<R>,
    pub(super) log_store: LogStore<R>,
    pub(super) storage: Storage<R>,
}

pub(super) async fn recover<R: Runtime>(
    config: &Config,
    ids: (u64, u64),
    environment: &Environment,
    opened: &mut Opened<R>,
) -> Result<Recovered<R>, StartError> {
    let (cluster_id, member_id) = ids;
    let identity = wal::Identity { cluster_id, member_id };
    let sizes = config.fitted_sizes::<R>();
    let options = wal::Options {
        segment_bytes_max: config.wal_segment_bytes,
        cache_bytes_max: sizes.log_cache_bytes,
        batch_bytes_max: sizes.pending_bytes / BATCHES_PER_QUEUE,
        queue_bytes_max: sizes.pending_bytes.max(1),
    };
    let (log, found) = wal::Log::<R>::open(environment.disk.clone(), identity, options).await?;
    opened.log = Some(log.clone());
    let identity = storage::Identity { cluster_id, member_id };
    let options = storage::Options { flush_interval: config.flush_interval, sizes };
    let (storage, state) =
        Storage::<R>::open(environment.disk.clone(), identity, options, log.watch_durable())
            .await?;
    opened.storage = Some(storage.clone());
    let applied = state.mark.as_ref().map_or(0, |last_applied| last_applied.position.index);
    if let Some(purged) = found.purged.filter(|purged| purged.index > applied) {
        return Err(StartError::DatabaseLost { purged: purged.index });
    }
    if let Some(last_applied) = state.mark.filter(|last_applied| {
        log.last().is_none_or(|last| last.index < last_applied.position.index)
    }) {
        // The database is ahead of the log. Ordinary database commits never cause this, because they wait until the log
        // is synced. The only valid cause is a crash while a received snapshot was installed: the snapshot replaces the
        // database first, and the log is reset afterwards.
        if state.received != Some(last_applied.position.index) || found.vote.is_none() {
            let last = log.last().map_or(0, |last| last.index);
            return Err(StartError::LogLost { last, applied });
        }
        log.install(last_applied.position).await?;
    }
    tracing::info!(
        "cluster-id" = format!("{cluster_id:x}"),
        "local-member-id" = format!("{member_id:x}"),
        "{} local member",
        if found.vote.is_some() { "restarting" } else { "starting" }
    );
    let log_store = LogStore::new(log.clone(), &found, environment.observer.clone())?;
    environment.observer.observe(Observation::Started {
        applied,
        last_log: log.last().map_or(0, |last| last.index),
        last_term: log.last().map_or(0, |last| last.term),
        torn_tail_bytes: found.torn_tail_bytes,
        vote: log_store.found_vote(),
        committed: found.committed.map_or(0, |last_applied| last_applied.index),
        committed_term: found.committed.map_or(0, |last_applied| last_applied.term),
    });
    Ok(Recovered { log, log_store, storage })
}

/// Reports the restored state to the observer. Call this before any further entry is applied.
pub(super) fn tell_restored<R: Runtime>(state: &State<R>, observer: &dyn Observer) {
    state.with_last_applied(|machine, last_applied| {
        let position = last_applied.position;
        if position.index > 0 {
            observer.observe(Observation::Restored {
                index: position.index,
                term: position.term,
                revision: machine.revision(),
                digest: machine.digest(),
            });
        }
    });
}
