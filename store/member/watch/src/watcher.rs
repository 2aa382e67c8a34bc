//! A watcher and its options, which never change.

use detcd_api::etcdserverpb::WatchCreateRequest;
use detcd_api::etcdserverpb::watch_create_request::FilterType;
use detcd_machine::{Event, EventKind};

use super::range::{End, KeyRange, Span};

/// The approximate memory of a watcher without its keys.
const WATCHER_BYTES: usize = 1 << 10;

/// Identifies a watcher within this member, by the number of its stream and its `watch_id` in that stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatcherId {
    pub stream: u64,
    pub watch: i64,
}

/// What a client requested for a watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interest {
    pub range: KeyRange,
    /// The first revision to send. 0 means only changes after the creation of the watcher.
    pub start_revision: i64,
    pub puts: bool,
    pub deletes: bool,
    /// Include the previous value of the key in each event.
    pub prev_kv: bool,
    /// Send progress notifications.
    pub progress_notify: bool,
    /// Split large responses.
    pub fragment: bool,
}

impl Interest {
    /// `range` is the decoded key range of `request`. Unknown filters are ignored.
    pub fn new(request: &WatchCreateRequest, range: KeyRange) -> Self {
        let drops = |filter: FilterType| request.filters.contains(&(filter as i32));
        Self {
            range,
            start_revision: request.start_revision,
            puts: !drops(FilterType::Noput),
            deletes: !drops(FilterType::Nodelete),
            prev_kv: request.prev_kv,
            progress_notify: request.progress_notify,
            fragment: request.fragment,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Watcher {
    pub id: WatcherId,
    pub interest: Interest,
}

impl Watcher {
    pub(super) fn memory_bytes(&self) -> usize {
        WATCHER_BYTES
            + match &self.interest.range {
                KeyRange::Key(start) | KeyRange::Span(Span { start, end: End::Unbounded }) => {
                    start.len()
                }
                KeyRange::Span(Span { start, end: End::Before(end) }) => start.len() + end.len(),
            }
    }

    /// Whether the filters of the watcher accept this kind of event.
    pub(super) fn wants_kind(&self, kind: EventKind) -> bool {
        match kind {
            EventKind::Put => self.interest.puts,
            EventKind::Delete => self.interest.deletes,
        }
    }

    /// Whether the watcher wants the event, ignoring its revision.
    pub(super) fn wants(&self, event: &Event) -> bool {
        self.wants_kind(event.kind) && self.interest.range.contains(&event.kv.key)
    }
}
