//! Opens the state when a member starts.

use std::io::ErrorKind;
use std::sync::Arc;

use detcd_runtime::{Disk, Runtime};

use super::database::{Database, Size, io_error};
use super::error::Error;
use super::header::Header;
use super::last_applied::{Identity, LastApplied};
use super::page_checksums::PageChecksums;
use super::shared::Shared;

/// The file name of the database.
pub const STATE_FILE: &str = "state.redb";

/// The name prefix of temporary database files.
const NEW_PREFIX: &str = "state.redb.new-";

/// The result of opening the storage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last applied entry and the membership; `None` if no entry was ever applied.
    pub mark: Option<LastApplied>,
    /// If the database was installed from a snapshot, the snapshot's last log index. A database that is ahead of the
    /// WAL is valid only if its applied index equals this index. That happens if power fails after the snapshot is
    /// installed but before the WAL is reset.
    pub received: Option<u64>,
    /// Whether no database existed, so that an empty one was created. If the WAL has entries nevertheless, the member
    /// has lost its database.
    pub created: bool,
    /// Names of the temporary files that a crash left behind. Opening the storage has removed them.
    pub removed: Vec<String>,
}

pub(super) struct Opened {
    pub(super) database: Arc<Database>,
    pub(super) size: Size,
    pub(super) recovered: Recovered,
}

/// The name of temporary database file number `n`.
pub(super) fn new_name(n: u64) -> String {
    format!("{NEW_PREFIX}{n}")
}

/// Opens the state of `identity`, or creates an empty one. Blocks the thread.
pub(super) fn open(disk: &dyn Disk, identity: Identity, cache: usize) -> Result<Opened, Error> {
    let removed = remove_unfinished(disk, |_| false)?;
    let created = !list(disk)?.iter().any(|name| name == STATE_FILE);
    if created {
        create(disk, identity, cache)?;
    }
    let (database, size, last_applied) =
        open_existing(disk, identity, cache, PageChecksums::default())?;
    let received = Header::open(&database, &database.begin_read()?)?.received()?;
    Ok(Opened {
        database,
        size,
        recovered: Recovered { mark: last_applied, received, created, removed },
    })
}

/// The member that owns the state. Blocks the thread.
pub(super) fn owner(disk: &dyn Disk) -> Result<Identity, Error> {
    let database = Arc::new(Database::open(disk, STATE_FILE, 0, PageChecksums::default())?);
    Header::open(&database, &database.begin_read()?)?.owner()
}

/// Removes the temporary files of an open storage that no installation or defragmentation uses.
pub(super) fn remove_abandoned<R: Runtime>(shared: &Shared<R>) -> Result<(), Error> {
    // Other threads create, publish and remove such files meanwhile, so each name is looked up after the listing.
    remove_unfinished(&*shared.disk, |name| shared.state().installing.contains(name)).map(drop)
}

/// Removes temporary database files that are not in use, and returns their names.
fn remove_unfinished(
    disk: &dyn Disk,
    is_in_use: impl Fn(&str) -> bool,
) -> Result<Vec<String>, Error> {
    let mut removed = list(disk)?;
    removed.retain(|name| is_new_name(name) && !is_in_use(name));
    for name in &removed {
        match disk.remove(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.map_err(io_error(name, "remove the unfinished file"))?,
        }
    }
    if !removed.is_empty() {
        disk.sync_dir().map_err(io_error(STATE_FILE, "sync the directory"))?;
    }
    Ok(removed)
}

fn list(disk: &dyn Disk) -> Result<Vec<String>, Error> {
    disk.list().map_err(io_error(STATE_FILE, "list the directory"))
}

/// Opens `state.redb` and checks its owner.
pub(super) fn open_existing(
    disk: &dyn Disk,
    identity: Identity,
    cache: usize,
    pages: PageChecksums,
) -> Result<(Arc<Database>, Size, Option<LastApplied>), Error> {
    let database = Arc::new(Database::open(disk, STATE_FILE, cache, pages)?);
    // The format is checked before the other tables are opened, because a newer format may have different tables.
    Header::open(&database, &database.begin_read()?)?.verify(identity)?;
    let view = database.view()?;
    let last_applied = view.last_applied()?;
    let size = Size { total: database.len()?, stored: view.stored()?, peak: view.peak()? };
    drop(view);
    Ok((database, size, last_applied))
}

/// Replaces `state.redb` with the finished and closed database `name`.
pub(super) fn publish(disk: &dyn Disk, name: &str) -> Result<(), Error> {
    disk.rename(name, STATE_FILE).map_err(io_error(name, "rename the file"))?;
    disk.sync_dir().map_err(io_error(STATE_FILE, "sync the directory"))
}

/// Creates an empty state under a temporary name first, so that a crash cannot leave an incomplete database under the
/// final name.
fn create(disk: &dyn Disk, identity: Identity, cache: usize) -> Result<(), Error> {
    let name = new_name(0);
    let database = Database::create(disk, &name, cache)?;
    database.initialize(identity)?;
    database.sync()?;
    database.close()?;
    publish(disk, &name)
}

fn is_new_name(name: &str) -> bool {
    name.strip_prefix(NEW_PREFIX)
        .is_some_and(|n| !n.is_empty() && n.bytes().all(|byte| byte.is_ascii_digit()))
}
