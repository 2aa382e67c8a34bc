//! Reads the key-values of a range.
//!
//! A range is ordered by key, but the database is ordered by revision. Reading in the order of the range would load a
//! block for each row.

use std::ops::Range;
use std::sync::Arc;

use detcd_budget::Account;
use detcd_machine::{KeyValue, Revision, Row};
use detcd_runtime::Runtime;
use futures_util::TryStreamExt;
use futures_util::stream::FuturesUnordered;

use super::cache::row_size;
use super::error::Error;
use super::handle::Storage;
use super::packed::{Encoding, Packed};
use super::rows::Lookup;
use super::steps::Frozen;

/// The number of chunks that one range reads in parallel.
const READERS: usize = 3;

/// The rows of a large range.
pub enum Wanted<R: Runtime> {
    Kept(Packed),
    /// The rows did not fit into memory. `lens` has their encoded lengths.
    Measured {
        lens: Vec<usize>,
        rows: Frozen<R>,
    },
}

impl<R: Runtime> Storage<R> {
    /// The key-values at the distinct `revisions`, in the same order; `None` if one is missing.
    pub async fn values(
        &self,
        revisions: Vec<Revision>,
    ) -> Result<Option<Vec<Arc<KeyValue>>>, Error> {
        self.values_for(&revisions, &Account::default(), |_| Ok(())).await
    }

    /// Like [`Self::values`]. `keep` gets the size of each step, and may end the read with an error.
    pub async fn values_for<E: From<Error>>(
        &self,
        revisions: &[Revision],
        account: &Account,
        mut keep: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<Option<Vec<Arc<KeyValue>>>, E> {
        let is_large = revisions.len() > self.options().sizes.chunk_rows;
        if !is_large && let Some(values) = self.cached_values(revisions) {
            keep(values.iter().map(|it| row_size((&**it).into())).sum())?;
            return Ok(Some(values));
        }
        let wanted =
            if is_large { sorted_apart::<R>(revisions, account).await } else { sorted(revisions) };
        let (wanted, positions): (Vec<_>, Vec<_>) = wanted.into_iter().unzip();
        let (mut values, mut done) = (vec![None; wanted.len()], 0);
        while done < wanted.len() {
            if done > 0 {
                R::yield_now().await;
            }
            let Some(rows) = self.fetch_step(&wanted[done..], account).await? else {
                return Ok(None);
            };
            keep(rows.values().map(|row| row_size(row.into())).sum())?;
            for row in rows.into_values() {
                let Row::Value(value) = row else { return Ok(None) };
                values[positions[done]] = Some(value);
                done += 1;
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
        match self.packed_values_for::<E>(&revisions, &Account::default(), |_| true).await? {
            Some(Wanted::Kept(rows)) => Ok(Some(rows)),
            Some(Wanted::Measured { .. }) | None => Ok(None),
        }
    }

    /// Like [`Self::packed_values`]. `keep` gets the size of each step. Once it declines, the rows are only measured.
    pub async fn packed_values_for<E: Encoding>(
        &self,
        revisions: &[Revision],
        account: &Account,
        mut keep: impl FnMut(usize) -> bool,
    ) -> Result<Option<Wanted<R>>, Error> {
        let wanted = &sorted_apart::<R>(revisions, account).await;
        let chunk_rows = self.options().sizes.chunk_rows;
        let read = |span: Range<usize>| async move {
            let revisions = || wanted[span.clone()].iter().map(|(at, _)| *at).collect();
            let part = self.shared.repairing(|| self.pack_step::<E>(revisions(), account)).await;
            part.map(|part| (span, part))
        };
        let mut chunks = (0..wanted.len())
            .step_by(chunk_rows)
            .map(|first| first..wanted.len().min(first.saturating_add(chunk_rows)));
        let mut reading: FuturesUnordered<_> = chunks.by_ref().take(READERS).map(read).collect();
        let (mut values, mut is_kept) = (Packed::with_positions(wanted.len()), true);
        while let Some((span, part)) = reading.try_next().await? {
            let Some(part) = part else { return Ok(None) };
            let rest = Some(span.start + part.rows()..span.end).filter(|rest| !rest.is_empty());
            reading.extend(rest.or_else(|| chunks.next()).map(read));
            is_kept = is_kept && keep(part.bytes());
            values.adopt(part, wanted[span].iter().map(|(_, position)| *position));
            if !is_kept {
                values.drop_rows();
            }
        }
        if is_kept {
            return Ok(Some(Wanted::Kept(values)));
        }
        let rows = self.freeze(|it| wanted.binary_search_by_key(&it, |(at, _)| *at).is_ok())?;
        Ok(Some(Wanted::Measured {
            lens: (0..values.rows()).map(|at| values.row_len(at)).collect(),
            rows,
        }))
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
pub(super) fn sorted(revisions: &[Revision]) -> Vec<(Revision, usize)> {
    let mut wanted: Vec<_> = revisions.iter().copied().zip(0..).collect();
    wanted.sort_unstable_by_key(|(revision, _)| *revision);
    wanted
}

/// Like [`sorted`], on a thread that may block.
async fn sorted_apart<R: Runtime>(
    revisions: &[Revision],
    account: &Account,
) -> Vec<(Revision, usize)> {
    let _turn = account.read_turn(size_of_val(revisions)).await;
    let revisions = revisions.to_vec();
    R::blocking(move || sorted(&revisions)).await
}
