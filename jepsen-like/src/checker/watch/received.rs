//! What one watch has received so far. Only [`Watcher`](super::watcher::Watcher) changes this data;
//! the checks of the guarantees read it.

use super::cursor::Interest;
use crate::history::{Blob, KvEvent, KvEventKind};

#[derive(Debug, Default, PartialEq, Eq, Clone, Copy)]
pub(super) enum Phase {
    #[default]
    Unconfirmed,
    Active,
    Broken,
    Canceled,
}

#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) interest: Interest,
    pub(super) prev_kv: bool,
    pub(super) phase: Phase,
    /// The revision from which the watch was created or last resumed.
    pub(super) start: i64,
    pub(super) last: i64,
    /// True from the creation or resumption of the watch until the next event arrives.
    pub(super) fresh: bool,
    /// The header revision of the latest `Created`, `Resumed` or `Progress` record.
    pub(super) reported: i64,
    /// The highest revision that a progress notification covered.
    pub(super) bookmark: i64,
    /// The key and kind of each event of the last delivered revision.
    keys: Vec<(Blob, KvEventKind)>,
}

impl Received {
    /// Records that the server confirmed a new or resumed watch with the header revision `revision`. If
    /// `start_revision` is 0, the watch starts at `revision + 1`.
    pub(super) fn begin(&mut self, start_revision: i64, revision: i64) {
        self.phase = Phase::Active;
        self.start = if start_revision == 0 { revision.saturating_add(1) } else { start_revision };
        self.fresh = true;
        self.reported = revision;
    }

    pub(super) fn deliver(&mut self, event: &KvEvent) {
        if event.kv.mod_revision != self.last {
            self.keys.clear();
        }
        self.last = event.kv.mod_revision;
        self.keys.push((event.kv.key.clone(), event.kind));
        self.fresh = false;
    }

    pub(super) fn progress(&mut self, revision: i64) {
        self.reported = revision;
        self.bookmark = self.bookmark.max(revision);
    }

    /// The first revision that the watch still needs.
    pub(super) fn needs(&self) -> i64 {
        self.start.max(self.last.saturating_add(1)).max(self.bookmark.saturating_add(1))
    }

    /// Whether the event looks like a duplicate: it has the same revision, key and kind as an event of the last
    /// delivered revision.
    pub(super) fn has_of_last(&self, event: &KvEvent) -> bool {
        let is_it = |(key, kind): &(Blob, KvEventKind)| *key == event.kv.key && *kind == event.kind;
        event.kv.mod_revision == self.last && self.keys.iter().any(is_it)
    }
}
