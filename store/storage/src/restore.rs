//! Reads the whole durable state when a member starts.

use std::ops::Bound;

use bytes::Bytes;
use detcd_config::Sizes;
use detcd_machine::{Machine, MetaKey, RestoreError, Restorer, Revision, RowHeaders, RowRef};
use detcd_runtime::Runtime;
use futures_util::future::join;

use super::checksum::Checksum;
use super::database::damaged;
use super::error::Error;
use super::handle::Storage;
use super::open::STATE_FILE;
use super::pinned::{ChunkSize, Collect};
use super::shared::Shared;
use super::view::View;

/// A visitor that receives all metadata and rows of the database.
pub trait Replay: Send + 'static {
    type Rows: Collect;

    /// Receives a metadata value. All metadata comes before the first row.
    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String>;
    /// Receives the next rows, in revision order.
    fn rows(&mut self, rows: Self::Rows) -> Result<(), String>;
}

impl<R: Runtime> Storage<R> {
    /// Rebuilds the machine from the durable state.
    pub async fn restore(&self) -> Result<Machine, Error> {
        let rebuilding = self.replay(Rebuilding::default()).await?;
        self.work(|_| rebuilding.finish().map_err(refused)).await
    }

    /// Passes the durable state to `target` from one consistent view. One thread reads the next chunk while another
    /// passes on the previous one. Data that `target` refuses is reported as corruption.
    pub async fn replay<T: Replay>(&self, mut target: T) -> Result<T, Error> {
        let Sizes { chunk_rows, chunk_bytes, .. } = self.options().sizes;
        let size = ChunkSize { rows: chunk_rows, bytes: chunk_bytes };
        let begin = move |shared: &Shared<R>| {
            let walk = Walk::begin(shared.view()?, &mut target)?;
            Ok((walk.advance(size)?, target))
        };
        let ((mut unfinished, mut rows), mut target) = self.work(begin).await?;
        loop {
            let passing = self.work(move |_| target.rows(rows).map(|()| target).map_err(refused));
            let Some(walk) = unfinished else { return passing.await };
            let (passed, read) = join(passing, self.work(move |_| walk.advance(size))).await;
            (target, (unfinished, rows)) = (passed?, read?);
        }
    }
}

fn refused(reason: String) -> Error {
    damaged(STATE_FILE, &reason)
}

/// The progress of one scan over the whole database.
struct Walk {
    view: View,
    next: Bound<Revision>,
    rows: u64,
    /// The checksum of the data read so far.
    sum: Checksum,
}

impl Walk {
    fn begin(view: View, target: &mut impl Replay) -> Result<Self, Error> {
        let mut sum = Checksum::default();
        for entry in view.meta()? {
            let (key, value) = entry?;
            sum.add(View::sum_of_meta(&key, &value));
            target.meta(key, value).map_err(refused)?;
        }
        Ok(Self { view, next: Bound::Unbounded, rows: 0, sum })
    }

    /// Reads the next chunk of rows. With the last chunk, the scan is verified and ends.
    fn advance<C: Collect>(mut self, mut left: ChunkSize) -> Result<(Option<Self>, C), Error> {
        let (mut rows, mut is_full) = (C::default(), false);
        let take = |revision, row: RowRef<'_>, stored: &[u8]| {
            self.sum.add(Checksum::of(stored));
            rows.add(revision, row);
            (revision, stored.len())
        };
        for entry in self.view.map_rows(self.next, Bound::Unbounded, take)? {
            let (revision, bytes) = entry?;
            self.next = Bound::Excluded(revision);
            self.rows += 1;
            left = ChunkSize { rows: left.rows - 1, bytes: left.bytes.saturating_sub(bytes) };
            is_full = left.rows == 0 || left.bytes == 0;
            if is_full {
                break;
            }
        }
        if is_full {
            return Ok((Some(self), rows));
        }
        self.view.verify_count(self.rows)?;
        self.view.verify_sum(self.sum)?;
        Ok((None, rows))
    }
}

impl Collect for RowHeaders {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        self.push(revision, row);
    }
}

#[derive(Default)]
struct Rebuilding {
    meta: Vec<(MetaKey, Bytes)>,
    /// Rebuilds the index. `None` until the first rows arrive, because the restorer needs all metadata first.
    restorer: Option<Restorer>,
}

impl Rebuilding {
    fn finish(self) -> Result<Machine, String> {
        let restorer = self.restorer.map_or_else(|| Restorer::new(self.meta), Ok);
        restorer.and_then(Restorer::finish).map_err(text)
    }
}

impl Replay for Rebuilding {
    type Rows = RowHeaders;

    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String> {
        self.meta.push((key, value));
        Ok(())
    }

    fn rows(&mut self, rows: RowHeaders) -> Result<(), String> {
        let restorer = match &mut self.restorer {
            Some(restorer) => restorer,
            None => {
                let meta = std::mem::take(&mut self.meta);
                self.restorer.insert(Restorer::new(meta).map_err(text)?)
            }
        };
        restorer.rows(&rows).map_err(text)
    }
}

fn text(error: RestoreError) -> String {
    error.to_string()
}
