//! Reads a part of the history from memory and the database.

use std::ops::{ControlFlow, Range};

use detcd_machine::{Revision, Row, RowRef};
use detcd_runtime::Runtime;

use super::cache::row_size;
use super::error::Error;
use super::handle::Storage;
use super::history::after;
use super::pinned::ChunkSize;
use super::shared::Shared;

/// A fold keeps no rows, so it takes this many chunks at once. Otherwise it would spend much time on changing threads.
const FOLDED_CHUNKS: usize = 8;

impl<R: Runtime> Storage<R> {
    /// Returns the rows from `from` up to but excluding `to`, in revision order, including staged changes. Returns at
    /// most `rows_max` rows and stops after `bytes_max` bytes. The result is empty only if the range contains no rows.
    pub async fn scan(
        &self,
        from: Revision,
        to: Revision,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<(Revision, Row)>, Error> {
        self.work_repairing(move |shared| {
            let (mut rows, size) = (Vec::new(), ChunkSize { rows: rows_max, bytes: bytes_max });
            visit(shared, from..to, size, &mut |revision, row, staged| {
                rows.push((revision, staged.map_or_else(|| row.to_row(), Row::clone)));
            })?;
            assert!(rows.len() <= rows_max.max(1), "a scan returns {} rows", rows.len());
            Ok(rows)
        })
        .await
    }

    /// Like [`Self::scan`], but passes a few chunks of rows to `target` without copying them. Also returns the revision
    /// at which to continue, or `None` at the end.
    pub async fn fold<T: Send + 'static>(
        &self,
        from: Revision,
        to: Revision,
        mut target: T,
        take: fn(&mut T, Revision, RowRef<'_>),
    ) -> Result<(T, Option<Revision>), Error> {
        let folding = self.work(move |shared| {
            let ChunkSize { rows, bytes } = ChunkSize::of(&shared.options.sizes);
            let [rows, bytes] = [rows, bytes].map(|it| it.saturating_mul(FOLDED_CHUNKS));
            let (size, mut reached) = (ChunkSize { rows, bytes }, from);
            let next = visit(shared, from..to, size, &mut |at, row, _| {
                take(&mut target, at, row);
                reached = after(at);
            });
            Ok((target, reached, shared.note(next)))
        });
        match folding.await? {
            (target, _, Ok(next)) => Ok((target, next)),
            (target, reached, Err(error)) => {
                self.shared.repair(error).await.map(|()| (target, Some(reached)))
            }
        }
    }
}

/// The last argument has the same row if it is staged, and so can be shared.
type Visitor<'a> = dyn FnMut(Revision, RowRef<'_>, Option<&Row>) + 'a;

/// Returns the next revision if `size` has ended the scan. Blocks the thread.
fn visit<R: Runtime>(
    shared: &Shared<R>,
    range: Range<Revision>,
    size: ChunkSize,
    take: &mut Visitor<'_>,
) -> Result<Option<Revision>, Error> {
    if range.is_empty() {
        return Ok(None);
    }
    // Read the uncommitted rows in memory before the database. A row that is committed in between is then found twice,
    // but never missed.
    let mut left = size;
    let pending = shared.state().rows.pending(range.start, range.end, |row| left.spend(row.into()));
    let (mut pending, mut left, mut next) = (pending.iter().peekable(), size, None);
    // Passes on the stored row, or else the staged row unless it is a removal.
    let mut pass = |revision, stored: Option<RowRef<'_>>, staged: Option<&Row>| {
        if let Some(row) = stored.or(staged.map(RowRef::from)).filter(|_| next.is_none()) {
            take(revision, row, staged);
            next = left.spend(row).then(|| after(revision));
        }
        if next.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    shared.database()?.history().rows(range.start, |revision, stored| {
        if revision >= range.end {
            return ControlFlow::Break(());
        }
        while let Some((at, staged)) = pending.next_if(|(at, _)| *at < revision) {
            pass(*at, None, staged.as_ref())?;
        }
        match pending.next_if(|(at, _)| *at == revision) {
            Some((_, staged)) => pass(revision, None, staged.as_ref()),
            None => pass(revision, Some(stored), None),
        }
    })?;
    _ = pending.try_for_each(|(at, staged)| pass(*at, None, staged.as_ref()));
    Ok(next)
}

impl ChunkSize {
    /// Subtracts a row, and returns whether nothing is left.
    fn spend(&mut self, row: RowRef<'_>) -> bool {
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(row_size(row));
        self.rows == 0 || self.bytes == 0
    }
}
