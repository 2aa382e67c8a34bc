//! A consistent view of the durable state that can be read repeatedly.

use std::sync::Arc;

use bytes::Bytes;
use detcd_config::Sizes;
use detcd_machine::{MetaKey, Revision, Row, RowRef};
use detcd_runtime::Runtime;
use openraft_rt::AsyncRuntime;

use super::error::{Error, damaged};
use super::files::STATE_FILE;
use super::history::{History, after, stored_bytes};
use super::last_applied::LastApplied;
use super::shared::Shared;

/// Receives the rows of a chunk in revision order.
pub trait Collect: Default + Send + 'static {
    fn add(&mut self, revision: Revision, row: RowRef<'_>);
}

impl Collect for Vec<(Revision, Row)> {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        self.push((revision, row.to_row()));
    }
}

/// A consistent view of the durable state. The view keeps its segments on the disk.
///
/// The rows of each chunk are collected in a `C` on the thread that reads them.
pub struct Pinned<R: Runtime, C: Collect> {
    shared: Arc<Shared<R>>,
    last_applied: LastApplied,
    meta: Vec<(MetaKey, Bytes)>,
    history: Arc<History>,
    bounds: Extent,
    /// Whether a call was cancelled or has failed.
    is_interrupted: bool,
    /// The next chunk, which is already being read while the caller uses the previous one.
    ahead: Option<Reading<R, C>>,
}

type Reading<R, C> = <R as AsyncRuntime>::JoinHandle<Result<Chunk<C>, Error>>;

/// The progress of one scan over all rows.
#[derive(Clone, Copy, Default)]
struct Pass {
    next: Revision,
    read: Extent,
}

/// A number of rows, and their stored size in bytes before compression.
#[derive(Debug, Clone, Copy, Default)]
pub struct Extent {
    pub rows: u64,
    pub bytes: u64,
}

struct Chunk<C> {
    pass: Pass,
    /// The rows of this chunk; `None` if the scan is complete.
    rows: Option<C>,
}

#[derive(Debug, Clone, Copy)]
pub struct ChunkSize {
    pub rows: usize,
    pub bytes: usize,
}

impl ChunkSize {
    pub(super) fn of(sizes: &Sizes) -> Self {
        Self { rows: sizes.chunk_rows, bytes: sizes.chunk_bytes }
    }
}

impl<R: Runtime, C: Collect> Pinned<R, C> {
    pub(super) fn open(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        let view = shared.database()?.view();
        let bounds = Extent { rows: view.history.sum(|it| it.totals.rows), bytes: view.stored() };
        let (history, meta) = (view.history, view.meta.to_vec());
        let last_applied = view.last_applied.ok_or(Error::Empty)?;
        Ok(Self { shared, last_applied, meta, history, bounds, is_interrupted: false, ahead: None })
    }

    pub fn last_applied(&self) -> &LastApplied {
        &self.last_applied
    }

    #[deprecated(note = "use `last_applied`")]
    pub fn mark(&self) -> &LastApplied {
        self.last_applied()
    }

    pub fn meta(&self) -> &[(MetaKey, Bytes)] {
        &self.meta
    }

    /// Upper bounds for the number and size of the rows in this view. If a damaged database holds more, `rows` fails
    /// instead of exceeding the bounds.
    pub fn bounds(&self) -> Extent {
        self.bounds
    }

    /// Returns the next rows. `None` means that the pass over all rows is complete. The next call begins a new pass.
    pub async fn rows(&mut self, size: ChunkSize) -> Result<Option<C>, Error> {
        if std::mem::replace(&mut self.is_interrupted, true) {
            return Err(Error::Interrupted);
        }
        let reading = self.ahead.take().unwrap_or_else(|| self.read(Pass::default(), size));
        let Chunk { pass, rows } = reading.await.map_err(|_| Error::Interrupted)??;
        self.ahead = rows.is_some().then(|| self.read(pass, size));
        self.is_interrupted = false;
        Ok(rows)
    }

    fn read(&self, pass: Pass, size: ChunkSize) -> Reading<R, C> {
        let (shared, history, bounds) =
            (Arc::clone(&self.shared), Arc::clone(&self.history), self.bounds);
        R::spawn(async move {
            let read = || {
                let (shared, history) = (Arc::clone(&shared), Arc::clone(&history));
                R::blocking(move || shared.guard(|| pass.advance(&history, bounds, size)))
            };
            shared.repairing(read).await
        })
    }
}

impl Pass {
    fn advance<C: Collect>(
        mut self,
        history: &History,
        bounds: Extent,
        size: ChunkSize,
    ) -> Result<Chunk<C>, Error> {
        let mut rows = None::<C>;
        history.chunk(self.next, size, |revision, row| {
            rows.get_or_insert_default().add(revision, row);
            self.next = after(revision);
            self.read.rows += 1;
            self.read.bytes += stored_bytes(row);
        })?;
        if self.read.rows > bounds.rows || self.read.bytes > bounds.bytes {
            return Err(damaged(STATE_FILE, "the rows exceed the totals of the last commit"));
        }
        Ok(Chunk { pass: self, rows })
    }
}
