//! Reads chosen rows in steps of a bounded size. The index does not know how large the rows are.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use detcd_budget::Account;
use detcd_machine::{Revision, Row, RowRef};
use detcd_runtime::Runtime;

use super::cache::row_size;
use super::error::Error;
use super::handle::Storage;
use super::history::History;
use super::packed::{Encoding, Packed};
use super::shared::Shared;

/// The expected size of a row, for the cost of a turn.
const ROW_BYTES: usize = 1 << 10;

/// Rows that stay readable after a compaction or a snapshot. They keep their segments on the disk.
pub struct Frozen<R: Runtime> {
    shared: Arc<Shared<R>>,
    in_memory: BTreeMap<Revision, Row>,
    history: Arc<History>,
}

impl<R: Runtime> Storage<R> {
    /// Reads the first of the sorted `revisions`, up to about one chunk. `None` if one of these rows is missing.
    pub async fn fetch_step(
        &self,
        revisions: &[Revision],
        account: &Account,
    ) -> Result<Option<BTreeMap<Revision, Row>>, Error> {
        self.shared.repairing(|| self.try_fetch_step(revisions, account)).await
    }

    async fn try_fetch_step(
        &self,
        revisions: &[Revision],
        account: &Account,
    ) -> Result<Option<BTreeMap<Revision, Row>>, Error> {
        self.shared.check()?;
        let sizes = self.options().sizes;
        let revisions = &revisions[..revisions.len().min(sizes.chunk_rows)];
        let (mut found, missing, epoch) = self.lookup(revisions.to_vec());
        if found.len() + missing.len() < revisions.len() {
            return Ok(None);
        }
        if self.read_cheaply(&missing, epoch, &mut found) {
            return Ok(Some(found));
        }
        let (frozen, storage, revisions) = (self.frozen(found)?, self.clone(), revisions.to_vec());
        // A single row needs no turn, so reads of single keys never wait for long reads.
        let turn = match missing.len() {
            1 => None,
            rows => Some(account.read_turn(rows * ROW_BYTES).await),
        };
        R::blocking(move || {
            let (_turn, mut rows) = (turn, Vec::new());
            let count = frozen.visit(&revisions, sizes.chunk_bytes, |at, row| {
                let shared = frozen.in_memory.get(&revisions[at]).cloned();
                rows.push((revisions[at], shared.unwrap_or_else(|| row.to_row())));
            })?;
            let stored = rows.iter().filter(|(at, _)| !frozen.in_memory.contains_key(at));
            storage.cache(missing.len(), stored.cloned(), epoch);
            Ok(count.map(|_| rows.into_iter().collect()))
        })
        .await
    }

    /// Like [`Self::fetch_step`], but encodes the rows, and does not cache them.
    pub(super) async fn pack_step<E: Encoding>(
        &self,
        revisions: Vec<Revision>,
        account: &Account,
    ) -> Result<Option<Packed>, Error> {
        let (turn, storage) = (account.read_turn(revisions.len() * ROW_BYTES).await, self.clone());
        R::blocking(move || {
            let (_turn, mut part) = (turn, Packed::with_positions(revisions.len()));
            let (found, missing, _) = storage.lookup(revisions.clone());
            if found.len() + missing.len() < revisions.len() {
                return Ok(None);
            }
            let frozen = storage.frozen(found)?;
            let bytes_max = storage.options().sizes.chunk_bytes;
            let count =
                frozen.visit(&revisions, bytes_max, |at, row| part.set_value::<E>(at, row))?;
            Ok(count.and_then(|count| part.first(count)))
        })
        .await
    }

    /// Keeps the current rows for which `is_wanted` holds.
    pub fn freeze(&self, is_wanted: impl Fn(Revision) -> bool) -> Result<Frozen<R>, Error> {
        let end = Revision { main: i64::MAX, sub: i64::MAX };
        let staged = self.shared.state().rows.pending(Revision::default(), end, |_| false);
        let wanted = staged.into_iter().filter(|(revision, _)| is_wanted(*revision));
        self.frozen(wanted.filter_map(|(revision, row)| Some((revision, row?))).collect())
    }

    /// Memory is searched before the history is taken, so a commit in between hides no row.
    fn frozen(&self, in_memory: BTreeMap<Revision, Row>) -> Result<Frozen<R>, Error> {
        let history = self.shared.database()?.history();
        Ok(Frozen { shared: Arc::clone(&self.shared), in_memory, history })
    }
}

impl<R: Runtime> Frozen<R> {
    pub fn memory_bytes(&self) -> usize {
        self.in_memory.values().map(|row| row_size(row.into())).sum()
    }

    /// Like [`Storage::fetch_step`].
    pub async fn fetch_step(
        self: &Arc<Self>,
        revisions: &[Revision],
    ) -> Result<Option<BTreeMap<Revision, Row>>, Error> {
        let sizes = self.shared.options.sizes;
        let read = || {
            let (frozen, revisions) =
                (Arc::clone(self), revisions[..revisions.len().min(sizes.chunk_rows)].to_vec());
            R::blocking(move || {
                frozen.shared.check()?;
                let mut rows = BTreeMap::new();
                let take = |at, row: RowRef<'_>| _ = rows.insert(revisions[at], row.to_row());
                Ok(frozen.visit(&revisions, sizes.chunk_bytes, take)?.map(|_| rows))
            })
        };
        self.shared.repairing(read).await
    }

    /// Like [`Self::pack`], on a thread that may block. Repairs damaged blocks.
    pub async fn read<E: Encoding>(
        self: &Arc<Self>,
        revisions: &[Revision],
    ) -> Result<Option<Packed>, Error> {
        let read = || {
            let (rows, revisions) = (Arc::clone(self), revisions.to_vec());
            R::blocking(move || rows.pack::<E>(&revisions))
        };
        self.shared.repairing(read).await
    }

    /// Encodes the key-values at the distinct `revisions`, in the same order. Blocks the thread.
    pub fn pack<E: Encoding>(&self, revisions: &[Revision]) -> Result<Option<Packed>, Error> {
        self.shared.check()?;
        let (sorted, positions): (Vec<_>, Vec<_>) =
            super::values::sorted(revisions).into_iter().unzip();
        let mut part = Packed::with_positions(sorted.len());
        self.visit(&sorted, usize::MAX, |at, row| part.set_value::<E>(positions[at], row))?;
        Ok(Some(part).filter(Packed::is_complete))
    }

    /// Passes the rows at the sorted `revisions` to `take` with their positions, until they reach `bytes_max`. Returns
    /// their number, or `None` if a row is missing.
    fn visit(
        &self,
        revisions: &[Revision],
        bytes_max: usize,
        mut take: impl FnMut(usize, RowRef<'_>),
    ) -> Result<Option<usize>, Error> {
        let is_stored = |revision: &Revision| !self.in_memory.contains_key(revision);
        let stored: Vec<_> = revisions.iter().copied().filter(is_stored).collect();
        let (mut count, mut bytes, bytes_max) = (0, 0, bytes_max.max(1));
        // Passes on the rows in memory up to the given stored row, and then that row.
        let mut advance = |stored: Option<(Revision, RowRef<'_>)>| {
            while let Some(next) = revisions.get(count).filter(|_| bytes < bytes_max) {
                let own = stored.filter(|(revision, _)| revision == next).map(|(_, row)| row);
                let Some(row) = own.or_else(|| self.in_memory.get(next).map(RowRef::from)) else {
                    break;
                };
                take(count, row);
                (count, bytes) = (count + 1, bytes + row_size(row));
                if own.is_some() && bytes < bytes_max {
                    return ControlFlow::Continue(());
                }
            }
            ControlFlow::Break(())
        };
        self.shared
            .guard(|| self.history.visit_while(&stored, |at, row| advance(Some((at, row)))))?;
        _ = advance(None);
        Ok((count == revisions.len() || bytes >= bytes_max).then_some(count))
    }
}
