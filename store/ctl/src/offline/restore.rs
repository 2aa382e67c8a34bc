//! The `snapshot restore` command (C52).

use std::path::Path;

use detcd_machine::Import;
use detcd_node::config::{Config, InitialCluster};
use detcd_node::etcd_format::SnapshotContent;
use detcd_node::restore;
use detcd_node::runtime::tokio::TokioRuntime;

use super::cli::Restore;
use super::defrag::MEMBER;
use super::file::{SnapshotPath, damaged};
use super::folders;
use crate::failure::Failure;

/// Creates a data directory from a snapshot. Validates the flags and the snapshot before it writes
/// any file.
pub(super) async fn restore(flags: &Restore) -> Result<(), Failure> {
    let path = super::one(&flags.arguments, "snapshot restore requires exactly one argument")?;
    if flags.mark_compacted != (flags.bump_revision > 0) {
        return Err(Failure::error("--mark-compacted required if --revision-bump > 0"));
    }
    let cluster = cluster(flags)?;
    let data_dir = match flags.data_dir.as_str() {
        "" => format!("{}.etcd", flags.name),
        data_dir => data_dir.to_owned(),
    };
    check_free("data-dir", &data_dir)?;
    if !flags.wal_dir.is_empty() {
        check_free("wal-dir", &flags.wal_dir)?;
    }
    let file = SnapshotPath::open(path)?;
    if !flags.skip_hash_check {
        file.check_hash()?;
    }
    file.begin("checking the keys");
    let content = SnapshotContent::open(&file).map_err(damaged)?;
    let mut state = content.state().map_err(damaged)?;
    bump(&mut state, flags)?;
    content.machine(state.clone()).map_err(damaged)?;

    let member = Path::new(&data_dir).join(MEMBER);
    let wal_dir = if flags.wal_dir.is_empty() { &member } else { Path::new(&flags.wal_dir) };
    let places = format!(
        "{{\"path\": {path:?}, \"wal-dir\": {wal_dir:?}, \"data-dir\": {data_dir:?}, \"snap-dir\": \
         {member:?}}}"
    );
    notice!("restoring snapshot\t{places}");
    let disk = folders::open(&member, &flags.wal_dir)
        .map_err(|error| Failure::error(format!("cannot make {data_dir}: {error}")))?;
    file.begin("writing the keys");
    let restored = restore::restore::<TokioRuntime>(disk, &cluster, &content, state);
    restored.await.map_err(|error| Failure::error(error.to_string()))?;
    file.end();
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

fn cluster(flags: &Restore) -> Result<InitialCluster, Failure> {
    let config = Config {
        name: flags.name.clone(),
        initial_cluster: flags.initial_cluster.clone(),
        initial_cluster_token: flags.initial_cluster_token.clone(),
        initial_advertise_peer_urls: flags.initial_advertise_peer_urls.clone(),
        ..Config::default()
    };
    config.cluster().map_err(Failure::error)
}

fn check_free(flag: &str, directory: &str) -> Result<(), Failure> {
    let is_free = match std::fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    };
    if !is_free {
        let text = format!("{flag} {directory:?} not empty or could not be read");
        return Err(Failure::error(text));
    }
    Ok(())
}

/// Increases the revision by `--bump-revision`, and marks all earlier revisions as compacted.
fn bump(state: &mut Import, flags: &Restore) -> Result<(), Failure> {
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
