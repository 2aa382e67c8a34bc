//! Data shared by the handle, the flusher and snapshot transfers.

use std::sync::{Arc, Mutex, MutexGuard};

use detcd_runtime::{Disk, Runtime};
use openraft_rt::{AsyncRuntime, Watch, WatchReceiver, WatchSender};
use tokio::sync::Notify;

use super::Options;
use super::catch_panic::guarded;
use super::database::{Database, Status};
use super::delta::Delta;
use super::error::{Error, SnapshotError};
use super::files::Registry;
use super::last_applied::{Identity, LastApplied};
use super::meter::StorageMeter;
use super::queue::Queue;
use super::receive::Bases;
use super::rows::Rows;

pub(super) type Receiver<R, T> = <<R as AsyncRuntime>::Watch as Watch>::Receiver<T>;
type Sender<R, T> = <<R as AsyncRuntime>::Watch as Watch>::Sender<T>;

/// What is durable, and whether the storage still works. Tasks can wait for changes.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    pub(super) sequence: u64,
    pub(super) last_applied: Option<LastApplied>,
    pub(super) failed: Option<Arc<str>>,
    /// Whether damaged data has caused the failure.
    pub(super) is_damaged: bool,
    /// Whether the storage has stopped, so that no further change will become durable.
    pub(super) stopped: bool,
}

pub(super) struct Shared<R: Runtime> {
    pub(super) identity: Identity,
    pub(super) options: Options,
    pub(super) meter: StorageMeter,
    state: Mutex<State<R>>,
    /// Wakes the flusher to check the queue.
    pub(super) wake: Notify,
    /// Held while changes are committed, or while the root is replaced.
    pub(super) turn: Arc<tokio::sync::Mutex<()>>,
    /// Held while segments are rewritten.
    pub(super) copying: Arc<tokio::sync::Mutex<()>>,
    /// Held while blocks are fetched from other members.
    pub(super) fetching: tokio::sync::Mutex<()>,
    /// Each step that waits for the rows of a damaged block holds a clone.
    pub(super) awaiting_rows: Arc<()>,
    pub(super) registry: Arc<Registry>,
    pub(super) bases: Bases,
    progress: Receiver<R, Progress>,
    /// Dropping the disk unlocks the directory. This field comes last, so that `state` drops the database first.
    /// An open reader can still keep the database open for longer.
    _disk: Arc<dyn Disk>,
}

pub(super) struct State<R: Runtime> {
    /// The open database; `None` after the storage has stopped.
    pub(super) database: Option<Arc<Database>>,
    pub(super) rows: Rows,
    pub(super) queue: Queue<R::Instant>,
    pub(super) status: Status,
    pub(super) stopping: bool,
    pub(super) tasks: Vec<R::JoinHandle<()>>,
    pub(super) defragments: Defragments,
    /// The log index of the last staged entry or installed snapshot.
    pub(super) applied: Option<u64>,
    progress: Sender<R, Progress>,
}

#[derive(Debug, Default)]
pub(super) struct Defragments {
    /// Number of defragmentations started so far.
    pub(super) begun: u64,
    /// The sequence number of the last completed defragmentation.
    pub(super) done: u64,
}

impl<R: Runtime> Shared<R> {
    pub(super) fn new(
        identity: Identity,
        options: Options,
        database: Arc<Database>,
        status: Status,
        last_applied: Option<LastApplied>,
    ) -> Self {
        let applied = last_applied.as_ref().map(|last_applied| last_applied.position.index);
        let (sender, progress) =
            R::Watch::channel(Progress { last_applied, ..Progress::default() });
        let (disk, registry) = (Arc::clone(&database.disk), Arc::clone(&database.registry));
        let state = State {
            database: Some(database),
            rows: Rows::new(options.sizes.row_cache_bytes),
            queue: Queue::new(),
            status,
            stopping: false,
            tasks: Vec::new(),
            defragments: Defragments::default(),
            applied,
            progress: sender,
        };
        Self {
            _disk: disk,
            registry,
            bases: Bases::default(),
            identity,
            options,
            meter: StorageMeter::default(),
            state: Mutex::new(state),
            wake: Notify::new(),
            turn: Arc::default(),
            copying: Arc::default(),
            fetching: tokio::sync::Mutex::default(),
            awaiting_rows: Arc::default(),
            progress,
        }
    }

    /// Locks the state. The holder must be quick and must not wait for anything.
    pub(super) fn state(&self) -> MutexGuard<'_, State<R>> {
        self.state.lock().expect("nobody panics while changing the state")
    }

    pub(super) fn progress(&self) -> Receiver<R, Progress> {
        self.progress.clone()
    }

    pub(super) fn now(&self) -> Progress {
        self.progress.borrow_watched().clone()
    }

    /// Returns an error if the storage has failed or stopped.
    pub(super) fn check(&self) -> Result<(), Error> {
        let progress = self.progress.borrow_watched();
        match &progress.failed {
            Some(reason) => Err(Error::Failed(Arc::clone(reason))),
            None if progress.stopped => Err(Error::Stopped),
            None => Ok(()),
        }
    }

    /// Like [`Self::check`], but also fails while the storage is stopping.
    pub(super) fn check_running(&self) -> Result<(), Error> {
        self.check()?;
        if self.state().stopping { Err(Error::Stopped) } else { Ok(()) }
    }

    pub(super) fn database(&self) -> Result<Arc<Database>, Error> {
        self.check()?;
        self.state().database.clone().ok_or(Error::Stopped)
    }

    /// Runs blocking work on the open database. A fatal error marks the storage as failed.
    pub(super) fn guard<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        self.note(guarded(work))
    }

    /// Returns `result` unchanged. A fatal error marks the storage as failed.
    pub(super) fn note<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if let Some(error) = result.as_ref().err().filter(|error| error.is_fatal()) {
            self.fail(error);
        }
        result
    }

    /// Prevents all further writes and reports `error` to everyone who uses this storage.
    pub(super) fn fail(&self, error: &Error) {
        let reason: Arc<str> = error.to_string().into();
        let state = self.state();
        let first = state.progress.send_if_modified(|progress| {
            let first = progress.failed.is_none();
            progress.is_damaged |= first && error.is_damage();
            progress.failed.get_or_insert(Arc::clone(&reason));
            first
        });
        drop(state);
        if first {
            tracing::error!(%reason, "storage failed");
            self.wake.notify_one();
            self.registry.wake.notify_one();
        }
    }

    /// Records that the batches up to `sequence` are durable. `last_applied` is the last log entry that they contain.
    pub(super) fn settle(
        &self,
        sequence: u64,
        last_applied: LastApplied,
        delta: &Delta,
        status: Status,
    ) {
        // A member that follows the log again needs no interrupted snapshot.
        if self.now().last_applied.is_none_or(|it| it.position != last_applied.position) {
            self.bases.clear();
        }
        let mut state = self.state();
        state.rows.settle(sequence, delta);
        state.queue.settle();
        let is_queued = state.queue.first_index().is_some();
        assert!(is_queued || !state.rows.has_pending(), "a row waits for no commit");
        state.status.update(status);
        state.advance(sequence, last_applied);
    }

    /// Records that a snapshot has replaced the state. Staged changes are dropped, because the snapshot contains them.
    pub(super) fn replace(&self, last_applied: LastApplied, status: Status) {
        self.bases.clear();
        let mut state = self.state();
        let cache = state.rows.clear();
        state.queue.clear();
        state.status.update(status);
        state.applied = Some(last_applied.position.index);
        let sequence = state.queue.sequence();
        state.advance(sequence, last_applied);
        drop((state, cache));
    }

    /// Refuses a snapshot that is older than the applied state.
    pub(super) fn check_not_behind(&self, last_applied: &LastApplied) -> Result<(), Error> {
        let found = last_applied.position.index;
        match self.state().applied {
            Some(applied) if found < applied => {
                Err(SnapshotError::Behind { found, applied }.into())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Prevents all further writes, and returns the database so that the caller can close it.
    pub(super) fn finish(&self) -> Option<Arc<Database>> {
        let mut state = self.state();
        state.progress.send_if_modified(|progress| {
            progress.stopped = true;
            true
        });
        state.database.take()
    }
}

impl<R: Runtime> State<R> {
    fn advance(&mut self, sequence: u64, last_applied: LastApplied) {
        self.progress.send_if_modified(|progress| {
            assert!(progress.sequence <= sequence, "batch {sequence} is committed too late");
            let index = last_applied.position.index;
            let before = progress.last_applied.as_ref().map_or(0, |last| last.position.index);
            assert!(before <= index, "the durable state went back from index {before} to {index}");
            progress.sequence = sequence;
            progress.last_applied = Some(last_applied);
            true
        });
    }
}
