//! Judges a watch stream by the model: which watchers exist, what they receive, and why they end.

use std::collections::{BTreeMap, VecDeque};

use detcd_api::Error;
use detcd_api::authpb::permission::Type::Read;
use detcd_api::etcdserverpb::watch_create_request::FilterType;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};

use super::check::is_valid;
use super::watcher::WHOLE_STREAM;
use super::{Moment, Options, Position, Problem, Timeline, WatchMessage, WatchStream};
use crate::history::{Blob, KvEvent, KvEventKind};
use crate::model::{Requester, Span};
use crate::workload::convert;

type Checked = Result<(), (&'static str, String)>;

#[derive(Debug)]
struct Watcher {
    request: WatchCreateRequest,
    requested: Position,
    /// The first revision whose events the watcher has not received.
    next: i64,
    /// The events of an incomplete response.
    fragments: Vec<KvEvent>,
}

struct Checker<'a> {
    timeline: &'a Timeline,
    stream: &'a WatchStream,
    options: &'a Options,
    /// The requests for watchers that have no response yet.
    requested: VecDeque<(Position, &'a WatchCreateRequest)>,
    /// The ids that the client has tried to cancel.
    cancelled: Vec<i64>,
    /// The ids of all watchers so far.
    used: Vec<i64>,
    watchers: BTreeMap<i64, Watcher>,
    now: Position,
}

pub(super) fn check(
    timeline: &Timeline,
    stream: &WatchStream,
    options: &Options,
) -> Result<(), Problem> {
    let (requested, cancelled, used, watchers, now) = Default::default();
    let mut checker =
        Checker { timeline, stream, options, requested, cancelled, used, watchers, now };
    for (position, message) in &stream.messages {
        checker.now = *position;
        checker.look(message).map_err(|(summary, details)| Problem {
            period: stream.opened.time..position.time,
            summary: format!("a watcher {summary}"),
            details: format!(
                "{details:.1500}; {:?} watches member {}; the last message is {:.600}",
                stream.credential.user().unwrap_or("nobody"),
                stream.member,
                format!("{message:?}")
            ),
        })?;
    }
    Ok(())
}

fn require(holds: bool, summary: &'static str, culprit: &impl std::fmt::Debug) -> Checked {
    if holds { Ok(()) } else { Err((summary, format!("{culprit:?}"))) }
}

fn range(request: &WatchCreateRequest) -> (Blob, Blob) {
    let key = if request.key.is_empty() { b"\0" } else { &request.key[..] };
    (key.into(), request.range_end[..].into())
}

impl<'a> Checker<'a> {
    fn look(&mut self, message: &'a WatchMessage) -> Checked {
        match message {
            WatchMessage::Sent(request) => match &request.request_union {
                Some(RequestUnion::CreateRequest(it)) => self.requested.push_back((self.now, it)),
                Some(RequestUnion::CancelRequest(it)) => self.cancelled.push(it.watch_id),
                _ => {}
            },
            WatchMessage::Received(response) if response.created => self.created(response)?,
            WatchMessage::Received(response) if response.canceled => self.ended(response)?,
            WatchMessage::Received(response) if response.events.is_empty() => {
                self.progress(response)?
            }
            WatchMessage::Received(response) => self.events(response)?,
            WatchMessage::Silence(since) => self.silence(*since)?,
        }
        Ok(())
    }

    fn may_read(&self, request: &WatchCreateRequest, moment: &Moment) -> bool {
        let by = self.stream.credential.user().map_or(Requester::Anonymous, Requester::user);
        let (key, end) = range(request);
        moment.tables.accounts.needs(&by, Read, &key, &end).is_none()
    }

    /// Whether the user has had its login and the permission ever since the stream began.
    fn is_undisturbed(&self, request: &WatchCreateRequest) -> bool {
        let moments = self.timeline.between(self.stream.opened.local, self.now.committed);
        let is_enabled = moments[0].tables.accounts.is_enabled;
        moments.iter().all(|moment| {
            let accounts = &moment.tables.accounts;
            accounts.is_enabled == is_enabled
                && self.may_read(request, moment)
                && (!is_enabled || is_valid(&self.stream.credential, accounts))
        })
    }

    fn created(&mut self, response: &WatchResponse) -> Checked {
        let (requested, request) =
            self.requested.pop_front().ok_or(("is created without a request", String::new()))?;
        let (key, end) = range(request);
        let is_valid =
            Span::new(&key, &end).contains(key.as_bytes()) && request.start_revision >= 0;
        if response.canceled {
            require(response.watch_id == WHOLE_STREAM, "is refused with an id", response)?;
            let may_be_taken = request.watch_id != 0 && self.used.contains(&request.watch_id);
            let needs_login = [Error::InvalidAuthToken, Error::AuthOldRevision]
                .iter()
                .any(|error| response.cancel_reason.ends_with(error.message()));
            let has_cause =
                !is_valid || may_be_taken || needs_login || !self.is_undisturbed(request);
            return require(has_cause, "is refused without a cause", request);
        }
        let (id, revision) = (response.watch_id, response.header.unwrap_or_default().revision);
        let moments = self.timeline.between(requested.local, self.now.committed);
        let is_permitted = moments.iter().any(|moment| self.may_read(request, moment));
        require(is_valid && is_permitted, "is created although it must be refused", request)?;
        let is_free = !self.watchers.contains_key(&id);
        require(is_free && [0, id].contains(&request.watch_id), "gets a wrong id", request)?;
        let next = if request.start_revision == 0 {
            let is_current = moments.iter().any(|moment| moment.revision == revision);
            require(is_current, "starts at a wrong revision", request)?;
            revision + 1
        } else {
            request.start_revision
        };
        self.used.push(id);
        let (request, fragments) = (request.clone(), Vec::new());
        self.watchers.insert(id, Watcher { request, requested, next, fragments });
        Ok(())
    }

    fn ended(&mut self, response: &WatchResponse) -> Checked {
        let is_wanted = self.cancelled.contains(&response.watch_id);
        // As in etcd, a client can still cancel a compacted watcher.
        let Some(watcher) = self.watchers.remove(&response.watch_id) else {
            return require(is_wanted, "ends although it does not exist", &response.watch_id);
        };
        let has_cause = match response.compact_revision {
            0 => is_wanted || !self.is_undisturbed(&watcher.request),
            compacted => {
                let moments = self.timeline.between(watcher.requested.local, self.now.committed);
                watcher.next < compacted && moments.iter().any(|it| it.compacted == compacted)
            }
        };
        require(has_cause, "ends without a cause", &watcher)
    }

    fn progress(&mut self, response: &WatchResponse) -> Checked {
        let revision = response.header.unwrap_or_default().revision;
        let newest = self.timeline.at(self.now.committed).revision;
        require(revision <= newest, "is told of a future revision", &newest)?;
        let is_meant = |id: &i64| [WHOLE_STREAM, *id].contains(&response.watch_id);
        for id in Vec::from_iter(self.watchers.keys().copied().filter(is_meant)) {
            let overtaken = self.comparable(self.due(&self.watchers[&id], revision));
            require(overtaken.is_empty(), "is told of progress before its events", &overtaken)?;
            self.advance(id, revision);
        }
        Ok(())
    }

    fn events(&mut self, response: &WatchResponse) -> Checked {
        let id = response.watch_id;
        let watcher = self
            .watchers
            .get_mut(&id)
            .ok_or(("that does not exist gets events", id.to_string()))?;
        watcher.fragments.extend(response.events.iter().cloned().map(convert::event));
        if response.fragment {
            let Watcher { request, fragments, .. } = &self.watchers[&id];
            require(request.fragment, "gets an unwanted fragment", request)?;
            let due = self.due(&self.watchers[&id], response.header.unwrap_or_default().revision);
            return require(fragments.len() < due.len(), "is promised a further fragment", request);
        }
        let events = std::mem::take(&mut watcher.fragments);
        let last = events.last().map_or(0, |event| event.kv.mod_revision);
        let watcher = &self.watchers[&id];
        let mut moments = self.timeline.between(watcher.requested.local, self.now.committed).iter();
        let is_permitted =
            moments.any(|it| it.revision >= last && self.may_read(&watcher.request, it));
        require(is_permitted, "gets an event that its user may not read", watcher)?;
        let (right, given) = (self.comparable(self.due(watcher, last)), self.comparable(events));
        let place = right.iter().zip(&given).take_while(|(right, given)| right == given).count();
        let first_difference = ("right", right.get(place), "given", given.get(place), watcher);
        require(right == given, "gets wrong events", &first_difference)?;
        self.advance(id, last);
        Ok(())
    }

    fn advance(&mut self, id: i64, last: i64) {
        self.watchers.entry(id).and_modify(|it| it.next = it.next.max(last + 1));
    }

    fn due(&self, watcher: &Watcher, last: i64) -> Vec<KvEvent> {
        let (keys, request) = (&self.timeline.store().keys, &watcher.request);
        let (key, end) = range(request);
        let is_filtered = |kind| {
            let filter =
                if kind == KvEventKind::Put { FilterType::Noput } else { FilterType::Nodelete };
            request.filters.contains(&filter.into())
        };
        let event = |place: usize| {
            let change = &keys.changes()[place];
            let is_due = Span::new(&key, &end).contains(change.kv.key.as_bytes());
            (is_due && !is_filtered(change.kind)).then(|| KvEvent {
                kind: change.kind,
                kv: change.kv.clone(),
                prev_kv: keys.before(place).filter(|_| request.prev_kv).cloned(),
            })
        };
        (keys.position_of(watcher.next)..keys.position_of(last + 1)).filter_map(event).collect()
    }

    /// Drops what a compaction may have removed: previous values, and the first of two events for a key in one
    /// revision.
    fn comparable(&self, mut events: Vec<KvEvent>) -> Vec<KvEvent> {
        let (keys, compacted) =
            (&self.timeline.store().keys, self.timeline.at(self.now.committed).compacted);
        events.retain_mut(|KvEvent { kv, prev_kv, .. }| {
            if kv.mod_revision > compacted {
                return true;
            }
            *prev_kv = None;
            let changes = keys.changes_at(kv.mod_revision).iter().filter(|it| it.kv.key == kv.key);
            changes.rev().skip(1).all(|earlier| earlier.kv != *kv)
        });
        events
    }

    /// In a healthy cluster, a waiting client has no overdue response.
    fn silence(&self, since: Position) -> Checked {
        let latency_max = self.options.latency_max;
        let is_healthy = self.options.is_healthy(self.stream.opened, self.now);
        if !is_healthy || self.now.time - since.time <= latency_max {
            return Ok(());
        }
        let overdue = self.now.time - latency_max;
        let oldest = self.requested.front().filter(|(requested, _)| requested.time <= overdue);
        require(oldest.is_none(), "is not created in a healthy cluster", &oldest)?;
        let revision = self.timeline.during(overdue..overdue)[0].revision;
        for watcher in self.watchers.values().filter(|it| self.is_undisturbed(&it.request)) {
            let is_served = self.comparable(self.due(watcher, revision)).is_empty();
            require(is_served, "misses events in a healthy cluster", watcher)?;
        }
        Ok(())
    }
}
