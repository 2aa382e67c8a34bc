//! The rules of watches: their creation, their events and their end.

use detcd_api::authpb::permission::Type::Read;
use detcd_api::etcdserverpb::watch_create_request::FilterType;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use jepsen_like::history::{Blob, KvEvent, KvEventKind};
use jepsen_like::model::Span;

use super::Oracle;
use super::key_requests::blob;

#[derive(Debug)]
pub(crate) struct Watcher {
    request: WatchCreateRequest,
    user: Option<&'static str>,
    /// The first revision whose events the watcher has not received.
    next: i64,
    /// Whether the user has been deleted since the watcher's creation.
    is_logged_out: bool,
}

/// What a watcher must receive before the next request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// These events. Afterwards, the store answers a progress request.
    Events(Vec<KvEvent>),
    /// Nothing, because the watcher starts at a future revision.
    Nothing,
    /// Nothing, because the user may not read the keys.
    Suspension,
    /// The end of the stream, after which a client logs in again.
    Login,
    /// A cancellation, with the compacted revision.
    End { compact_revision: i64 },
}

impl Watcher {
    fn range(&self) -> (Blob, Blob) {
        let WatchCreateRequest { key, range_end, .. } = &self.request;
        (if key.is_empty() { Blob::from("\0") } else { blob(key) }, blob(range_end))
    }

    fn accepts(&self, kind: KvEventKind) -> bool {
        let filter =
            if kind == KvEventKind::Put { FilterType::Noput } else { FilterType::Nodelete };
        !self.request.filters.contains(&filter.into())
    }
}

impl Oracle {
    pub(crate) fn watcher(
        &self,
        request: WatchCreateRequest,
        user: Option<&'static str>,
    ) -> Watcher {
        let next =
            if request.start_revision == 0 { self.revision() + 1 } else { request.start_revision };
        Watcher { request, user, next, is_logged_out: false }
    }

    /// Judges the first response, and returns whether the watcher exists.
    pub(crate) fn check_creation(
        &self,
        watcher: &Watcher,
        response: &WatchResponse,
    ) -> Result<bool, String> {
        let is_refused = self.is_refused(watcher);
        let is_right = response.created
            && response.canceled == is_refused
            && (is_refused || response.watch_id == watcher.request.watch_id);
        if is_right { Ok(!is_refused) } else { Err(format!("the first response is {response:?}")) }
    }

    fn is_refused(&self, watcher: &Watcher) -> bool {
        let (key, end) = watcher.range();
        !Span::new(&key, &end).contains(key.as_bytes())
            || watcher.request.start_revision < 0
            || self.accounts.needs(watcher.user, Read, &key, &end).is_some()
    }

    /// Must be called after each request that changes keys or accounts.
    pub(crate) fn due(&self, watcher: &mut Watcher) -> Due {
        let compacted = self.keys.compacted();
        watcher.is_logged_out |= !self.accounts.user_names().any(|it| Some(&**it) == watcher.user);
        let needs_login = watcher.is_logged_out && self.accounts.is_enabled;
        if needs_login && (watcher.user.is_none() || !self.is_refused(watcher)) {
            return Due::Login;
        }
        if self.is_refused(watcher) {
            return Due::Suspension;
        }
        if watcher.next < compacted {
            return Due::End { compact_revision: compacted };
        }
        if watcher.request.start_revision > self.revision() {
            return Due::Nothing;
        }
        let ((key, end), first) = (watcher.range(), self.keys.position_of(watcher.next));
        let changes = self.keys.changes().iter().enumerate().skip(first);
        let events = changes
            .filter(|(_, it)| {
                Span::new(&key, &end).contains(it.kv.key.as_bytes()) && watcher.accepts(it.kind)
            })
            .map(|(position, it)| {
                let has_previous = watcher.request.prev_kv && it.kv.mod_revision > compacted;
                let prev_kv = self.keys.before(position).filter(|_| has_previous).cloned();
                KvEvent { kind: it.kind, kv: it.kv.clone(), prev_kv }
            })
            .collect();
        watcher.next = self.revision() + 1;
        Due::Events(self.without_removed(events))
    }

    /// Drops the first of two events for one key at the compacted revision. The compaction may have removed that event.
    pub(crate) fn without_removed(&self, mut events: Vec<KvEvent>) -> Vec<KvEvent> {
        let changes = self.keys.changes_at(self.keys.compacted());
        events.retain(|event| {
            let last = changes.iter().rfind(|it| {
                it.kv.key == event.kv.key && it.kv.mod_revision == event.kv.mod_revision
            });
            last.is_none_or(|last| last.kv == event.kv)
        });
        events
    }
}
