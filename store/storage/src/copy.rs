//! Copies the database for a defragmentation while the member keeps writing.

use std::ops::Bound;
use std::sync::Arc;

use detcd_machine::{Revision, RowRef};
use detcd_runtime::Runtime;
use tokio::sync::OwnedMutexGuard;

use super::checksum::Checksum;
use super::database::Database;
use super::delta::Delta;
use super::error::Error;
use super::last_applied::LastApplied;
use super::open::{self, new_name};
use super::page_checksums::PageChecksums;
use super::shared::Shared;

/// Maximum size of the copy's page cache in bytes.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// The copy gets a durable redb commit after about this many plain fsyncs. That limits memory use, because redb keeps a
/// record of every page that was written since the last durable commit.
const WRITE_BACKS_PER_COMMIT: usize = 32;

/// Whether rows are left after a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Left {
    /// There may be more rows.
    More,
    /// The chunk reached the last row.
    Nothing,
}

/// The exclusive permit to copy the database, with the name of the copy's file. While the permit exists, the storage
/// records which rows are removed, so that the copy can remove them as well. The blocking tasks that copy own the
/// permit. So if a defragmentation is cancelled, the next one cannot begin until these tasks have ended.
pub(super) struct Ticket<R: Runtime> {
    shared: Arc<Shared<R>>,
    number: u64,
    name: String,
    _turn: OwnedMutexGuard<()>,
}

impl<R: Runtime> Ticket<R> {
    pub(super) fn new(shared: Arc<Shared<R>>, turn: OwnedMutexGuard<()>) -> Self {
        let mut state = shared.state();
        state.installs += 1;
        let name = new_name(state.installs);
        state.installing.insert(name.clone());
        state.defragments.begun += 1;
        state.defragments.removed = Some(Vec::new());
        let number = state.defragments.begun;
        drop(state);
        Self { shared, number, name, _turn: turn }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The sequence number of this copy since the storage was opened.
    pub(super) fn number(&self) -> u64 {
        self.number
    }
}

impl<R: Runtime> Drop for Ticket<R> {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        state.installing.remove(&self.name);
        state.defragments.removed = None;
    }
}

/// Changes that the copy still lacks.
pub(super) struct Chunk {
    delta: Delta,
    pub(super) left: Left,
}

/// Reads the database that is being copied. All methods of this type block the thread.
pub(super) struct Source<R: Runtime> {
    database: Arc<Database>,
    last: Option<Revision>,
    ticket: Arc<Ticket<R>>,
}

impl<R: Runtime> Source<R> {
    /// Reads the next rows, and the removals that were committed since the last call. The copy must get all chunks in
    /// order.
    pub(super) fn read(&mut self) -> Result<Chunk, Error> {
        // Take the list of removed rows before opening the read transaction. In the opposite order, this call could
        // consume a row's removal and still copy that row from the older transaction. The next call handles later
        // removals.
        let removed = self.removed()?;
        let sizes = self.ticket.shared.options.sizes;
        let view = self.database.view()?;
        let mut delta = Delta::default();
        let last = self.last;
        let copied = removed.into_iter().filter(|revision| Some(*revision) <= last);
        delta.rows.extend(copied.map(|revision| (revision, None)));

        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let sealed = &mut delta.sealed;
        let take = |revision, _: RowRef<'_>, stored: &[u8]| {
            assert!(sealed.rows() == 0 || sealed.bytes() < sizes.chunk_bytes, "the chunk is full");
            sealed.push(revision, stored);
            (revision, sealed.rows() == sizes.chunk_rows || sealed.bytes() >= sizes.chunk_bytes)
        };
        let mut left = Left::Nothing;
        for entry in view.map_rows(from, Bound::Unbounded, take)? {
            let (revision, is_full) = entry?;
            self.last = Some(revision);
            if is_full {
                left = Left::More;
                break;
            }
        }
        assert!(delta.sealed.rows() <= sizes.chunk_rows, "a chunk has too many rows");
        Ok(Chunk { delta, left })
    }

    fn removed(&self) -> Result<Vec<Revision>, Error> {
        let shared = &self.ticket.shared;
        shared.check()?;
        let mut state = shared.state();
        let current = state.database.as_ref().ok_or(Error::Stopped)?;
        if !Arc::ptr_eq(current, &self.database) {
            return Err(Error::Replaced);
        }
        let removed = state.defragments.removed.as_mut();
        Ok(std::mem::take(removed.expect("removals are noted as long as a copy is made")))
    }
}

/// A copy in progress. All methods of this type block the thread.
pub(super) struct Copy<R: Runtime> {
    target: Database,
    unsynced_bytes: usize,
    uncommitted_bytes: usize,
    // This must be the last field. Dropping the ticket lets the next copy begin, so `target` must be closed first.
    ticket: Arc<Ticket<R>>,
}

impl<R: Runtime> Copy<R> {
    /// Starts a copy of the current database.
    pub(super) fn create(ticket: Ticket<R>) -> Result<(Source<R>, Self), Error> {
        let ticket = Arc::new(ticket);
        let shared = &ticket.shared;
        let disk = &*shared.disk;
        open::remove_abandoned(shared)?;
        let database = shared.state().database.clone().ok_or(Error::Stopped)?;
        let cache = shared.options.sizes.page_cache_bytes.min(CACHE_BYTES_MAX);
        let target = Database::create(disk, &ticket.name, cache).map_err(Error::in_unused_file)?;
        target.initialize(shared.identity).map_err(Error::in_unused_file)?;
        let source = Source { database, last: None, ticket: Arc::clone(&ticket) };
        Ok((source, Self { target, unsynced_bytes: 0, uncommitted_bytes: 0, ticket }))
    }

    /// Returns a closure that fsyncs the copy, once enough unsynced bytes have accumulated. The copy is synced in small
    /// steps, because one large fsync would stall the WAL's fsyncs on the same disk.
    pub(super) fn due_write_back(&mut self) -> Option<impl FnOnce() -> Result<(), Error> + use<R>> {
        if self.unsynced_bytes < self.ticket.shared.options.sizes.unsynced_bytes {
            return None;
        }
        self.unsynced_bytes = 0;
        let write_back = self.target.write_back();
        Some(move || write_back().map_err(Error::in_unused_file))
    }

    /// Makes the copied rows durable.
    pub(super) fn sync(&mut self) -> Result<(), Error> {
        (self.unsynced_bytes, self.uncommitted_bytes) = (0, 0);
        self.target.sync().map_err(Error::in_unused_file)
    }

    pub(super) fn pages(&self) -> PageChecksums {
        self.target.pages()
    }

    /// Copies the remaining rows and the metadata, and makes the copy durable. No other task may write to the source
    /// during this call.
    pub(super) fn finish(
        mut self,
        mut source: Source<R>,
    ) -> Result<(Arc<Ticket<R>>, LastApplied), Error> {
        let mut left = Left::More;
        while left == Left::More {
            let chunk = source.read()?;
            left = chunk.left;
            self.write(chunk)?;
        }
        let view = source.database.view()?;
        let last_applied = view.last_applied()?.ok_or(Error::Empty)?;
        let received = view.received()?;
        let mut delta = Delta::default();
        for entry in view.meta()? {
            let (key, value) = entry?;
            delta.meta.insert(key, Some(value));
        }
        let (rows, sum) = complete(self.target, received, &delta, &last_applied)
            .map_err(Error::in_unused_file)?;
        view.verify_count(rows)?;
        view.verify_sum(sum)?;
        Ok((self.ticket, last_applied))
    }

    pub(super) fn write(&mut self, Chunk { delta, .. }: Chunk) -> Result<(), Error> {
        let bytes = delta.sealed.bytes();
        if delta.rows.is_empty() && bytes == 0 {
            return Ok(());
        }
        self.target.write(&delta).map_err(Error::in_unused_file)?;
        self.unsynced_bytes += bytes;
        self.uncommitted_bytes += bytes;
        if self.uncommitted_bytes / WRITE_BACKS_PER_COMMIT
            >= self.ticket.shared.options.sizes.unsynced_bytes
        {
            self.sync()?;
        }
        Ok(())
    }
}

/// Adds the metadata, makes the copy durable and closes it. Returns the number of rows and the checksum.
fn complete(
    target: Database,
    received: Option<u64>,
    delta: &Delta,
    last_applied: &LastApplied,
) -> Result<(u64, Checksum), Error> {
    if let Some(index) = received {
        target.note_received(index)?;
    }
    target.commit(delta, last_applied)?;
    let rows = target.count_rows()?;
    let sum = target.sum()?;
    target.close()?;
    Ok((rows, sum))
}
