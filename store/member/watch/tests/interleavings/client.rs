//! The task of a stream, and a client that checks each message of that stream.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use detcd_api::etcdserverpb::WatchCreateRequest;
use futures_util::FutureExt;
use shuttle::rand::{Rng, thread_rng};

use crate::applier::{FIRST_REVISIONS, KEY, Store};
use crate::history::{History, HistoryError};
use crate::queue::Output;
use crate::range::KeyRange;
use crate::subscription::Subscription;
use crate::watcher::Interest;

const ACTIONS: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Requested { start: i64 },
    Watching { next: i64 },
    Compacted,
}

#[derive(Debug)]
struct Watch {
    phase: Phase,
    is_cancelled: bool,
}

pub(crate) struct Client {
    subscription: Subscription,
    store: Arc<Store>,
    /// The watches without a final message, by id. An id is free again as soon as the client cancels its watch.
    watches: BTreeMap<i64, VecDeque<Watch>>,
}

impl Client {
    pub(crate) fn new(subscription: Subscription, store: Arc<Store>) -> Self {
        Self { subscription, store, watches: BTreeMap::new() }
    }

    pub(crate) fn act(&mut self) {
        for _ in 0..ACTIONS {
            let id = thread_rng().gen_range(1..=2);
            match thread_rng().gen_range(0..11) {
                0..=2 => self.create(id, thread_rng().gen_range(0..=FIRST_REVISIONS)),
                3 => self.cancel(id),
                4 => self.subscription.request_progress(),
                5..=7 => _ = self.catch_up(),
                8 => self.end_grace_period(),
                _ => _ = self.receive(),
            }
        }
    }

    /// Receives the remaining messages, after the last entry has been applied.
    pub(crate) fn finish(mut self) {
        while self.catch_up() | self.receive() {}
        let complete = Phase::Watching { next: self.store.revision() + 1 };
        for watch in self.watches.values().flatten() {
            assert!(!watch.is_cancelled, "{watch:?} gets no confirmation");
            assert!([complete, Phase::Compacted].contains(&watch.phase), "{watch:?} lags");
        }
    }

    fn create(&mut self, id: i64, start: i64) {
        let request = WatchCreateRequest { start_revision: start, ..Default::default() };
        let interest = Interest::new(&request, KeyRange::Key(KEY.into()));
        let watches = self.watches.entry(id).or_default();
        let is_free = watches.back().is_none_or(|watch| watch.is_cancelled);
        assert_eq!(self.subscription.create(id, interest).is_ok(), is_free, "{watches:?}");
        if is_free {
            watches.push_back(Watch { phase: Phase::Requested { start }, is_cancelled: false });
        }
    }

    fn cancel(&mut self, id: i64) {
        self.subscription.cancel(id);
        if let Some(watch) = self.watches.get_mut(&id).and_then(VecDeque::back_mut) {
            watch.is_cancelled = true;
        }
    }

    /// The client learns only from the messages which ids have become free.
    fn end_grace_period(&mut self) {
        _ = self.subscription.review_suspended(u64::MAX);
        while self.receive() {}
    }

    fn catch_up(&mut self) -> bool {
        let Some(reading) = self.subscription.next_reading() else { return false };
        let read = self.store.events(reading.from, reading.to, 2, usize::MAX);
        match read.now_or_never().unwrap() {
            Ok(batch) => self.subscription.feed(reading, batch),
            Err(HistoryError::Compacted { compact_revision }) => {
                self.subscription.feed_compacted(reading, compact_revision);
            }
            Err(HistoryError::Stopped) => unreachable!("the store never stops"),
        }
        true
    }

    fn receive(&mut self) -> bool {
        let Some((output, reason)) = self.subscription.pop_with_reason() else { return false };
        let id = match &output {
            Output::Created { watch_id, .. }
            | Output::Canceled { watch_id, .. }
            | Output::Compacted { watch_id, .. } => *watch_id,
            Output::Events(delivery) => delivery.watcher.id.watch,
            Output::Progress { revision, watch_id: -1 } => {
                self.check_progress(*revision);
                return true;
            }
            Output::Progress { watch_id, .. } => *watch_id,
            Output::Refused { .. } => unreachable!("the test refuses no watcher"),
        };
        let watches = self.watches.entry(id).or_default();
        let watch = watches.front_mut().unwrap_or_else(|| panic!("{output:?} follows the end"));
        watch.phase = match (watch.phase, &output) {
            (Phase::Requested { start }, Output::Created { revision, .. }) => {
                Phase::Watching { next: if start == 0 { revision + 1 } else { start } }
            }
            (Phase::Watching { next }, Output::Events(delivery)) => {
                let after = next + delivery.events.len() as i64;
                let revisions = delivery.events.iter().map(|event| event.kv.mod_revision);
                assert!(revisions.eq(next..after), "{watch:?} gets {output:?}");
                Phase::Watching { next: after }
            }
            (Phase::Watching { next }, Output::Compacted { compact_revision, .. })
                if next < *compact_revision =>
            {
                Phase::Compacted
            }
            (Phase::Watching { next }, Output::Progress { revision, .. })
                if revision + 1 == next =>
            {
                watch.phase
            }
            (phase, Output::Canceled { .. }) if watch.is_cancelled || phase != Phase::Compacted => {
                assert_eq!(reason.is_none(), watch.is_cancelled, "{watch:?} ends with {reason:?}");
                watches.pop_front();
                return true;
            }
            _ => panic!("{watch:?} gets {output:?}"),
        };
        true
    }

    fn check_progress(&self, revision: i64) {
        for watch in self.watches.values().flatten() {
            let lags = matches!(watch.phase, Phase::Watching { next } if next <= revision);
            assert!(!lags, "progress to {revision} overtakes the events of {watch:?}");
        }
    }
}
