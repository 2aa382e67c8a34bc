//! A consistent view of the durable state that can be read repeatedly.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision, Row, RowRef};
use detcd_runtime::Runtime;
use openraft_rt::AsyncRuntime;

use super::checksum::Checksum;
use super::error::Error;
use super::last_applied::LastApplied;
use super::shared::Shared;
use super::view::View;

/// Receives the rows of a chunk in revision order.
pub trait Collect: Default + Send + 'static {
    fn add(&mut self, revision: Revision, row: RowRef<'_>);
}

impl Collect for Vec<(Revision, Row)> {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        self.push((revision, row.to_row()));
    }
}

/// A consistent view of the durable state. The database cannot reuse pages that an open view needs, so its file grows
/// while a view stays open.
///
/// The rows of each chunk are collected in a `C` on the thread that reads them.
pub struct Pinned<R: Runtime, C: Collect> {
    shared: Arc<Shared<R>>,
    last_applied: LastApplied,
    meta: Vec<(MetaKey, Bytes)>,
    pass: Pass,
    /// The next chunk, which is already being read while the caller uses the previous one.
    ahead: Option<Reading<R, C>>,
}

type Reading<R, C> = <R as AsyncRuntime>::JoinHandle<Result<Chunk<C>, Error>>;

/// The progress of one scan over all rows.
struct Pass {
    /// The read transaction; `None` while a background task is using it to read a chunk.
    view: Option<View>,
    last: Option<Revision>,
    bounds: Extent,
    read: Extent,
    sum: Checksum,
}

/// A number of rows, and their stored size in bytes, including the revisions that are their database keys.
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

impl<R: Runtime, C: Collect> Pinned<R, C> {
    pub(super) async fn open(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        let inner = Arc::clone(&shared);
        let (last_applied, meta, bounds, view) = R::blocking(move || {
            inner.guard(|| {
                let view = inner.view()?;
                let last_applied = view.last_applied()?.ok_or(Error::Empty)?;
                let meta: Vec<_> = view.meta()?.collect::<Result<_, _>>()?;
                let bounds = Extent { rows: view.count_rows()?, bytes: view.stored()? };
                Ok((last_applied, meta, bounds, view))
            })
        })
        .await?;
        let pass = Pass::begin(Some(view), bounds, &meta);
        Ok(Self { shared, last_applied, meta, pass, ahead: None })
    }

    pub fn last_applied(&self) -> &LastApplied {
        &self.last_applied
    }

    /// The earlier name of [`last_applied`](Self::last_applied).
    pub fn mark(&self) -> &LastApplied {
        self.last_applied()
    }

    pub fn meta(&self) -> &[(MetaKey, Bytes)] {
        &self.meta
    }

    /// Upper bounds for the number and size of the rows in this view. If a damaged database holds more, `rows` fails
    /// instead of exceeding the bounds.
    pub fn bounds(&self) -> Extent {
        self.pass.bounds
    }

    /// Returns the next rows. `None` means that the pass over all rows is complete and that the checksum of the whole
    /// state is correct. The next call begins a new pass.
    pub async fn rows(&mut self, size: ChunkSize) -> Result<Option<C>, Error> {
        let reading = match self.ahead.take() {
            Some(reading) => reading,
            None => self.read(size)?,
        };
        let Chunk { pass, rows } = reading.await.map_err(|_| Error::Interrupted)??;
        if rows.is_some() {
            self.pass = pass;
            self.ahead = Some(self.read(size)?);
        } else {
            self.pass = Pass::begin(pass.view, pass.bounds, &self.meta);
        }
        Ok(rows)
    }

    fn read(&mut self, size: ChunkSize) -> Result<Reading<R, C>, Error> {
        let view = self.pass.view.take().ok_or(Error::Interrupted)?;
        let pass = Pass { view: None, ..self.pass };
        let shared = Arc::clone(&self.shared);
        Ok(R::spawn(R::blocking(move || shared.guard(|| pass.advance(view, size)))))
    }
}

impl Pass {
    fn begin(view: Option<View>, bounds: Extent, meta: &[(MetaKey, Bytes)]) -> Self {
        let mut sum = Checksum::default();
        meta.iter().for_each(|(key, value)| sum.add(View::sum_of_meta(key, value)));
        Self { view, last: None, bounds, read: Extent::default(), sum }
    }

    fn advance<C: Collect>(mut self, view: View, size: ChunkSize) -> Result<Chunk<C>, Error> {
        let from = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rows = C::default();
        let mut bytes = 0;
        let add = |revision, row: RowRef<'_>, stored: &[u8]| {
            rows.add(revision, row);
            (revision, Checksum::of(stored), stored.len())
        };
        let before = self.read.rows;
        for entry in view.map_rows(from, Bound::Unbounded, add)?.take(size.rows) {
            let (revision, sum, stored_bytes) = entry?;
            self.read.rows += 1;
            self.read.bytes += (revision.to_bytes().len() + stored_bytes) as u64;
            self.sum.add(sum);
            self.last = Some(revision);
            bytes += stored_bytes;
            if bytes >= size.bytes {
                break;
            }
        }
        if self.read.rows > self.bounds.rows || self.read.bytes > self.bounds.bytes {
            return Err(view.damaged("the rows exceed the totals of the last commit"));
        }
        let is_complete = self.read.rows == before;
        if is_complete {
            view.verify_count(self.read.rows)?;
            view.verify_sum(self.sum)?;
        }
        Ok(Chunk { pass: Self { view: Some(view), ..self }, rows: (!is_complete).then_some(rows) })
    }
}
