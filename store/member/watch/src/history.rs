//! The interface to past events, from which lagging watchers are served.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_machine::{Event, KeyValue, Revision};
use futures_util::future::{BoxFuture, ready};
use futures_util::{FutureExt, TryFutureExt};

use super::range::KeyRange;

/// Previous values of changed keys, by the revision that wrote them.
pub type Previous = BTreeMap<Revision, Arc<KeyValue>>;

/// Reads the values at the first of some sorted revisions, up to about one chunk. Also yields how many revisions it
/// has covered, which is at least one.
pub type Step<'a> = BoxFuture<'a, Result<(usize, Previous), HistoryError>>;

/// Gives watchers read access to past revisions.
///
/// The history may be ahead of the [published](super::Hub::publish) revision, but never behind it.
pub trait History: Send + Sync + 'static {
    fn revision(&self) -> i64;

    /// The compacted revision: the oldest revision whose events are all still available. -1 before the first
    /// compaction.
    fn compact_revision(&self) -> i64;

    /// Returns the events of revisions `from..=to`, stopping early at `revisions_max` or `bytes_max`. Never splits a
    /// revision, and returns at least one, whatever its size.
    ///
    /// Fails with [`HistoryError::Compacted`] if `from` is compacted before or during the read, so that no event is
    /// silently skipped.
    fn events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> BoxFuture<'static, Result<Batch, HistoryError>>;

    /// The key-values at these revisions. The result omits those that compaction has removed.
    fn previous(
        &self,
        revisions: Vec<Revision>,
    ) -> BoxFuture<'static, Result<Previous, HistoryError>>;

    /// Like [`Self::events`], but may return `None` if the first revision alone exceeds the limits.
    fn bounded_events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> BoxFuture<'static, Result<Option<Batch>, HistoryError>> {
        self.events(from, to, revisions_max, bytes_max).map_ok(Some).boxed()
    }

    /// Like [`Self::bounded_events`], but the batch is complete only for the first `ranges`. Also returns their number,
    /// which is at least one. `None` means that the caller should read the events of all keys.
    fn events_in<'a>(
        &'a self,
        _ranges: &'a [KeyRange],
        _from: i64,
        _to: i64,
        _revisions_max: usize,
        _bytes_max: usize,
    ) -> BoxFuture<'a, Result<Option<(usize, Batch)>, HistoryError>> {
        ready(Ok(None)).boxed()
    }

    /// One step of [`Self::previous`].
    fn previous_step<'a>(&'a self, revisions: &'a [Revision]) -> Step<'a> {
        self.previous(revisions.to_vec()).map_ok(|values| (revisions.len(), values)).boxed()
    }

    /// Keeps the values at the sorted `revisions` readable, except for those that are already compacted.
    fn freeze<'a>(
        &'a self,
        revisions: &'a [Revision],
    ) -> BoxFuture<'a, Result<Box<dyn FrozenValues>, HistoryError>> {
        self.previous(revisions.to_vec()).map_ok(|values| Box::new(values) as _).boxed()
    }
}

/// Values that are the same at each read, whatever is compacted meanwhile.
pub trait FrozenValues: Send + Sync {
    fn step<'a>(&'a self, revisions: &'a [Revision]) -> Step<'a>;
}

impl FrozenValues for Previous {
    fn step<'a>(&'a self, revisions: &'a [Revision]) -> Step<'a> {
        let values = revisions.iter().filter_map(|at| Some((*at, Arc::clone(self.get(at)?))));
        ready(Ok((revisions.len(), values.collect()))).boxed()
    }
}

/// The events of a contiguous range of revisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Revisions with events, in ascending order.
    pub revisions: Vec<(i64, Vec<Event>)>,
    /// The last revision that this batch covers.
    pub through: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    #[error("the history before revision {compact_revision} is compacted")]
    Compacted {
        /// The oldest revision whose events are all still available.
        compact_revision: i64,
    },
    #[error("the member is stopping")]
    Stopped,
}
