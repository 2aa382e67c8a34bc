//! Writes the frames of a snapshot to new segments, and keeps the rows of an interrupted transfer for the next one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_machine::{MetaKey, Revision, RowRef};

use super::database::Database;
use super::error::{Error, SnapshotError};
use super::history::{Appender, Block, History, after};
use super::kept_rows::{KeptRows, Mismatch};
use super::last_applied::LastApplied;
use super::snapshot_format::{self, Decoder, Frame};
use super::view::{Meta, View};

/// The rows on which the next snapshot can build. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Bases(Arc<Mutex<Reusable>>);

#[derive(Debug, Default)]
struct Reusable {
    interrupted: Option<Appender>,
    /// Whether the member's own rows have differed from those of a sender.
    is_state_unfit: bool,
    mismatch: Option<Mismatch>,
    /// The newest row that was removed because a sender did not list it. It lasts while a transfer is resumed.
    dropped: Option<Revision>,
}

impl Bases {
    pub(super) fn offer(&self, state: &History) -> Option<Revision> {
        let reusable = self.lock();
        let interrupted = reusable.interrupted.as_ref().and_then(Appender::last);
        interrupted.max(state.last().filter(|_| !reusable.is_state_unfit))
    }

    pub(super) fn take_contradiction(&self, compacted: i64) -> bool {
        let mut reusable = self.lock();
        let is_contradicted = match reusable.mismatch.take() {
            Some(Mismatch::Content) => true,
            // The sender may not have removed the rows of that compaction yet.
            Some(Mismatch::Missing(revision)) => revision.main > compacted,
            None => false,
        };
        reusable.is_state_unfit &= !is_contradicted;
        is_contradicted
    }

    pub(super) fn dropped(&self) -> Option<Revision> {
        self.lock().dropped
    }

    pub(super) fn clear(&self) {
        *self.lock() = Reusable::default();
    }

    fn lock(&self) -> MutexGuard<'_, Reusable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// All methods block the thread.
pub(super) struct Reception {
    bases: Bases,
    decoder: Decoder,
    last_applied: Option<LastApplied>,
    meta: Meta,
    /// `None` before the first row, and after an error.
    rows: Option<Appender>,
    /// The base, and the first revision that no list of kept rows has covered yet.
    kept: Option<(Revision, Revision)>,
    /// Whether the kept rows are those of the member's state, and not those of an interrupted transfer.
    keeps_state: bool,
}

impl Reception {
    pub(super) fn new(bases: Bases, cluster_id: u64) -> Self {
        let (last_applied, meta, rows, kept, keeps_state) = Default::default();
        Self {
            bases,
            decoder: Decoder::new(cluster_id),
            last_applied,
            meta,
            rows,
            kept,
            keeps_state,
        }
    }

    pub(super) fn write(&mut self, database: &Database, chunk: &[u8]) -> Result<(), Error> {
        let mut rows = self.rows.take();
        self.decoder.push(chunk);
        while let Some(frame) = self.decoder.next()? {
            let invalid = || frame.content_error();
            match frame.kind {
                snapshot_format::LAST_APPLIED => {
                    self.last_applied =
                        Some(LastApplied::decode(&frame.value).ok_or_else(invalid)?);
                }
                snapshot_format::META => {
                    let key = MetaKey::decode(&frame.key).map_err(|_| invalid())?;
                    self.meta.set(key, Some(&frame.value));
                }
                snapshot_format::KEPT => rows = Some(self.keep(database, &frame, rows)?),
                _ => append(database, &frame, rows.get_or_insert_with(|| self.anew(database)))?,
            }
        }
        self.rows = rows;
        Ok(())
    }

    /// Makes the rows of a complete snapshot durable.
    pub(super) fn finish(mut self, database: &Database) -> Result<(View, Appender), Error> {
        let mut rows = self.rows.take().unwrap_or_else(|| self.anew(database));
        self.decoder.finish()?;
        let is_verified = self.kept.is_none_or(|(base, next)| base < next);
        let last_applied = self.last_applied.take().filter(|_| is_verified);
        let last_applied = last_applied.ok_or(SnapshotError::Torn { bytes: 0 })?;
        rows.sync(&*database.disk)?;
        Ok((View::received(rows.history.clone(), self.meta.clone(), last_applied), rows))
    }

    pub(super) fn keeps_state(&self) -> bool {
        self.keeps_state
    }

    pub(super) fn discard(mut self) {
        self.rows = None;
    }

    fn anew(&self, database: &Database) -> Appender {
        let mut reusable = self.bases.lock();
        (reusable.interrupted, reusable.dropped) = (None, None);
        database.appender(History::default())
    }

    /// `None` if the member has received or committed more rows since its offer. Its next offer includes them.
    fn rows_up_to(&mut self, database: &Database, base: Revision) -> Option<Appender> {
        let Reusable { interrupted, dropped, .. } = &mut *self.bases.lock();
        if interrupted.as_ref().is_some_and(|it| it.last() >= Some(base)) {
            return interrupted.take_if(|it| it.last() == Some(base));
        }
        (*interrupted, *dropped) = (None, None);
        self.keeps_state = true;
        Some(database.appender((*database.history()).clone())).filter(|it| it.last() <= Some(base))
    }

    fn keep(
        &mut self,
        database: &Database,
        frame: &Frame,
        rows: Option<Appender>,
    ) -> Result<Appender, Error> {
        let kept = KeptRows::decode(&frame.value).ok_or_else(|| frame.content_error())?;
        let (base, from) = self.kept.unwrap_or((kept.base, Revision::default()));
        let rows = rows.or_else(|| self.rows_up_to(database, base)).filter(|_| kept.base == base);
        let mut rows =
            rows.ok_or(SnapshotError::Frame { kind: frame.kind, offset: frame.offset })?;
        rows.sync(&*database.disk)?;
        let mut mismatch = None;
        let applied = kept.apply(&mut rows.history, from, |found| mismatch = Some(found));
        let is_damaged = applied.as_ref().is_err_and(|error| error.repairable().is_some());
        if is_damaged || (mismatch.is_some() && self.keeps_state) {
            tracing::info!("the stored rows differ from the leader's");
            let mut reusable = self.bases.lock();
            (reusable.is_state_unfit, reusable.mismatch) = (true, mismatch);
        }
        self.kept = Some((base, after(kept.last)));
        let newest = applied?;
        let dropped = &mut self.bases.lock().dropped;
        *dropped = newest.max(*dropped);
        Ok(rows)
    }
}

impl Drop for Reception {
    fn drop(&mut self) {
        if let Some(rows) = self.rows.take() {
            self.bases.lock().interrupted = Some(rows);
        }
    }
}

fn append(database: &Database, frame: &Frame, rows: &mut Appender) -> Result<(), Error> {
    let (disk, invalid) = (&*database.disk, || frame.content_error());
    if frame.kind == snapshot_format::BLOCK {
        let fits = |it: &Block<'_>| rows.accepts(it.summary.first) && rows.accepts(it.summary.last);
        let block = Block::decode(&frame.value).filter(fits).ok_or_else(invalid)?;
        return rows.block(disk, &block);
    }
    let revision = frame.key[..].try_into().ok().map(Revision::from_bytes);
    let revision = revision.filter(|it| rows.accepts(*it)).ok_or_else(invalid)?;
    rows.row(disk, revision, RowRef::decode(&frame.value).map_err(|_| invalid())?)
}
