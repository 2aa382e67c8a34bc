//! The interface to past events, from which lagging watchers are served.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_machine::{Event, KeyValue, Revision};
use futures_util::future::BoxFuture;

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
    ) -> BoxFuture<'static, Result<BTreeMap<Revision, Arc<KeyValue>>, HistoryError>>;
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
