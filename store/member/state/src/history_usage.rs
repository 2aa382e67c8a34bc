//! Counts the bytes of the overwritten and deleted versions of some keys, which only a compaction frees.

use std::collections::VecDeque;

use bytes::Bytes;
use detcd_budget::Account;
use detcd_machine::{EventKind, Revision, Row};
use detcd_runtime::Runtime;
use detcd_watch::HistoryError;

use super::{ReadError, State, replaced_rows};

/// About what the database stores for a row besides its key and value.
const ROW_BYTES: u64 = 32;
/// A compaction in the middle of a period leaves the count too high by about this fraction.
const PERIOD_DIVISOR: u64 = 64;

/// A count that survives the cancellation of its update, so that impatient clients still complete it.
#[derive(Debug, Default)]
pub struct HistoryUsage {
    /// The events up to this revision are in `periods` or in `unread`.
    revision: i64,
    unread: Vec<Revision>,
    /// The size of the deletions that have superseded the `unread` rows.
    tombstone_bytes: u64,
    /// The last revision of each period, and the bytes that its events have superseded.
    periods: VecDeque<(i64, u64)>,
}

impl HistoryUsage {
    /// `is_counted` must select the same keys in every call.
    pub async fn bytes<R: Runtime>(
        &mut self,
        state: &State<R>,
        is_counted: impl Fn(&Bytes) -> bool,
    ) -> Result<u64, ReadError> {
        let (last, sizes) = (state.with_machine(|machine| machine.revision()), state.sizes());
        loop {
            let compacted = state.with_machine(|machine| machine.compact_revision());
            self.revision = self.revision.max(compacted);
            self.periods.retain(|(end, _)| *end > compacted);
            if !self.unread.is_empty() {
                self.read_rows(state).await?;
                continue;
            }
            if self.revision >= last {
                return Ok(self.sum());
            }
            match state.events(self.revision + 1, last, sizes.chunk_rows, sizes.chunk_bytes).await {
                Ok(batch) => {
                    self.revision = batch.through;
                    for event in replaced_rows::changes(batch, &is_counted) {
                        self.unread.extend(event.prev);
                        if event.kind == EventKind::Delete {
                            self.tombstone_bytes += ROW_BYTES + event.kv.key.len() as u64;
                        }
                    }
                    self.unread.sort_unstable();
                }
                Err(HistoryError::Stopped) => return Err(ReadError::Replaced),
                Err(_compacted) => {}
            }
            R::yield_now().await;
        }
    }

    async fn read_rows<R: Runtime>(&mut self, state: &State<R>) -> Result<(), ReadError> {
        let Some(rows) = state.storage.fetch_step(&self.unread, &Account::default()).await? else {
            // A compaction has removed some of the rows.
            *self = Self::default();
            return Ok(());
        };
        self.unread.drain(..rows.len());
        let size = |row: &Row| ROW_BYTES + super::prefix_usage::size(row).cast_unsigned();
        let full = self.sum() / PERIOD_DIVISOR;
        let begun = self.periods.back().map(|(_, bytes)| *bytes).filter(|bytes| *bytes < full);
        self.periods.truncate(self.periods.len() - usize::from(begun.is_some()));
        let bytes: u64 = rows.values().map(size).chain(begun).sum();
        self.periods.push_back((self.revision, bytes + std::mem::take(&mut self.tombstone_bytes)));
        Ok(())
    }

    fn sum(&self) -> u64 {
        self.periods.iter().map(|(_, bytes)| bytes).sum()
    }
}
