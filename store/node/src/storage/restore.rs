//! Reads the whole durable state when a member starts.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{Machine, MetaKey, RestoreError, Restorer, Revision, RowRef};

use super::checksum::Checksum;
use super::database::damaged;
use super::error::Error;
use super::handle::Storage;
use super::open::STATE_FILE;
use super::view::View;
use crate::runtime::Runtime;

/// A visitor that receives all metadata and rows of the database.
pub trait Replay: Send + 'static {
    /// Receives a metadata value. All metadata comes before the first row.
    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String>;
    /// Receives the next row, in revision order.
    fn row(&mut self, revision: Revision, row: RowRef<'_>) -> Result<(), String>;
}

impl<R: Runtime> Storage<R> {
    /// Rebuilds the machine from the durable state.
    pub async fn restore(&self) -> Result<Machine, Error> {
        let rebuilding = self.replay(Rebuilding::default()).await?;
        let shared = Arc::clone(&self.shared);
        R::blocking(move || {
            shared.guard(|| rebuilding.finish().map_err(|error| damaged(STATE_FILE, &error)))
        })
        .await
    }

    /// Passes the durable state to `target` from one consistent view. Data that `target` refuses is reported as
    /// corruption.
    pub async fn replay<T: Replay>(&self, target: T) -> Result<T, Error> {
        let shared = Arc::clone(&self.shared);
        let mut walk =
            R::blocking(move || shared.guard(|| Walk::begin(shared.view()?, target))).await?;
        while !walk.is_done {
            let shared = Arc::clone(&self.shared);
            let rows_max = shared.options.sizes.chunk_rows;
            walk = R::blocking(move || shared.guard(|| walk.advance(rows_max))).await?;
        }
        Ok(walk.target)
    }
}

/// The progress of one scan over the whole database.
struct Walk<T> {
    view: View,
    target: T,
    next: Bound<Revision>,
    rows: u64,
    /// The checksum of the data read so far.
    sum: Checksum,
    is_done: bool,
}

impl<T: Replay> Walk<T> {
    fn begin(view: View, mut target: T) -> Result<Self, Error> {
        let mut sum = Checksum::default();
        for entry in view.meta()? {
            let (key, value) = entry?;
            sum.add(View::sum_of_meta(&key, &value));
            target.meta(key, value).map_err(|reason| view.damaged(&reason))?;
        }
        Ok(Self { view, target, next: Bound::Unbounded, rows: 0, sum, is_done: false })
    }

    /// Reads the next chunk of rows.
    fn advance(mut self, rows_max: usize) -> Result<Self, Error> {
        let mut left = rows_max;
        let take = |revision, row: RowRef<'_>, stored: &[u8]| {
            self.sum.add(Checksum::of(stored));
            self.target.row(revision, row).map(|()| revision)
        };
        for taken in self.view.map_rows(self.next, Bound::Unbounded, take)?.take(rows_max) {
            let revision = taken?.map_err(|reason| self.view.damaged(&reason))?;
            self.next = Bound::Excluded(revision);
            self.rows += 1;
            left -= 1;
        }
        self.is_done = left > 0;
        if self.is_done {
            self.view.verify_count(self.rows)?;
            self.view.verify_sum(self.sum)?;
        }
        Ok(self)
    }
}

#[derive(Default)]
struct Rebuilding {
    meta: Vec<(MetaKey, Bytes)>,
    /// Rebuilds the index. `None` until the first row arrives, because the restorer needs all metadata first.
    restorer: Option<Restorer>,
}

impl Rebuilding {
    fn finish(self) -> Result<Machine, String> {
        let restorer = self.restorer.map_or_else(|| Restorer::new(self.meta), Ok);
        restorer.and_then(Restorer::finish).map_err(text)
    }
}

impl Replay for Rebuilding {
    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String> {
        self.meta.push((key, value));
        Ok(())
    }

    fn row(&mut self, revision: Revision, row: RowRef<'_>) -> Result<(), String> {
        let restorer = match &mut self.restorer {
            Some(restorer) => restorer,
            None => {
                let meta = std::mem::take(&mut self.meta);
                self.restorer.insert(Restorer::new(meta).map_err(text)?)
            }
        };
        restorer.row(revision, row).map_err(text)
    }
}

fn text(error: RestoreError) -> String {
    error.to_string()
}
