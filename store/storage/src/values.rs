//! Reads the key-values of a range.
//!
//! A range is ordered by key, but the database is ordered by revision. Reading in the order of the range would load a
//! block for each row.

use std::sync::Arc;

use detcd_machine::{KeyValue, Revision, Row, RowRef};
use detcd_runtime::Runtime;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::error::Error;
use super::handle::Storage;
use super::packed::{Encoding, Packed};
use super::rows::Lookup;

/// The number of chunks that one range reads in parallel.
const READERS: usize = 3;

impl<R: Runtime> Storage<R> {
    /// The key-values at the distinct `revisions`, in the same order; `None` if one is missing.
    pub async fn values(
        &self,
        revisions: Vec<Revision>,
    ) -> Result<Option<Vec<Arc<KeyValue>>>, Error> {
        let chunk_rows = self.options().sizes.chunk_rows;
        let wanted = if revisions.len() > chunk_rows {
            R::blocking(move || sorted(revisions)).await
        } else if let Some(values) = self.cached_values(&revisions) {
            return Ok(Some(values));
        } else {
            sorted(revisions)
        };
        let chunk = |first: usize| wanted[first..].iter().take(chunk_rows);
        let mut fetched = stream::iter((0..wanted.len()).step_by(chunk_rows))
            .map(|first| self.fetch(chunk(first).map(|(revision, _)| *revision).collect()))
            .buffered(READERS);
        let mut values = vec![None; wanted.len()];
        let mut unfilled = wanted.iter();
        while let Some(rows) = fetched.try_next().await? {
            // `fetch` omits missing rows, so later rows would land in the wrong slots. That is harmless: one slot of
            // `values` then stays empty, and the whole result is `None`.
            for (row, (_, position)) in rows.into_values().zip(&mut unfilled) {
                let Row::Value(value) = row else { return Ok(None) };
                values[*position] = Some(value);
            }
            if unfilled.len() > 0 {
                R::yield_now().await;
            }
        }
        Ok(values.into_iter().collect())
    }

    /// Like [`Self::values`], but encodes the key-values as it reads them. This needs less time and memory for a large
    /// range. The rows are not cached.
    pub async fn packed_values<E: Encoding>(
        &self,
        revisions: Vec<Revision>,
    ) -> Result<Option<Packed>, Error> {
        let chunk_rows = self.options().sizes.chunk_rows;
        let wanted = R::blocking(move || sorted(revisions)).await;
        let chunk = |first: usize| wanted[first..].iter().take(chunk_rows);
        let read = |first| {
            let (storage, revisions) = (self.clone(), chunk(first).map(|(at, _)| *at).collect());
            async move {
                R::blocking(move || storage.pack::<E>(revisions)).await.map(|part| (first, part))
            }
        };
        let mut parts =
            stream::iter((0..wanted.len()).step_by(chunk_rows)).map(read).buffer_unordered(READERS);
        let mut values = Packed::with_positions(wanted.len());
        while let Some((first, part)) = parts.try_next().await? {
            if !part.is_complete() {
                return Ok(None);
            }
            values.adopt(part, chunk(first).map(|(_, position)| *position));
        }
        Ok(Some(values))
    }

    /// Encodes the key-values at the sorted `revisions`. Blocks the thread.
    fn pack<E: Encoding>(&self, revisions: Vec<Revision>) -> Result<Packed, Error> {
        self.shared.check()?;
        let (in_memory, missing, _) = self.lookup(revisions.clone());
        let mut part = Packed::with_positions(revisions.len());
        let mut take = |revision, row: RowRef<'_>| {
            if let (Ok(position), Some(_)) = (revisions.binary_search(&revision), row.value) {
                part.set::<E>(position, row);
            }
        };
        in_memory.iter().for_each(|(revision, row)| take(*revision, row.into()));
        if !missing.is_empty() {
            self.shared.guard(|| self.shared.database()?.history().visit(&missing, take))?;
        }
        Ok(part)
    }

    fn cached_values(&self, revisions: &[Revision]) -> Option<Vec<Arc<KeyValue>>> {
        let mut state = self.shared.state();
        let value = |revision: &Revision| match state.rows.lookup(*revision) {
            Lookup::Row(Row::Value(value)) => Some(value),
            Lookup::Row(Row::Tombstone { .. }) | Lookup::Removed | Lookup::Unknown => None,
        };
        revisions.iter().map(value).collect()
    }
}

/// The revisions in ascending order, each with its original position.
fn sorted(revisions: Vec<Revision>) -> Vec<(Revision, usize)> {
    let mut wanted: Vec<_> = revisions.into_iter().zip(0..).collect();
    wanted.sort_unstable_by_key(|(revision, _)| *revision);
    wanted
}
