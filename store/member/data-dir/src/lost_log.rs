//! Gives a member a new log when its database has all acknowledged writes.

use std::io;
use std::sync::Arc;

use detcd_runtime::{Disk, Runtime};
use detcd_wal as wal;

use crate::raft_records;

/// Sets the log aside, and begins one after the database's last entry. The member must be the only voter, because it
/// forgets its votes. After a crash in between, the next start refuses the log, and the database can be restored.
pub async fn replace<R: Runtime>(
    disk: Arc<dyn Disk>,
    owner: wal::Identity,
    last_applied: wal::Position,
) -> io::Result<()> {
    let old = disk.clone();
    R::blocking(move || {
        for name in old.list()?.iter().filter(|name| wal::is_segment(name)) {
            old.rename(name, &format!("{name}.cut-{}", last_applied.index))?;
        }
        old.sync_dir()
    })
    .await?;
    let writing = async {
        let (log, _) = wal::Log::<R>::open(disk, owner, wal::Options::default()).await?;
        log.save_vote(raft_records::vote(last_applied.term, owner.member_id)).await?;
        log.install(last_applied).await?;
        log.stop().await;
        Ok::<_, wal::Error>(())
    };
    writing.await.map_err(io::Error::other)
}
