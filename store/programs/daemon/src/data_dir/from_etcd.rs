//! Takes over the data directory of an etcd member.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use detcd_node::config::Config;
use detcd_node::repair::Marker;
use detcd_node::runtime::tokio::{
    LOCK_FILE, MemberFolders, ReadOnlyDirectory, TokioRuntime, is_own_disk,
};
use detcd_node::runtime::{Disk, Runtime as _};
use detcd_node::takeover::{self, Checked, Folders, TakeoverError};
use detcd_node::{storage, wal};
use rustix::fs::Access;

use super::DataDir;
use super::etcd_folders::{OLD, SNAP, WAL, set_aside, used};
use crate::preflight;

const DATABASE: &str = "snap/db";
/// How often the files of a running etcd are read. etcd may overwrite a page or remove a log file meanwhile.
const CHECK_ATTEMPTS: usize = 5;

/// Converts etcd's files to detcd's. Does nothing if the directory has no data of etcd.
pub(super) async fn take_over(
    place: &DataDir,
    disk: &Arc<dyn Disk>,
    config: &Config,
) -> Result<(), String> {
    let member = place.member();
    let own = place.folders().map_err(cannot(&member))?.database;
    let is_staged = takeover::is_staged(&**disk).map_err(cannot(&member))?;
    let has_own = has_own_data(&**disk).map_err(cannot(&member))?;
    let has_database =
        [storage::STATE_FILE, &takeover::staged_state()].iter().any(|it| own.join(it).exists());
    if is_staged && !has_database {
        let problem = "the files of an interrupted takeover are gone; run `detcd takeover undo`, and start again";
        return Err(cannot(&member)(io::Error::other(problem)));
    }
    if is_staged || has_own {
        refuse_outdated(&member, &own)?;
    }
    if !is_staged && has_own {
        let cleared = TokioRuntime::blocking(move || set_unused_aside(&member)).await;
        return cleared.map_err(|error| place.cannot_use(&error));
    }
    if !is_staged && !stage(place, disk, config).await? {
        return Ok(());
    }
    let (disk, moving) = (disk.clone(), member.clone());
    let finished = TokioRuntime::blocking(move || {
        takeover::publish(&*disk)?;
        set_aside(&moving, OLD)?;
        takeover::conclude(&*disk)
    });
    finished.await.map_err(cannot(&member))
}

pub(super) fn has_own_data(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list()?.iter().any(|name| {
        wal::is_segment(name) || name == storage::STATE_FILE || Marker::parse(name).is_some()
    }))
}

/// etcd may have been started by mistake in a directory of an earlier release.
fn set_unused_aside(member: &Path) -> io::Result<()> {
    if !member.join(DATABASE).is_file() {
        return Ok(());
    }
    let mut names = (1..).map(|number| format!("{OLD}-unused-{number}"));
    let name = names.find(|name| used(member, name).is_none()).expect("the numbers do not end");
    tracing::warn!(to = name, "moving files of etcd that lie beside detcd's data");
    set_aside(member, &name)
}

/// Fails if the takeover could not create its files, or could not move etcd's.
fn check_access(own: &MemberFolders) -> io::Result<()> {
    let database = own.member.join(DATABASE);
    if is_own_disk(&database) {
        return Err(io::Error::other(format!(
            "{} is a link or a mount point; link or mount its folder instead",
            database.display()
        )));
    }
    let folders =
        [own.member.clone(), own.member.join(SNAP), own.member.join(WAL), own.log.clone()];
    let locks = [&own.database, &own.log].map(|folder| folder.join(LOCK_FILE));
    for path in folders.iter().chain(&locks).filter(|path| path.symlink_metadata().is_ok()) {
        rustix::fs::access(path, Access::READ_OK | Access::WRITE_OK).map_err(|error| {
            let path = path.display();
            io::Error::other(format!("{path}: {error}; make it writable for the member's user"))
        })?;
    }
    Ok(())
}

impl DataDir {
    pub(crate) fn etcd_database(&self) -> PathBuf {
        self.member().join(DATABASE)
    }

    pub(crate) fn etcd_folders(&self) -> Folders {
        let member = self.member();
        Folders {
            snap: Arc::new(ReadOnlyDirectory::new(&member.join(SNAP))),
            wal: Arc::new(ReadOnlyDirectory::new(self.wal.as_ref().unwrap_or(&member.join(WAL)))),
        }
    }

    pub(crate) async fn lock_out_etcd(&self) -> io::Result<Option<File>> {
        lock(self.etcd_database()).await
    }

    /// The copy of a live takeover is closed before etcd ends, but a start refuses a database that is older than etcd's.
    pub(crate) fn touch_copy(&self) -> Result<(), String> {
        let folders = self.folders().map_err(|error| self.cannot_use(&error))?;
        let copy = folders.database.join(takeover::staged_state());
        match File::open(&copy).and_then(|it| it.set_modified(SystemTime::now())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(format!("{}: {error}", copy.display()))
            }
            _ => Ok(()),
        }
    }

    pub(crate) async fn etcd_runs(&self) -> bool {
        let locked = self.lock_out_etcd().await;
        locked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Checks etcd's files without changing them. The keys can be checked only while etcd is stopped.
    pub(crate) async fn check_takeover(
        &self,
        config: &Config,
        with_keys: bool,
    ) -> Result<Checked, String> {
        let (member, folders) = (self.member(), self.etcd_folders());
        let refuse = |problem: &str| Err(cannot(&member)(io::Error::other(problem)));
        let own = self.folders().map_err(cannot(&member))?;
        if has_own_data(&ReadOnlyDirectory::new(&own.database)).map_err(cannot(&member))? {
            return refuse("it already has data of detcd");
        }
        if !takeover::has_data(&folders).map_err(cannot(&member))? {
            return refuse("it has no data of etcd; check --data-dir");
        }
        if let Some(old) = used(&member, OLD) {
            return refuse(&format!("move the folder {} away first", old.display()));
        }
        check_access(&own).map_err(cannot(&member))?;
        let lease_ttl_min = config.lease_ttl_min();
        let checking = TokioRuntime::blocking(move || {
            let check = || takeover::check::<TokioRuntime>(&folders, lease_ttl_min, with_keys);
            let retries = if with_keys { 0 } else { CHECK_ATTEMPTS - 1 };
            (0..retries).fold(check(), |checked, _| checked.or_else(|_| check()))
        });
        checking.await.map_err(|error| explain(&error, &member))
    }
}

fn cannot(member: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot take over {}: {error}", member.display())
}

/// Converts etcd's data into temporary files. Returns false if the directory has no etcd data.
async fn stage(place: &DataDir, disk: &Arc<dyn Disk>, config: &Config) -> Result<bool, String> {
    let (member, folders) = (place.member(), place.etcd_folders());
    if !takeover::has_data(&folders).map_err(cannot(&member))? {
        return Ok(false);
    }
    tracing::info!(member = %member.display(), "taking over the data of an etcd member");
    let database = member.join(DATABASE);
    let _lock = place.when_free(|| lock(database.clone())).await.map_err(cannot(&member))?;
    let has_peers = place.check_takeover(config, false).await?.has_peers();
    preflight::check_credentials(config, has_peers).await?;
    preflight::check_addresses(config, place.has_ports).await?;
    place.touch_copy()?;
    let taken =
        takeover::stage::<TokioRuntime>(disk.clone(), folders, config.lease_ttl_min()).await;
    let taken = taken.map_err(|error| explain(&error, &member))?;
    tracing::info!(
        cluster_id = format!("{:x}", taken.cluster_id),
        member_id = format!("{:x}", taken.member_id),
        revision = taken.revision,
        applied_index = taken.applied,
        later_entries = taken.entries,
        "took over the data of an etcd member; its files are in {}",
        if is_own_disk(&member.join(SNAP)) { "member/snap/etcd" } else { "member/etcd" }
    );
    Ok(true)
}

/// Locks etcd's database, so that etcd cannot start. The error is `WouldBlock` while etcd is running.
async fn lock(database: PathBuf) -> io::Result<Option<File>> {
    TokioRuntime::blocking(move || {
        let file = match File::open(&database) {
            Err(_) if !database.is_file() => return Ok(None),
            file => file?,
        };
        file.try_lock_shared().map_err(|error| match error {
            TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
            TryLockError::Error(error) => error,
        })?;
        Ok(Some(file))
    })
    .await
}

fn explain(error: &TakeoverError, member: &Path) -> String {
    let advice = if error.etcd_can_repair() {
        "start etcd here once more, wait until it serves clients, and stop it".to_owned()
    } else {
        format!(
            "if etcd can start here, save a snapshot with etcdctl and restore it with `detcdutl \
             snapshot restore`; otherwise use `detcdutl snapshot restore {} --skip-hash-check`",
            member.join(DATABASE).display()
        )
    };
    format!("cannot take over {}: {error}. Nothing was changed. {advice}", member.display())
}

/// Fails if etcd's database was modified more recently than detcd's. This happens if an operator
/// tried detcd and then went back to etcd.
fn refuse_outdated(member: &Path, own: &Path) -> Result<(), String> {
    // Some tools copy the socket as an empty file.
    let changed = |path: PathBuf| path.metadata().ok().filter(|it| it.len() > 0)?.modified().ok();
    let own =
        changed(own.join(storage::STATE_FILE)).max(changed(own.join(takeover::staged_state())));
    match (own, changed(member.join(DATABASE))) {
        (Some(own), Some(etcd)) if etcd > own => Err(format!(
            "{} contains data of detcd and newer data of etcd: to take over etcd's data, move the files \
             state*, wal-* and takeover away; to keep detcd's data, move the file snap/db away",
            member.display()
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;

    fn member(test: &str) -> PathBuf {
        let member = std::env::temp_dir().join(format!("detcd-{test}-{}", std::process::id()));
        fs::create_dir_all(member.join(SNAP)).unwrap();
        fs::create_dir_all(member.join(WAL)).unwrap();
        member
    }

    fn write(path: &Path, minutes_ago: u64) {
        fs::write(path, "data").unwrap();
        let time = SystemTime::now() - Duration::from_secs(60 * minutes_ago);
        File::options().write(true).open(path).unwrap().set_modified(time).unwrap();
    }

    #[test]
    fn newer_data_of_etcd_is_not_ignored() {
        let member = member("newer-etcd");
        write(&member.join(DATABASE), 5);
        refuse_outdated(&member, &member).unwrap();
        for own in [storage::STATE_FILE, &takeover::staged_state()] {
            write(&member.join(own), 9);
            let problem = refuse_outdated(&member, &member).unwrap_err();
            assert!(problem.contains("newer data of etcd"), "{problem}");
            write(&member.join(own), 1);
            refuse_outdated(&member, &member).unwrap();
            fs::remove_file(member.join(own)).unwrap();
        }
        fs::remove_dir_all(member).unwrap();
    }

    #[test]
    fn only_etcds_files_leave_its_folders() {
        let member = member("own-log");
        let log = "wal/0000000000000000-0000000000000000.wal";
        for name in ["wal/wal-1.log", log, "snap/state.redb", DATABASE] {
            write(&member.join(name), 0);
        }
        for _repeated_after_a_crash in 0..2 {
            set_aside(&member, OLD).unwrap();
            assert!(member.join("wal/wal-1.log").exists() && member.join(OLD).join(log).exists());
            assert!(
                member.join("etcd/snap/db").exists() && member.join("snap/state.redb").exists()
            );
        }
        fs::remove_dir_all(member).unwrap();
    }
}
