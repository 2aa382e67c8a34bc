//! Rebuilds watch events from stored rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_budget::Account;
use detcd_machine::{Event, EventKind, KeyValue, Revision, Row};
use detcd_runtime::Runtime;
use detcd_storage::Frozen;
use detcd_watch::{Batch, FrozenValues, History, HistoryError, KeyRange, Previous, Step};
use futures_util::future::BoxFuture;

use super::State;

/// The rows per step if some are compacted. A read that skips missing rows has no limit in bytes.
const SPARSE_STEP_ROWS: usize = 4;

pub struct StateHistory<R: Runtime> {
    state: Arc<State<R>>,
    on_read: Box<dyn Fn() + Send + Sync>,
}

impl<R: Runtime> StateHistory<R> {
    pub fn new(state: Arc<State<R>>) -> Self {
        Self { state, on_read: Box::new(|| ()) }
    }

    /// Calls `on_read` before each read of events.
    #[must_use]
    pub fn observed(self, on_read: impl Fn() + Send + Sync + 'static) -> Self {
        Self { on_read: Box::new(on_read), ..self }
    }
}

impl<R: Runtime> History for StateHistory<R> {
    fn revision(&self) -> i64 {
        self.state.with_machine(|machine| machine.revision())
    }

    fn compact_revision(&self) -> i64 {
        self.state.with_machine(|machine| machine.compact_revision())
    }

    fn events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> BoxFuture<'static, Result<Batch, HistoryError>> {
        (self.on_read)();
        let state = self.state.clone();
        Box::pin(async move { state.events(from, to, revisions_max, bytes_max).await })
    }

    fn bounded_events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> BoxFuture<'static, Result<Option<Batch>, HistoryError>> {
        (self.on_read)();
        let state = self.state.clone();
        Box::pin(async move { state.bounded_events(from, to, revisions_max, bytes_max).await })
    }

    fn events_in<'a>(
        &'a self,
        ranges: &'a [KeyRange],
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> BoxFuture<'a, Result<Option<(usize, Batch)>, HistoryError>> {
        Box::pin(self.state.events_in(
            ranges,
            (from, to),
            (revisions_max, bytes_max),
            &self.on_read,
        ))
    }

    fn previous(
        &self,
        revisions: Vec<Revision>,
    ) -> BoxFuture<'static, Result<Previous, HistoryError>> {
        let state = self.state.clone();
        Box::pin(async move { state.storage().fetch(revisions).await.map(values).map_err(stopped) })
    }

    fn previous_step<'a>(&'a self, revisions: &'a [Revision]) -> Step<'a> {
        Box::pin(async move {
            let storage = self.state.storage();
            if let Some(rows) =
                storage.fetch_step(revisions, &Account::default()).await.map_err(stopped)?
            {
                return Ok((rows.len(), values(rows)));
            }
            let first = &revisions[..revisions.len().min(SPARSE_STEP_ROWS)];
            Ok((first.len(), self.previous(first.to_vec()).await?))
        })
    }

    fn freeze<'a>(
        &'a self,
        revisions: &'a [Revision],
    ) -> BoxFuture<'a, Result<Box<dyn FrozenValues>, HistoryError>> {
        Box::pin(async move {
            loop {
                let epoch = self.state.settled().await;
                let rows = self.state.storage().freeze(|it| revisions.binary_search(&it).is_ok());
                if self.state.is_still(epoch) {
                    return Ok(Box::new(FrozenRows(rows.map_err(stopped)?.into())) as _);
                }
            }
        })
    }
}

struct FrozenRows<R: Runtime>(Arc<Frozen<R>>);

impl<R: Runtime> FrozenValues for FrozenRows<R> {
    fn step<'a>(&'a self, revisions: &'a [Revision]) -> Step<'a> {
        Box::pin(async move {
            let rows = self
                .0
                .fetch_step(revisions)
                .await
                .map_err(stopped)?
                .ok_or(HistoryError::Stopped)?;
            Ok((rows.len(), values(rows)))
        })
    }
}

fn values(rows: BTreeMap<Revision, Row>) -> Previous {
    let values = rows.into_iter().filter_map(|(revision, row)| match row {
        Row::Value(value) => Some((revision, value)),
        Row::Tombstone { .. } => None,
    });
    values.collect()
}

/// A member stops when its storage fails.
pub(super) fn stopped(_: detcd_storage::Error) -> HistoryError {
    HistoryError::Stopped
}

impl<R: Runtime> State<R> {
    pub(super) async fn events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Batch, HistoryError> {
        if let Some(batch) = self.bounded_events(from, to, revisions_max, bytes_max).await? {
            return Ok(batch);
        }
        let first = self.bounded_events(from, from, revisions_max, usize::MAX).await?;
        Ok(first.expect("a read without a limit is complete"))
    }

    async fn bounded_events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Batch>, HistoryError> {
        loop {
            let epoch = self.settled().await;
            let batch = self.events_of_one_state(from, to, revisions_max, bytes_max).await;
            // If a snapshot replaced the state between reading the index and the rows, events could be missing, so try
            // again.
            if self.is_still(epoch) {
                return batch;
            }
        }
    }

    async fn events_of_one_state(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Batch>, HistoryError> {
        self.uncompacted(from)?;
        let last =
            to.min(from.saturating_add(i64::try_from(revisions_max).unwrap_or(i64::MAX) - 1));
        let end = Revision { main: last.saturating_add(1), sub: 0 };
        let mut rows = self.rows_until(from, end, bytes_max).await?;
        let mut through = last;
        if let Some(cut) = rows.cut {
            // A size limit stopped the scan, possibly in the middle of revision `cut`. A batch must hold only whole
            // revisions.
            if cut == from {
                return Ok(None);
            }
            rows.list.retain(|(revision, _)| revision.main < cut);
            through = cut - 1;
        }
        // A compaction during the scan may have removed rows before the scan reached them, so check again.
        let revisions = self.rebuild(rows.list);
        self.uncompacted(from)?;
        Ok(Some(Batch { revisions, through }))
    }

    pub(super) fn uncompacted(&self, from: i64) -> Result<(), HistoryError> {
        let compact_revision = self.with_machine(|machine| machine.compact_revision());
        if from < compact_revision {
            return Err(HistoryError::Compacted { compact_revision });
        }
        Ok(())
    }

    async fn rows_until(
        &self,
        from: i64,
        end: Revision,
        bytes_max: usize,
    ) -> Result<Scanned, HistoryError> {
        let is_unsplit = bytes_max == usize::MAX || end.main - 1 == from;
        let rows_max = if is_unsplit { usize::MAX } else { self.sizes().chunk_rows };
        let from = Revision { main: from, sub: 0 };
        let list = self.storage().scan(from, end, rows_max, bytes_max).await.map_err(stopped)?;
        // The scan does not report whether it hit a limit, so check whether more rows follow.
        let cut = match list.last() {
            Some((last, _)) if bytes_max != usize::MAX => self.next_revision(*last, end).await?,
            _ => None,
        };
        Ok(Scanned { list, cut })
    }

    async fn next_revision(
        &self,
        after: Revision,
        end: Revision,
    ) -> Result<Option<i64>, HistoryError> {
        let next = Revision { main: after.main, sub: after.sub + 1 };
        let rows = self.storage().scan(next, end, 1, usize::MAX).await.map_err(stopped)?;
        Ok(rows.first().map(|(revision, _)| revision.main))
    }

    pub(super) fn rebuild(&self, rows: Vec<(Revision, Row)>) -> Vec<(i64, Vec<Event>)> {
        let mut revisions: Vec<(i64, Vec<Event>)> = Vec::new();
        self.with_machine(|machine| {
            for (revision, row) in rows {
                let event = match row {
                    Row::Value(kv) => Event {
                        prev: machine.previous(&kv.key, revision),
                        kind: EventKind::Put,
                        kv,
                    },
                    Row::Tombstone { key } => Event {
                        prev: machine.previous(&key, revision),
                        kind: EventKind::Delete,
                        kv: Arc::new(KeyValue {
                            key,
                            mod_revision: revision.main,
                            ..KeyValue::default()
                        }),
                    },
                };
                match revisions.last_mut() {
                    Some((main, events)) if *main == revision.main => events.push(event),
                    _ => revisions.push((revision.main, vec![event])),
                }
            }
        });
        revisions
    }
}

struct Scanned {
    list: Vec<(Revision, Row)>,
    /// The main revision of the first row that a limit has cut off. `None` means that the scan reached the end.
    cut: Option<i64>,
}
