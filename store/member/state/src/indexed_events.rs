//! Reads the past events of a few keys. The index names their rows, so the cost follows the number of these events.

use detcd_budget::Account;
use detcd_machine::{Changes, Revision, Row, RowRef};
use detcd_runtime::Runtime;
use detcd_watch::{Batch, HistoryError, KeyRange};

use super::State;
use super::history::stopped;

/// A visit to this many keys of the index costs less than the read of one row.
const KEYS_PER_ROW: usize = 16;
/// The memory of an event besides its key and value.
const EVENT_BYTES: usize = 96;

impl<R: Runtime> State<R> {
    /// See [`detcd_watch::History::events_in`]. Calls `on_read` before it reads rows.
    pub(super) async fn events_in(
        &self,
        ranges: &[KeyRange],
        (from, to): (i64, i64),
        (revisions_max, bytes_max): (usize, usize),
        on_read: impl Fn(),
    ) -> Result<Option<(usize, Batch)>, HistoryError> {
        let epoch = self.settled().await;
        self.uncompacted(from)?;
        let scanned = usize::try_from(to - from + 1).unwrap_or(usize::MAX).min(revisions_max);
        let (ranges, keys_max) = (
            ranges.iter().map(KeyRange::to_wire),
            scanned.saturating_mul(KEYS_PER_ROW).saturating_add(ranges.len()),
        );
        let Changes { ranges, rows: wanted, mut through, .. } = self
            .with_machine(|machine| machine.changes(ranges, from..=to, revisions_max, keys_max));
        if ranges == 0 {
            return Ok(None);
        }
        on_read();
        let Some(mut rows) = self.first_rows(&wanted, bytes_max).await? else { return Ok(None) };
        if let Some(unread) = wanted.get(rows.len()) {
            through = unread.main - 1;
            rows.retain(|(revision, _)| revision.main <= through);
        }
        let revisions = self.rebuild(rows);
        self.uncompacted(from)?;
        Ok((through >= from && self.is_still(epoch))
            .then_some((ranges, Batch { revisions, through })))
    }

    /// Reads rows until they reach `bytes_max`. `None` if a compaction or a snapshot has removed one.
    async fn first_rows(
        &self,
        wanted: &[Revision],
        bytes_max: usize,
    ) -> Result<Option<Vec<(Revision, Row)>>, HistoryError> {
        let (mut rows, mut bytes, unlimited) = (Vec::new(), 0, Account::default());
        while rows.len() < wanted.len() {
            let step = self.storage().fetch_step(&wanted[rows.len()..], &unlimited).await;
            let Some(step) = step.map_err(stopped)? else { return Ok(None) };
            for (revision, row) in step {
                let RowRef { key, value } = (&row).into();
                bytes += EVENT_BYTES + key.len() + value.map_or(0, |(_, value)| value.len());
                rows.push((revision, row));
                if bytes >= bytes_max {
                    return Ok(Some(rows));
                }
            }
        }
        Ok(Some(rows))
    }
}
