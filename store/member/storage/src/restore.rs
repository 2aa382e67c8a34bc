//! Reads the whole durable state.

use bytes::Bytes;
use detcd_machine::{Machine, MetaKey, Revision, RowHeaders, RowRef, SortedRestorer};
use detcd_runtime::Runtime;
use futures_util::future::join;

use super::error::{Error, damaged};
use super::files::STATE_FILE;
use super::handle::Storage;
use super::history::KeyMerge;
use super::pinned::{ChunkSize, Collect};

/// A visitor that receives all metadata and rows of the database.
pub trait Replay: Send + 'static {
    type Rows: Collect;

    /// Receives a metadata value. All metadata comes before the first row.
    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String>;
    /// Receives the next rows, in revision order.
    fn rows(&mut self, rows: Self::Rows) -> Result<(), String>;
}

impl<R: Runtime> Storage<R> {
    /// Rebuilds the machine from the metadata and the sorted keys. One thread merges the next keys while another adds
    /// the previous ones to the index.
    pub async fn restore(&self) -> Result<Machine, Error> {
        self.shared.repairing(|| self.try_restore()).await
    }

    async fn try_restore(&self) -> Result<Machine, Error> {
        let beginning = self.work(|shared| {
            let database = shared.database()?;
            let view = database.view();
            let restorer = SortedRestorer::new(view.meta.to_vec()).map_err(refused)?;
            Ok((restorer, KeyMerge::new(&view.history, database.limits)?))
        });
        let (mut restorer, mut merge) = beginning.await?;
        let (mut rows, bytes) = (RowHeaders::default(), self.options().sizes.chunk_bytes);
        while !merge.is_finished() {
            let adding =
                self.work(move |_| restorer.rows(&rows).map(|()| restorer).map_err(refused));
            let merging = self.work(move |_| Ok((merge.take(bytes)?, merge)));
            let (added, merged) = join(adding, merging).await;
            (restorer, (rows, merge)) = (added?, merged?);
        }
        self.work(move |_| restorer.rows(&rows).and_then(|()| restorer.finish()).map_err(refused))
            .await
    }

    /// Passes the durable state to `target` from one consistent view. Data that `target` refuses is reported as
    /// corruption.
    pub async fn replay<T: Replay>(&self, mut target: T) -> Result<T, Error> {
        self.work(move |shared| {
            let (view, size) = (shared.database()?.view(), ChunkSize::of(&shared.options.sizes));
            for (key, value) in view.meta.to_vec() {
                target.meta(key, value).map_err(refused)?;
            }
            let mut next = Some(Revision::default());
            while let Some(from) = next {
                let mut rows = T::Rows::default();
                next = view.history.chunk(from, size, |revision, row| rows.add(revision, row))?;
                target.rows(rows).map_err(refused)?;
            }
            Ok(target)
        })
        .await
    }
}

pub(super) fn refused(reason: impl ToString) -> Error {
    damaged(STATE_FILE, &reason.to_string())
}

impl Collect for RowHeaders {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        self.push(revision, row);
    }
}
