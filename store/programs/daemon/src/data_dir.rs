//! Opens and locks the data directory, and takes it over from etcd if necessary.

mod etcd_folders;
mod from_etcd;
mod undo;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use detcd_embed::directory_checks::{check_log, check_undo};
use detcd_node::config::Config;
use detcd_node::runtime::tokio::{LockedFolders, MemberFolders, TokioRuntime};
use detcd_node::runtime::{Disk, Runtime as _};
use tokio::time::Instant;

use crate::settings::Settings;

/// The mode of directories that only their owner can use.
const PRIVATE: u32 = 0o700;
/// Pause between two attempts to lock the directory.
const LOCK_PAUSE: Duration = Duration::from_millis(100);
/// Pause between two log lines about waiting for the lock.
const REMINDER_PAUSE: Duration = Duration::from_secs(60);

/// The directories of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataDir {
    /// `--data-dir`.
    pub(crate) path: PathBuf,
    /// The value of `--wal-dir`; `None` if the write-ahead log is in the data directory.
    pub(crate) wal: Option<PathBuf>,
    /// Whether this process replaces a running etcd, and so already has that etcd's ports.
    has_ports: bool,
}

impl DataDir {
    pub(crate) fn of(settings: &Settings) -> Self {
        let wal = Some(&settings.wal_dir).filter(|wal| !wal.is_empty()).map(PathBuf::from);
        Self { path: settings.data_dir.clone().into(), wal, has_ports: settings.moving.is_some() }
    }

    pub(crate) fn member(&self) -> PathBuf {
        self.path.join("member")
    }

    pub(crate) fn folders(&self) -> io::Result<MemberFolders> {
        MemberFolders::find(&self.member(), self.wal.as_deref())
    }

    /// Completes the marks of a directory that has data. To supervisors, any other directory must look unused.
    pub(crate) async fn mark(&self, folders: &LockedFolders) {
        let (place, folders) = (self.clone(), folders.clone());
        let marking = TokioRuntime::blocking(move || {
            if !from_etcd::has_own_data(&*folders.disk())? {
                return Ok(());
            }
            folders.all().for_each(|folder| folder.mark());
            place.folders()?.record_log_place()
        });
        if let Err(error) = marking.await {
            tracing::warn!(%error, "cannot record --wal-dir in the data directory");
        }
    }

    /// Opens and locks the member's folders. Waits if another process holds the lock, because a StatefulSet may start
    /// the new pod before the old one has exited.
    pub(crate) async fn lock(&self) -> Result<LockedFolders, String> {
        warn_if_accessible(&self.path);
        warn_if_accessible(&self.member());
        self.when_free(|| self.clone().try_open()).await.map_err(|error| self.cannot_use(&error))
    }

    /// Takes over the data of an etcd member, if there is any, and checks that the write-ahead log
    /// exists. `disk` comes from [`lock`](Self::lock).
    pub(crate) async fn prepare(
        &self,
        disk: &Arc<dyn Disk>,
        config: &Config,
    ) -> Result<(), String> {
        let folders = self.folders().map_err(|error| self.cannot_use(&error))?;
        check_undo(&folders).map_err(|error| self.cannot_use(&error))?;
        from_etcd::take_over(self, disk, config).await?;
        check_log(&**disk, &folders, self.wal.as_deref()).map_err(|error| self.cannot_use(&error))
    }

    fn cannot_use(&self, error: &io::Error) -> String {
        let advice = match error.kind() {
            io::ErrorKind::PermissionDenied => "; give it to the member's user with `chown -R`",
            _ => "",
        };
        format!("cannot use the data directory {}: {error}{advice}", self.path.display())
    }

    /// Repeats `open` while its error is `WouldBlock`, which means that another process uses the files.
    async fn when_free<T, F: Future<Output = io::Result<T>>>(
        &self,
        open: impl Fn() -> F,
    ) -> io::Result<T> {
        let data_dir = self.path.display();
        let (begin, mut reminded) = (Instant::now(), None::<Instant>);
        loop {
            match open().await {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                opened => {
                    if opened.is_ok() && reminded.is_some() {
                        let waited = begin.elapsed();
                        tracing::info!(%data_dir, ?waited, "locked the data directory");
                    }
                    return opened;
                }
            }
            if reminded.is_none_or(|reminded| reminded.elapsed() >= REMINDER_PAUSE) {
                reminded = Some(Instant::now());
                tracing::warn!(
                    %data_dir,
                    "waiting: the data directory is in use by another process"
                );
            }
            tokio::time::sleep(LOCK_PAUSE).await;
        }
    }

    /// Opens the folders on a thread for blocking work, so that a signal ends the process even if the file system
    /// hangs.
    async fn try_open(self) -> io::Result<LockedFolders> {
        TokioRuntime::blocking(move || self.folders()?.lock()).await
    }
}

/// Warns if the directory does not have the mode [`PRIVATE`], as etcd does. The mode is the user's choice, so it is not
/// changed.
fn warn_if_accessible(directory: &Path) {
    let Ok(metadata) = fs::metadata(directory) else { return };
    let mode = metadata.permissions().mode() & 0o777;
    if metadata.is_dir() && mode != PRIVATE {
        let (directory, mode) = (directory.display(), format!("{mode:o}"));
        tracing::warn!(%directory, mode, recommended = "700", "check file permission");
    }
}
