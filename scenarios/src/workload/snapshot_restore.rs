//! Restores snapshot files on a simulated disk, as `detcdutl` does on a real disk.

use std::sync::Arc;

use detcd_machine::{Revision, Row};
use detcd_node::config::{Config, InitialCluster};
use detcd_node::etcd_format::{ImportError, SnapshotContent};
use detcd_node::restore;
use detcd_node::runtime::Disk;
use detcd_node::storage::{Identity, Options, Storage};
use jepsen_like::history::{KeyValue, MaintenanceLine, MaintenanceRecord};
use jepsen_like::workload::SavedSnapshot;
use openraft_rt::{AsyncRuntime, Watch};
use sha2::{Digest, Sha256};
use sim::disk::SimDisk;
use sim::{SimRuntime, World};

/// A snapshot file ends with the SHA-256 hash of the database.
pub(crate) const HASH_BYTES: usize = 32;

/// Restores a snapshot on a new disk and returns its content.
///
/// # Panics
///
/// If the file is damaged or not a snapshot. The stream was read to its end, so the file must be complete.
pub async fn restore_saved(world: &World, saved: &SavedSnapshot) -> MaintenanceLine {
    let SavedSnapshot { called, time, member, file } = saved;
    let name = format!("snapshot of {member} at {called}");
    let disk = SimDisk::new(&name, world.streams(), world.trace().clone());
    let disk = Arc::new(disk.mount());
    let cluster = Config::default().cluster().expect("the defaults are valid");
    restore_onto(disk.clone(), &cluster, &name, file, 0).await;

    let identity = Identity { cluster_id: cluster.id, member_id: cluster.local };
    let (_log, durable) = <SimRuntime as AsyncRuntime>::Watch::channel(Some(u64::MAX));
    let opened = Storage::<SimRuntime>::open(disk, identity, Options::default(), durable).await;
    let (storage, _) = opened.unwrap_or_else(|error| panic!("{name}: {error}"));
    let machine = storage.restore().await.unwrap_or_else(|error| panic!("{name}: {error}"));
    let end = Revision { main: i64::MAX, sub: 0 };
    let rows = storage.scan(Revision::default(), end, usize::MAX, usize::MAX).await;
    let rows = rows.unwrap_or_else(|error| panic!("{name}: {error}"));
    storage.stop().await;
    let record = MaintenanceRecord::Snapshot { revision: machine.revision(), kvs: live(rows) };
    MaintenanceLine { time: *time, called: *called, member: *member, record }
}

/// Reads the revision and the current keys of a snapshot file without restoring it.
pub(crate) fn read_snapshot(file: &[u8]) -> Result<(i64, Vec<KeyValue>), ImportError> {
    let database = &file[..file.len().saturating_sub(HASH_BYTES)];
    let (content, mut rows) = (SnapshotContent::open(&database)?, Vec::new());
    content.rows(|revision, row| {
        rows.push((revision, row.to_row()));
        Ok(())
    })?;
    Ok((content.state()?.revision, live(rows)))
}

/// Writes the data directory of a member of `cluster` to an empty disk. `bump` is `--bump-revision`.
pub(crate) async fn restore_onto(
    disk: Arc<dyn Disk>,
    cluster: &InitialCluster,
    name: &str,
    file: &[u8],
    bump: i64,
) {
    let (database, hash) = file.split_at(file.len().saturating_sub(HASH_BYTES));
    assert_eq!(Sha256::digest(database)[..], *hash, "{name}: the snapshot's hash is wrong");
    restore_state(&*disk, cluster, database, bump)
        .unwrap_or_else(|error| panic!("{name}: {error}"));
    let restored = restore::restore_log::<SimRuntime>(disk, cluster).await;
    restored.unwrap_or_else(|error| panic!("{name}: {error}"));
}

fn restore_state(
    disk: &dyn Disk,
    cluster: &InitialCluster,
    database: &[u8],
    bump: i64,
) -> Result<(), restore::RestoreError> {
    let content = SnapshotContent::open(&database)?;
    let (mut draft, mut state) = restore::Draft::with_state(disk, cluster, &content)?;
    if bump > 0 {
        state.revision += bump;
        state.compacted = Some(state.revision);
    }
    draft.verify(&state)?;
    draft.publish(state)
}

/// The current value of each key, without deleted keys. `rows` are sorted by revision.
fn live(rows: Vec<(Revision, Row)>) -> Vec<KeyValue> {
    let mut keys = std::collections::BTreeMap::new();
    for (_, row) in rows {
        match row {
            Row::Value(kv) => drop(keys.insert(kv.key.clone(), kv)),
            Row::Tombstone { key } => drop(keys.remove(&key)),
        }
    }
    let told = keys.into_values().map(|kv| KeyValue {
        key: kv.key.to_vec().into(),
        value: kv.value.to_vec().into(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    });
    told.collect()
}
