//! Creates a complete database in an empty directory, for example from a snapshot file.

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision, RowRef};
use detcd_runtime::Disk;

use super::database::{Database, damaged};
use super::delta::Delta;
use super::error::Error;
use super::last_applied::{Identity, LastApplied};
use super::open::{STATE_FILE, new_name, publish};

/// Maximum number of row bytes written between two syncs. The limit saves memory, because the database keeps a record
/// of every page that was written since the last sync.
const UNSYNCED_BYTES_MAX: usize = 32 << 20;
/// Rows are written in chunks of this size.
const CHUNK_BYTES: usize = 1 << 20;
/// Size of the database cache in bytes. Appending needs only the last pages.
const CACHE_BYTES: usize = 4 << 20;

/// A database under construction. It is marked as if it had been installed from a leader's snapshot, because only then
/// may a member start with a database that is ahead of its log. [`finish`](Self::finish) gives the file its final name.
pub struct StateBuilder<'a> {
    disk: &'a dyn Disk,
    database: Database,
    delta: Delta,
    unsynced_bytes: usize,
}

impl<'a> StateBuilder<'a> {
    /// Creates the database for the member `identity`. All methods of this type block the thread.
    pub fn new(disk: &'a dyn Disk, identity: Identity) -> Result<Self, Error> {
        let names = disk.list().map_err(super::database::io_error(STATE_FILE, "list"))?;
        if names.iter().any(|name| name == STATE_FILE) {
            return Err(damaged(STATE_FILE, "a database already exists"));
        }
        let database = Database::create(disk, &new_name(0), CACHE_BYTES)?;
        database.initialize(identity)?;
        Ok(Self { disk, database, delta: Delta::default(), unsynced_bytes: 0 })
    }

    pub fn meta(&mut self, meta: impl IntoIterator<Item = (MetaKey, Bytes)>) {
        self.delta.meta.extend(meta.into_iter().map(|(key, value)| (key, Some(value))));
    }

    /// Adds a row. Rows must be added in the order of their revisions.
    pub fn row(&mut self, revision: Revision, row: RowRef<'_>) -> Result<(), Error> {
        self.delta.sealed.seal(revision, row);
        if self.delta.sealed.bytes() >= CHUNK_BYTES {
            self.unsynced_bytes += self.delta.sealed.bytes();
            self.database.write(&std::mem::take(&mut self.delta))?;
        }
        if self.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.database.sync()?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// Stores `last_applied`, makes the database durable, and gives the file its final name.
    pub fn finish(self, last_applied: &LastApplied) -> Result<(), Error> {
        self.database.note_received(last_applied.position.index)?;
        self.database.commit(&self.delta, last_applied)?;
        self.database.close()?;
        publish(self.disk, &new_name(0))
    }
}
