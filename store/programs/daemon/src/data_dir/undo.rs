//! Gives a data directory back to etcd after a takeover.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use detcd_embed::directory_checks::UNDO_MARKER;
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{ReadOnlyDirectory, TokioRuntime};
use detcd_node::takeover::{self, Folders};
use detcd_node::wal;

use super::DataDir;
use super::etcd_folders::{self, OLD, SNAP, WAL};

impl DataDir {
    pub(crate) async fn undo_takeover(&self) -> Result<(), String> {
        let member = self.member();
        let undone = self.undo(&member).await;
        undone.map_err(|error| format!("cannot undo the takeover of {}: {error}", member.display()))
    }

    async fn undo(&self, member: &Path) -> io::Result<()> {
        let own = self.folders()?;
        let is_begun = own.database.join(UNDO_MARKER).exists();
        let is_interrupted = takeover::is_staged(&ReadOnlyDirectory::new(&own.database))?;
        if !is_begun && !is_interrupted && etcd_folders::with_old_database(member).is_none() {
            return Err(io::Error::other(format!("etcd's files are not in its folder {OLD}")));
        }
        let locked = self.clone().try_open().await.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io::Error::other("detcd is running; stop it first"),
            _ => error,
        })?;
        let disk = locked.disk();
        // No member has run on the files of an interrupted takeover.
        if !is_begun && !is_interrupted {
            self.refuse_changes(disk.clone(), member).await?;
        }
        File::create(own.database.join(UNDO_MARKER))?;
        disk.sync_dir()?;
        if is_interrupted {
            takeover::conclude(&*disk)?;
        }
        let is_own = |name: &&String| wal::owns(name) || takeover::is_database_file(name);
        for name in disk.list()?.iter().filter(is_own) {
            disk.remove(name)?;
        }
        disk.sync_dir()?;
        etcd_folders::bring_back(member)?;
        disk.remove(UNDO_MARKER)?;
        own.abandon();
        disk.sync_dir()
    }

    async fn refuse_changes(&self, disk: Arc<dyn Disk>, member: &Path) -> io::Result<()> {
        let old = member.join(OLD);
        let wal = etcd_folders::with_old_log(member, self.wal.clone()).unwrap_or(old.join(WAL));
        let snap = etcd_folders::with_old_database(member).unwrap_or(old.join(SNAP));
        let folders = Folders {
            snap: Arc::new(ReadOnlyDirectory::new(&snap)),
            wal: Arc::new(ReadOnlyDirectory::new(&wal)),
        };
        if takeover::has_changes::<TokioRuntime>(disk, folders).await.map_err(io::Error::other)? {
            return Err(io::Error::other(
                "the member has stored changes that etcd's files lack. To return to etcd, start \
                 detcd, save a snapshot, and restore it with etcdutl. If the undo succeeds on most \
                 members, this one has only caught up with them: remove it in etcd and add it anew",
            ));
        }
        Ok(())
    }
}
