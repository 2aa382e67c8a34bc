//! The handle through which other parts of the member use the storage.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use detcd_machine::{Change, Revision, Row};
use detcd_runtime::{Disk, Runtime};
use openraft_rt::WatchReceiver;

use super::Options;
use super::catch_panic::blocking;
use super::database::Database;
use super::error::{Error, damaged};
use super::files::STATE_FILE;
use super::flusher::Flusher;
use super::install::SnapshotWriter;
use super::last_applied::{Identity, LastApplied};
use super::meter::StorageMeter;
use super::open::{self, Recovered};
use super::pinned::{Collect, Pinned};
use super::root::Format;
use super::rows::Lookup;
use super::shared::{Receiver, Shared};
use super::snapshot::SnapshotReader;

/// A larger read goes to a blocking thread even if its rows are in memory, so that it does not delay other tasks.
const DIRECT_ROWS_MAX: usize = 16;

/// A handle to the durable state of a member. All clones refer to the same state.
pub struct Storage<R: Runtime> {
    pub(super) shared: Arc<Shared<R>>,
}

impl<R: Runtime> Clone for Storage<R> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<R: Runtime> fmt::Debug for Storage<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Storage").field("identity", &self.shared.identity).finish_non_exhaustive()
    }
}

impl<R: Runtime> Storage<R> {
    /// Opens the state on `disk`, or creates an empty one.
    ///
    /// `log_durable` contains the last durable index of the member's log. The [module](super) explains why commits
    /// never go beyond this index.
    pub async fn open(
        disk: Arc<dyn Disk>,
        identity: Identity,
        options: Options,
        log_durable: Receiver<R, Option<u64>>,
    ) -> Result<(Self, Recovered), Error> {
        let (status, database, recovered) = blocking::<R, _>(move || {
            let (database, recovered) = open::open(disk, identity, &options.sizes)?;
            Ok((database.status()?, Arc::new(database), recovered))
        })
        .await?;
        let last_applied = recovered.mark.clone();
        let shared = Arc::new(Shared::new(identity, options, database, status, last_applied));
        let flusher = Flusher::new(Arc::clone(&shared), log_durable);
        let storage = Self { shared: Arc::clone(&shared) };
        // The storage has already reported a fatal error.
        let upkeep = async move { drop(storage.keep_up().await) };
        let tasks = vec![R::spawn(flusher.run()), R::spawn(upkeep)];
        shared.state().tasks = tasks;
        Ok((Self { shared }, recovered))
    }

    /// The member that owns the state on `disk`.
    pub async fn identify(disk: Arc<dyn Disk>) -> Result<Identity, Error> {
        blocking::<R, _>(move || open::owner(&*disk)).await
    }

    pub fn format(&self) -> Format {
        self.shared.state().status.format
    }

    /// Changes the format of the directory atomically. A change to [`Format::Redb`] copies all rows, and commits wait
    /// meanwhile. After [`Error::Full`], the storage continues in its old format.
    pub async fn set_format(&self, format: Format) -> Result<(), Error> {
        if self.format() == format {
            return Ok(());
        }
        self.change(move |database| database.rewrite_root(format)).await
    }

    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    pub fn meter(&self) -> &StorageMeter {
        &self.shared.meter
    }

    /// Buffers the changes of applied log entries in memory until the next database commit. `last_applied` names the
    /// last of those entries.
    ///
    /// The changes are readable at once. They become durable later, all in the same commit. Call this in log order,
    /// even for entries without changes, because the stored applied index must advance. For changes that belong to no
    /// entry, such as those of a compaction step, repeat the previous `last_applied`.
    pub fn stage(&self, last_applied: LastApplied, changes: Vec<Change>) {
        let options = &self.shared.options;
        let mut state = self.shared.state();
        let index = last_applied.position.index;
        if let Some(applied) = state.applied {
            assert!(applied <= index, "index {index} was staged after index {applied}");
        }
        state.applied = Some(index);
        let was_idle = state.queue.due_at().is_none();
        let was_urgent = state.queue.is_urgent(options);
        let sequence = state.queue.sequence() + 1;
        state.rows.stage(sequence, &changes);
        state.queue.push(last_applied, changes, options.flush_interval);
        if was_idle || (!was_urgent && state.queue.is_urgent(options)) {
            self.shared.wake.notify_one();
        }
    }

    /// Applies backpressure: waits until the uncommitted changes fit within their size limit. Also returns after the
    /// storage has failed or stopped.
    pub async fn room(&self) {
        let has_room =
            || self.shared.state().queue.pending_bytes() <= self.shared.options.sizes.pending_bytes;
        if has_room() {
            return;
        }
        let mut progress = self.shared.progress();
        loop {
            // Mark the watch channel as seen before checking the size, so that a commit after the check still wakes
            // `changed()` below.
            let is_running = {
                let progress = progress.borrow_and_update();
                progress.failed.is_none() && !progress.stopped
            };
            if !is_running || has_room() {
                return;
            }
            if progress.changed().await.is_err() {
                return;
            }
        }
    }

    /// The row at `revision` if it is in memory. Never reads the disk.
    pub fn cached(&self, revision: Revision) -> Option<Row> {
        match self.shared.state().rows.lookup(revision) {
            Lookup::Row(row) => Some(row),
            Lookup::Removed | Lookup::Unknown => None,
        }
    }

    /// Returns the rows at `revisions`. The result omits rows that do not exist.
    pub async fn fetch(&self, revisions: Vec<Revision>) -> Result<BTreeMap<Revision, Row>, Error> {
        self.shared.check()?;
        let (mut found, missing, epoch) = self.lookup(revisions);
        if self.read_cheaply(&missing, epoch, &mut found) {
            return Ok(found);
        }
        let read = || {
            let (storage, missing) = (self.clone(), missing.clone());
            R::blocking(move || storage.read_all(missing, epoch))
        };
        let mut rest = self.shared.repairing(read).await?;
        found.append(&mut rest);
        Ok(found)
    }

    /// The rows at `revisions`, all of which must exist. A missing row shows that the database is damaged.
    pub async fn fetch_all(
        &self,
        revisions: Vec<Revision>,
    ) -> Result<BTreeMap<Revision, Row>, Error> {
        let count = revisions.len();
        let rows = self.fetch(revisions).await?;
        if rows.len() == count {
            return Ok(rows);
        }
        let reason = format!("{} of {count} rows are missing", count - rows.len());
        self.shared.note(Err(damaged(STATE_FILE, &reason)))
    }

    /// Returns the row at `revision`, if there is one. Blocks the thread, so call this inside [`Runtime::blocking`].
    pub fn read(&self, revision: Revision) -> Result<Option<Row>, Error> {
        self.shared.check()?;
        let (mut found, missing, epoch) = self.lookup(vec![revision]);
        if !missing.is_empty() {
            found = self.read_all(missing, epoch)?;
        }
        Ok(found.remove(&revision))
    }

    /// Commits all buffered changes now, and returns the last applied entry that is durable. The commit may also
    /// include changes that were added during this call.
    pub async fn flush(&self) -> Result<LastApplied, Error> {
        let wanted = self.shared.state().queue.want();
        self.shared.wake.notify_one();
        let mut progress = self.shared.progress();
        loop {
            self.shared.check()?;
            {
                let progress = progress.borrow_and_update();
                if progress.sequence >= wanted {
                    return progress.last_applied.clone().ok_or(Error::Empty);
                }
            }
            progress.changed().await.map_err(|_| Error::Stopped)?;
        }
    }

    /// The last applied entry and the membership, as of the last durable commit.
    pub fn durable(&self) -> Option<LastApplied> {
        self.shared.now().last_applied
    }

    /// Makes all staged changes durable and opens a consistent view to send as a snapshot.
    pub async fn snapshot(&self) -> Result<SnapshotReader<R>, Error> {
        self.flush().await?;
        SnapshotReader::open(Arc::clone(&self.shared))
    }

    /// Makes all staged changes durable and opens a consistent view that can be read repeatedly.
    pub async fn pinned<C: Collect>(&self) -> Result<Pinned<R, C>, Error> {
        self.flush().await?;
        Pinned::open(Arc::clone(&self.shared))
    }

    /// The revision up to which a snapshot can [omit](SnapshotReader::build_on) rows, because this storage has them
    /// from its log or from an interrupted transfer.
    pub fn snapshot_base(&self) -> Option<Revision> {
        self.shared.bases.offer(&self.shared.database().ok()?.history())
    }

    /// Whether the last snapshot failed because its sender has other rows, which no compaction up to `compacted`
    /// explains. If so, the next snapshot is compared again. Otherwise it comes whole.
    pub fn take_contradiction(&self, compacted: i64) -> bool {
        self.shared.bases.take_contradiction(compacted)
    }

    /// Starts to receive a snapshot, which replaces the state when it is complete.
    pub async fn install(&self) -> Result<SnapshotWriter<R>, Error> {
        SnapshotWriter::begin(Arc::clone(&self.shared))
    }

    /// Returns the size of all files after the last commit, and [`used_bytes`](Self::used_bytes) capped at that size.
    pub fn size(&self) -> (u64, u64) {
        let total = self.shared.state().status.file_bytes;
        (total, self.used_bytes().min(total))
    }

    /// Returns the total and the used size in etcd's sense, in whole pages. The used size counts towards the quota, and
    /// the total also has the removed rows whose space is not free yet. Both are measured before compression.
    pub fn size_like_etcd(&self) -> (u64, u64) {
        const PAGE_BYTES: u64 = 4096;
        let used = self.used_bytes();
        let total = used + self.shared.state().status.removed;
        (total.next_multiple_of(PAGE_BYTES), used.next_multiple_of(PAGE_BYTES))
    }

    /// Total size of keys and values, including staged changes.
    pub fn used_bytes(&self) -> u64 {
        let state = self.shared.state();
        state.status.stored.saturating_add(state.queue.pending_bytes() as u64)
    }

    /// Waits until the storage fails.
    pub async fn failed(&self) -> Error {
        let mut progress = self.shared.progress();
        loop {
            if let Some(reason) = &progress.borrow_and_update().failed {
                return Error::Failed(Arc::clone(reason));
            }
            if progress.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Commits the staged changes whose log entries are durable, stops the flusher and closes the database.
    pub async fn stop(&self) {
        let tasks = {
            let mut state = self.shared.state();
            state.stopping = true;
            std::mem::take(&mut state.tasks)
        };
        if tasks.is_empty() {
            return;
        }
        self.shared.wake.notify_one();
        self.shared.registry.wake.notify_one();
        for task in tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a task of the storage failed");
            }
        }
        let _turn = self.shared.turn.lock().await;
        self.shared.bases.clear();
        let (is_healthy, database) = (self.shared.check().is_ok(), self.shared.finish());
        // `work` reports a failure.
        _ = self
            .work(move |_| database.filter(|_| is_healthy).map_or(Ok(()), |it| it.close()))
            .await;
    }

    /// Changes the root between two commits. The step is completed even if the caller is cancelled.
    pub(super) async fn change(
        &self,
        step: impl FnOnce(&Database) -> Result<(), Error> + Send + 'static,
    ) -> Result<(), Error> {
        let turn = Arc::clone(&self.shared.turn).lock_owned().await;
        self.shared.check_running()?;
        self.work(move |shared| {
            let (_turn, database) = (turn, shared.database()?);
            let status = step(&database).and_then(|()| database.status())?;
            shared.state().status.update(status);
            Ok(())
        })
        .await
    }

    /// Runs blocking work on the open database. A fatal error marks the storage as failed.
    pub(super) async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared<R>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let shared = Arc::clone(&self.shared);
        R::blocking(move || shared.guard(|| work(&shared))).await
    }

    /// Looks `revisions` up in memory. Returns the rows that were found, the revisions that must be read from the
    /// database, and the cache's epoch. `Rows::keep` later uses the epoch to avoid caching rows that were removed in
    /// the meantime.
    pub(super) fn lookup(
        &self,
        revisions: Vec<Revision>,
    ) -> (BTreeMap<Revision, Row>, Vec<Revision>, u64) {
        let mut found = BTreeMap::new();
        let mut missing = Vec::new();
        let mut state = self.shared.state();
        for revision in revisions {
            match state.rows.lookup(revision) {
                Lookup::Row(row) => {
                    found.insert(revision, row);
                }
                Lookup::Unknown => missing.push(revision),
                Lookup::Removed => {}
            }
        }
        (found, missing, state.rows.epoch())
    }

    /// Reads rows from the database. Call this after the lookup in memory. In the opposite order, both lookups could
    /// miss a row that a commit moves from memory to the database in between.
    fn read_all(
        &self,
        mut revisions: Vec<Revision>,
        epoch: u64,
    ) -> Result<BTreeMap<Revision, Row>, Error> {
        revisions.sort_unstable();
        let (history, mut found) = (self.shared.database()?.history(), Vec::new());
        self.shared
            .guard(|| history.visit(&revisions, |at, row| found.push((at, row.to_row()))))?;
        self.cache(found.len(), found.iter().cloned(), epoch);
        Ok(found.into_iter().collect())
    }

    /// Adds the `missing` rows to `found`, and returns true, if that needs no blocking read.
    pub(super) fn read_cheaply(
        &self,
        missing: &[Revision],
        epoch: u64,
        found: &mut BTreeMap<Revision, Row>,
    ) -> bool {
        if missing.is_empty() {
            return true;
        }
        let Some(mut rest) = self.read_directly(missing) else { return false };
        if self.shared.state().rows.admits_cheap_read() {
            self.cache(rest.len(), rest.iter().map(|(at, row)| (*at, row.clone())), epoch);
        }
        found.append(&mut rest);
        true
    }

    /// Reads a few rows from the operating system's cache. A switch to another thread would cost more than the read.
    fn read_directly(&self, revisions: &[Revision]) -> Option<BTreeMap<Revision, Row>> {
        let database =
            self.shared.database().ok().filter(|_| revisions.len() <= DIRECT_ROWS_MAX)?;
        let history = database.history();
        revisions.iter().map(|at| Some((*at, history.cached_row(*at)?))).collect()
    }

    /// Caches `rows`, which belong to a read of `read_rows` rows.
    pub(super) fn cache(
        &self,
        read_rows: usize,
        rows: impl Iterator<Item = (Revision, Row)>,
        epoch: u64,
    ) {
        // Large reads are not cached, because they would evict most other rows.
        if read_rows <= self.shared.options.sizes.chunk_rows.div_ceil(2) {
            self.shared.state().rows.keep(epoch, rows);
        }
    }
}
