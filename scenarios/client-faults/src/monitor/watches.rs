//! The checks `lost-watch`, `watch-gap` and `watch-leak`.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use detcd_api::etcdserverpb::watch_create_request::FilterType;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use reports::Finding;

use super::keys::Change;
use super::locks::Locks;
use super::{ALL_WATCHERS, Check, Journal, Keys, TRACKED_MAX, accumulates};
use crate::key_range::{KeyRange, shown};

/// The number of broken watchers, and of gaps, that the checks remember.
const INCIDENTS_MAX: usize = 10_000;
/// A later watcher does not count as the replacement of a closed one.
const REOPEN_WINDOW: Duration = Duration::from_secs(2);

struct Watcher {
    range: KeyRange,
    filters: Vec<i32>,
    /// The client has been sent all events up to this revision.
    position: i64,
    /// A resumed watcher keeps the time of the original.
    created: Duration,
    requested: Duration,
}

#[derive(Default)]
struct Stream {
    /// A member answers these requests in their order.
    requested: VecDeque<(WatchCreateRequest, Duration)>,
    open: BTreeMap<i64, Watcher>,
}

struct Broken {
    watcher: Watcher,
    at: Duration,
    cause: String,
}

#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) at: Duration,
    pub(super) revision: i64,
    pub(super) has_fault: bool,
}

struct Gap {
    watcher: Watcher,
    revisions: Range<i64>,
    /// The changes before this revision are known to be harmless.
    checked: Cell<i64>,
    at: Duration,
}

/// The meaning of a response for its watcher.
pub(super) enum News {
    Created { start: i64 },
    Events { count: usize, revision: i64 },
    Cancelled { cause: String, requested: Duration },
}

#[derive(Default)]
pub(super) struct Watches {
    streams: BTreeMap<u64, Stream>,
    broken: Vec<Broken>,
    /// The watchers that the client has closed during a fault. It need not replace them, but a replacement must get the
    /// events that the fault has held back.
    closed: BTreeMap<KeyRange, (Watcher, Moment)>,
    gaps: Vec<Gap>,
    pub(super) has_broken: bool,
    /// For each resumed watcher, its range and the revisions that it had not received.
    outages: Vec<(KeyRange, Range<i64>)>,
    /// The highest revision at which the client has read each range.
    reads: BTreeMap<KeyRange, i64>,
}

impl Watches {
    pub(super) fn requested(&mut self, stream: u64, request: &RequestUnion, now: Moment) {
        let stream = self.streams.entry(stream).or_default();
        match request {
            RequestUnion::CreateRequest(create) => {
                stream.requested.push_back((create.clone(), now.at))
            }
            RequestUnion::CancelRequest(cancel) => {
                if let Some(watcher) = stream.open.remove(&cancel.watch_id) {
                    self.close(watcher, now);
                }
            }
            RequestUnion::ProgressRequest(_) => {}
        }
    }

    pub(super) fn answered(
        &mut self,
        id: u64,
        response: &WatchResponse,
        now: Duration,
    ) -> Option<(KeyRange, News)> {
        let stream = self.streams.get_mut(&id)?;
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if response.created {
            let (create, requested) = stream.requested.pop_front()?;
            let range = KeyRange::new(&create.key, &create.range_end);
            if response.canceled {
                return Some((range, News::Cancelled { cause: cause(response), requested }));
            }
            let start =
                if create.start_revision > 0 { create.start_revision } else { revision + 1 };
            let mut watcher = Watcher {
                range: range.clone(),
                filters: create.filters,
                position: start - 1,
                created: now,
                requested,
            };
            self.resume(&mut watcher, revision, now);
            self.streams.get_mut(&id)?.open.insert(response.watch_id, watcher);
            return Some((range, News::Created { start }));
        }
        if response.canceled {
            let watcher = stream.open.remove(&response.watch_id)?;
            let (range, requested) = (watcher.range.clone(), watcher.requested);
            self.interrupt(watcher, cause(response), now);
            return Some((range, News::Cancelled { cause: cause(response), requested }));
        }
        if response.watch_id == ALL_WATCHERS {
            stream.open.values_mut().for_each(|it| it.position = it.position.max(revision));
        }
        let watcher = stream.open.get_mut(&response.watch_id)?;
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        let revision = last.map_or(revision, |kv| kv.mod_revision);
        watcher.position = watcher.position.max(revision);
        Some((watcher.range.clone(), News::Events { count: response.events.len(), revision }))
    }

    /// Pairs a new watcher with a broken one. If several fit, the pair with the smallest gap is the most likely.
    fn resume(&mut self, new: &mut Watcher, revision: i64, now: Duration) {
        let distance = |old: i64| (old < new.position, old.abs_diff(new.position));
        let fitting =
            self.broken.iter().enumerate().filter(|(_, it)| it.watcher.range == new.range);
        let nearest = fitting.min_by_key(|(_, it)| distance(it.watcher.position));
        let Some((index, _)) = nearest else {
            if let Some((old, closed)) = self.closed.remove(&new.range)
                && now < closed.at + REOPEN_WINDOW
            {
                return self.add_gap(old, closed.revision.min(new.position), now);
            }
            // An unrelated watcher may have been paired first.
            return self
                .gaps
                .retain(|it| it.watcher.range != new.range || it.revisions.start <= new.position);
        };
        let old = self.broken.remove(index).watcher;
        new.created = old.created;
        if self.outages.len() < INCIDENTS_MAX {
            self.outages.push((old.range.clone(), old.position + 1..revision + 1));
        }
        self.add_gap(old, new.position, now);
    }

    fn add_gap(&mut self, watcher: Watcher, last: i64, at: Duration) {
        let revisions = watcher.position + 1..last + 1;
        if !revisions.is_empty() && self.gaps.len() < INCIDENTS_MAX {
            self.gaps.push(Gap { watcher, checked: revisions.start.into(), revisions, at });
        }
    }

    fn interrupt(&mut self, watcher: Watcher, cause: String, at: Duration) {
        self.has_broken = true;
        if self.broken.len() < INCIDENTS_MAX {
            self.broken.push(Broken { watcher, at, cause });
        }
    }

    fn close(&mut self, watcher: Watcher, now: Moment) {
        self.broken.retain(|it| it.watcher.range != watcher.range);
        if now.has_fault && self.closed.len() < INCIDENTS_MAX {
            self.closed.insert(watcher.range.clone(), (watcher, now));
        }
    }

    /// Without an error, the client has closed the stream. Returns false if the stream has ended before.
    pub(super) fn ended(&mut self, stream: u64, error: Option<&str>, now: Moment) -> bool {
        let Some(stream) = self.streams.remove(&stream) else { return false };
        for watcher in stream.open.into_values() {
            match error {
                Some(error) => self.interrupt(watcher, error.to_owned(), now.at),
                None => self.close(watcher, now),
            }
        }
        true
    }

    pub(super) fn forgive(&mut self, since: Duration) {
        self.broken.retain(|it| it.at < since);
    }

    pub(super) fn read(&mut self, range: KeyRange, revision: i64) {
        // A client that waits for one key may find its answer in this read.
        if range.is_single() {
            self.broken.retain(|it| it.watcher.range != range);
        }
        if self.reads.len() == TRACKED_MAX {
            *self = Self { streams: std::mem::take(&mut self.streams), ..Self::default() };
        }
        let known = self.reads.entry(range).or_default();
        *known = revision.max(*known);
    }

    /// Later revisions will be used again, for other changes.
    pub(super) fn rewind(&mut self, revision: i64) {
        let positions = self.broken.iter_mut().map(|it| &mut it.watcher.position);
        positions.chain(self.reads.values_mut()).for_each(|it| *it = revision.min(*it));
        self.gaps.retain(|gap| gap.revisions.end <= revision);
    }

    pub(super) fn behind(&self, stream: u64, revision: i64) -> Vec<i64> {
        let open = self.streams.get(&stream).into_iter().flat_map(|stream| &stream.open);
        open.filter(|(_, it)| it.position + 1 < revision).map(|(id, _)| *id).collect()
    }

    fn open(&self) -> impl Iterator<Item = &Watcher> {
        self.streams.values().flat_map(|stream| stream.open.values())
    }

    /// The ranges of the open and the broken watchers.
    pub(super) fn ranges(&self) -> impl Iterator<Item = &KeyRange> {
        self.open().chain(self.broken.iter().map(|it| &it.watcher)).map(|it| &it.range)
    }

    /// Whether a key changed while its watcher was broken.
    pub(super) fn could_miss(&self, keys: &Keys) -> bool {
        let has_changed = |(range, revisions): &(KeyRange, Range<i64>)| {
            keys.changes(revisions.clone()).any(|it| range.contains(&it.key))
        };
        self.outages.iter().any(has_changed)
    }

    /// The waiters of locks and elections rightly drop their watches when they lose their sessions.
    pub(super) fn lost(&self, locks: &Locks) -> Option<Finding> {
        let is_lost = |range: &KeyRange| {
            !locks.is_lock(&range.key) && !self.open().any(|it| it.range.covers(range))
        };
        let Broken { watcher, at, cause } =
            self.broken.iter().find(|it| is_lost(&it.watcher.range))?;
        let message = format!(
            "the watch of {} ended ({cause}), and no working watch has replaced it",
            watcher.range
        );
        Some(Check::LostWatch.finding(*at, message))
    }

    pub(super) fn gap(&self, keys: &Keys, locks: &Locks) -> Option<Finding> {
        self.gaps.iter().filter(|gap| !locks.is_lock(&gap.watcher.range.key)).find_map(|gap| {
            let Gap { watcher, revisions, checked, at } = gap;
            let changes = keys.changes(checked.get()..revisions.end);
            let mut changes = changes.inspect(|it| checked.set(it.revision));
            let missed = changes.find(|it| self.has_missed(watcher, it))?;
            let message = format!(
                "the watch of {} ended at revision {} and resumed too late, so the program missed the {} of {} at revision {}",
                watcher.range,
                watcher.position,
                if missed.is_delete { "deletion" } else { "put" },
                shown(&missed.key),
                missed.revision
            );
            Some(Check::WatchGap.finding(*at, message))
        })
    }

    fn has_missed(&self, watcher: &Watcher, change: &Change) -> bool {
        let filter = if change.is_delete { FilterType::Nodelete } else { FilterType::Noput };
        watcher.range.contains(&change.key)
            && !watcher.filters.contains(&filter.into())
            && !self
                .reads
                .range(..KeyRange::after(&change.key))
                .rev()
                .any(|(range, at)| *at >= change.revision && range.contains(&change.key))
    }

    pub(super) fn leak(&self, locks: &Locks, journal: &Journal) -> Option<Finding> {
        let mut by_range: BTreeMap<&KeyRange, Vec<Duration>> = BTreeMap::new();
        for watcher in self.open().filter(|it| !locks.is_lock(&it.range.key)) {
            by_range.entry(&watcher.range).or_default().push(watcher.created);
        }
        let (range, times) =
            by_range.iter().find(|(_, it)| accumulates(it.iter().copied(), journal))?;
        let message =
            format!("the program has accumulated {} open watches of {range}", times.len());
        Some(Check::WatchLeak.finding(journal.now(), message))
    }
}

fn cause(response: &WatchResponse) -> String {
    match response.compact_revision {
        0 => format!("cancelled: {}", shown(response.cancel_reason.as_bytes())),
        revision => format!("compacted at revision {revision}"),
    }
}
