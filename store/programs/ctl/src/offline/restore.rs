//! The `snapshot restore` command.

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, ScopedJoinHandle};

use detcd_config::{Config, InitialCluster};
use detcd_data_dir::restore::{self, Draft, RestoreError};
use detcd_etcd_format::SnapshotContent;
use detcd_machine::Import;
use detcd_runtime::Disk;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};

use super::cli::Restore;
use super::defrag::MEMBER;
use super::file::{SnapshotPath, damaged};
use super::rollback::Rollback;
use super::write_behind;
use super::{folders, from_directory};
use crate::failure::{Failure, Result};

/// The folder in the new member's folder that holds a copy of a stopped member's data for a while.
const SCRATCH: &str = "source";

/// Creates a data directory from a snapshot or from the data of a stopped member.
/// Removes its files if the snapshot is damaged or a write fails.
pub(super) async fn restore(flags: &Restore) -> Result<()> {
    let path = super::one(&flags.arguments, "snapshot restore requires exactly one argument")?;
    if flags.mark_compacted != (flags.bump_revision > 0) {
        return Err(Failure::error("--mark-compacted required if --revision-bump > 0"));
    }
    let cluster = cluster(flags).await?;
    let data_dir = match flags.data_dir.as_str() {
        "" => format!("{}.etcd", flags.name),
        data_dir => data_dir.to_owned(),
    };
    check_free("data-dir", &data_dir)?;
    if !flags.wal_dir.is_empty() {
        check_free("wal-dir", &flags.wal_dir)?;
    }
    let is_snapshot = !from_directory::is_member_data(path.as_ref());
    let file = is_snapshot.then(|| open_file(path, flags)).transpose()?;

    let member = Path::new(&data_dir).join(MEMBER);
    let cannot_make = |error| Failure::error(format!("cannot make {data_dir}: {error}"));
    let own = folders::find(&member, &flags.wal_dir).map_err(cannot_make)?;
    let (database, wal_dir) = (&own.database, &own.log);
    let places = format!(
        "{{\"path\": {path:?}, \"wal-dir\": {wal_dir:?}, \"data-dir\": {data_dir:?}, \"snap-dir\": \
         {database:?}}}"
    );
    notice!("restoring snapshot\t{places}");
    let rollback = Rollback::before_creating(&[&member, wal_dir]);
    let disk = own.lock().map(|locked| locked.disk()).map_err(|error| {
        // If only `--wal-dir` failed, this restore has already created the member's folder.
        if let Ok(inner) = folders::find(&member, "")
            && let Ok(locked) = inner.lock()
            && is_empty(&*locked.disk())
        {
            rollback.run(&*locked.disk(), &inner);
        }
        cannot_make(error)
    })?;
    // The first check held no lock, and a rollback must never remove the files of another process.
    if !is_empty(&*disk) {
        return Err(Failure::error(format!("{member:?} or {wal_dir:?} is not empty")));
    }
    let restoring = async {
        let file = match file {
            Some(file) => file,
            None => {
                from_directory::snapshot(
                    path.as_ref(),
                    &database.join(SCRATCH),
                    flags.skip_hash_check,
                )
                .await?
            }
        };
        file.begin("restoring the keys");
        let restored = fill(&disk, &cluster, &file, flags).await;
        file.end();
        restored.and_then(|()| own.record_log_place().map_err(cannot_make))
    };
    restoring.await.inspect_err(|_| rollback.run(&*disk, &own))?;
    for (id, member) in &cluster.members {
        notice!(
            "added member\t{{\"cluster-id\": \"{:x}\", \"local-member-id\": \"{:x}\", \
             \"added-peer-id\": \"{id:x}\", \"added-peer-peer-urls\": {:?}, \
             \"added-peer-is-learner\": false}}",
            cluster.id,
            cluster.local,
            member.peer_urls
        );
    }
    notice!("restored snapshot\t{places}");
    Ok(())
}

fn open_file(path: &str, flags: &Restore) -> Result<SnapshotPath> {
    let file = SnapshotPath::open(path)?;
    if !flags.skip_hash_check {
        file.require_hash()?;
    }
    Ok(file)
}

/// Writes the database and the log. Another thread checks the hash meanwhile.
async fn fill(
    disk: &Arc<dyn Disk>,
    cluster: &InitialCluster,
    file: &SnapshotPath,
    flags: &Restore,
) -> Result<()> {
    let checked = file.without_progress()?;
    let check_hash = || if flags.skip_hash_check { Ok(()) } else { checked.check_hash() };
    let stop_writing = |_: &Failure| file.abandon();
    thread::scope(|scope| {
        let hash = scope.spawn(|| check_hash().inspect_err(stop_writing));
        let written = write(&**disk, cluster, file, flags);
        // A wrong hash explains any later error, so it is reported first.
        join(hash)?;
        let (draft, state) =
            written.map_err(|failure| check_content(&checked, flags).err().unwrap_or(failure))?;
        draft.publish(state).map_err(failed)
    })?;
    restore::restore_log::<TokioRuntime>(Arc::clone(disk), cluster).await.map_err(failed)
}

fn write<'a>(
    disk: &'a dyn Disk,
    cluster: &InitialCluster,
    file: &SnapshotPath,
    flags: &Restore,
) -> Result<(Draft<'a>, Import)> {
    let content = SnapshotContent::open(file).map_err(damaged)?;
    let written = write_behind::during(disk, || Draft::with_state(disk, cluster, &content))
        .map_err(|error| Failure::error(format!("cannot sync the database: {error}")))?;
    let (mut draft, mut state) = written.map_err(failed)?;
    bump(&mut state, flags)?;
    draft.verify(&state).map_err(failed)?;
    Ok((draft, state))
}

fn failed(error: RestoreError) -> Failure {
    Failure::error(error.to_string())
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// This check is slower than that of the new database, but its errors name the part of the snapshot.
fn check_content(file: &SnapshotPath, flags: &Restore) -> Result<()> {
    let content = SnapshotContent::open(file).map_err(damaged)?;
    let mut state = content.state().map_err(damaged)?;
    bump(&mut state, flags)?;
    content.machine(state).map(drop).map_err(damaged)
}

async fn cluster(flags: &Restore) -> Result<InitialCluster> {
    let config = Config {
        name: flags.name.clone(),
        initial_cluster: flags.initial_cluster.clone(),
        initial_cluster_token: flags.initial_cluster_token.clone(),
        initial_advertise_peer_urls: flags.initial_advertise_peer_urls.clone(),
        ..Config::default()
    };
    config.check_advertised_peer_urls::<TokioRuntime>(&TcpNetwork).await.map_err(Failure::error)?;
    config.cluster().map_err(Failure::error)
}

fn check_free(flag: &str, directory: &str) -> Result<()> {
    if !folders::is_free(directory.as_ref()) {
        let text = format!("{flag} {directory:?} not empty or could not be read");
        return Err(Failure::error(text));
    }
    Ok(())
}

fn is_empty(disk: &dyn Disk) -> bool {
    disk.list().is_ok_and(|files| files.is_empty())
}

/// Increases the revision by `--bump-revision`, and marks all earlier revisions as compacted.
fn bump(state: &mut Import, flags: &Restore) -> Result<()> {
    if flags.bump_revision == 0 {
        return Ok(());
    }
    let bumped = i64::try_from(flags.bump_revision)
        .ok()
        .and_then(|bump| state.revision.checked_add(bump))
        .filter(|revision| *revision < i64::MAX / 2)
        .ok_or(Failure::error("--bump-revision is too large"))?;
    state.revision = bumped;
    state.compacted = Some(bumped);
    Ok(())
}
