//! Writes the data directories of a new cluster.

use std::sync::Arc;

use detcd_machine::{Import, MemberAttributes};
use detcd_node::config::Config;
use detcd_node::etcd_format::SnapshotContent;
use detcd_node::restore::{Draft, restore_log};
use detcd_node::runtime::tokio::TokioRuntime;

use super::disk::MemoryDisk;
use crate::Result;

pub(super) struct Backup<'a> {
    pub(super) file: &'a [u8],
    /// Above 0, the restore works like `--bump-revision` with `--mark-compacted`.
    pub(super) bump: i64,
}

/// Returns a disk for each member.
///
/// Even an empty cluster starts as a restored one, whose members have published their names. Founders would first wait
/// for several heartbeat intervals.
pub(super) async fn disks(
    configs: &[&Config],
    backup: Option<Backup<'_>>,
) -> Result<Vec<Arc<MemoryDisk>>> {
    let attributes = |config: &&Config| -> Result<MemberAttributes> {
        let (name, client_urls) = (config.name.clone(), config.advertise_client_urls.clone());
        Ok(MemberAttributes { id: config.cluster()?.local, name, client_urls })
    };
    let members = configs.iter().map(attributes).collect::<Result<Vec<_>>>()?;
    let mut disks = Vec::new();
    for config in configs {
        let disk = Arc::new(MemoryDisk::default());
        write_database(&disk, config, members.clone(), backup.as_ref())?;
        restore_log::<TokioRuntime>(disk.clone(), &config.cluster()?).await?;
        disks.push(disk);
    }
    Ok(disks)
}

fn write_database(
    disk: &MemoryDisk,
    config: &Config,
    members: Vec<MemberAttributes>,
    backup: Option<&Backup<'_>>,
) -> Result {
    let cluster = config.cluster()?;
    let Some(Backup { file, bump }) = backup else {
        let state = Import { revision: 1, auth: (false, 1), members, ..Import::default() };
        return Ok(Draft::empty(disk, &cluster)?.publish(state)?);
    };
    let content = SnapshotContent::open(file)?;
    // The fault that raised an alarm may have ended since the snapshot.
    let mut state = Import { members, alarms: Vec::new(), ..content.state()? };
    if *bump > 0 {
        state.revision += bump;
        state.compacted = Some(state.revision);
    }
    Ok(Draft::write(disk, &cluster, &content)?.publish(state)?)
}
