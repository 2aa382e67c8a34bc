//! Reads the key-values of a range.
//!
//! A range is ordered by key, but the database is ordered by revision. Reading in the order of the range would load a
//! page for each row.

use std::sync::Arc;

use detcd_machine::{KeyValue, Revision, Row};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::error::Error;
use super::handle::Storage;
use super::rows::Lookup;
use crate::runtime::Runtime;

/// The number of chunks that one range reads in parallel.
const READERS: usize = 3;

impl<R: Runtime> Storage<R> {
    /// The key-values at the distinct `revisions`, in the same order; `None` if one is missing.
    pub async fn values(
        &self,
        revisions: Vec<Revision>,
    ) -> Result<Option<Vec<Arc<KeyValue>>>, Error> {
        let chunk_rows = self.options().sizes.chunk_rows;
        let places = if revisions.len() > chunk_rows {
            R::blocking(move || sorted(revisions)).await
        } else if let Some(values) = self.cached_values(&revisions) {
            return Ok(Some(values));
        } else {
            sorted(revisions)
        };
        let chunk = |first: usize| places[first..].iter().take(chunk_rows);
        let mut fetched = stream::iter((0..places.len()).step_by(chunk_rows))
            .map(|first| self.fetch(chunk(first).map(|(revision, _)| *revision).collect()))
            .buffered(READERS);
        let mut values = vec![None; places.len()];
        let mut unfilled = places.iter();
        while let Some(rows) = fetched.try_next().await? {
            // `fetch` omits missing rows, so later rows would land in the wrong slots. That is harmless: one slot of
            // `values` then stays empty, and the whole result is `None`.
            for (row, (_, place)) in rows.into_values().zip(&mut unfilled) {
                let Row::Value(value) = row else { return Ok(None) };
                values[*place] = Some(value);
            }
            R::yield_now().await;
        }
        Ok(values.into_iter().collect())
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
    let mut places: Vec<_> = revisions.into_iter().zip(0..).collect();
    places.sort_unstable_by_key(|(revision, _)| *revision);
    places
}
