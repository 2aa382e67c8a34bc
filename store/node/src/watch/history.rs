//! The interface to past events, from which lagging watchers are served.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_machine::{Event, KeyValue, Revision};
use futures_util::future::BoxFuture;

/// Gives watchers read access to past revisions.
///
/// It may be ahead of the [published](super::Hub::publish) revision, never behind it.
pub trait History: Send + Sync + 'static {
    fn revision(&self) -> i64;

    /// The revision of the last compaction, which is the oldest one with all its events; -1 before the first
    /// compaction.
    fn compact_revision(&self) -> i64;

    /// All events from revision `from` up to and including `to`, or until a limit is reached. Returns at least one
    /// revision, whatever its size, and only complete revisions.
    ///
    /// If a compaction removes revisions during the read, the whole read fails, so that no event is missing. `from`
    /// must not be lower than the compacted revision.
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
        /// The revision of the last compaction, which is the oldest one with all its events; -1 before the first
        /// compaction.
        compact_revision: i64,
    },
    #[error("the member is stopping")]
    Stopped,
}
