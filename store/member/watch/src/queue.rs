//! The queue of messages for one client stream.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, PoisonError};

use detcd_api::Error;
use detcd_budget::Charge;
use detcd_machine::{Event, KeyValue};
use tokio::sync::Notify;

use super::sync::{Mutex, MutexGuard};
use super::watcher::Watcher;

/// Approximate memory of each message and each event, in addition to its key and value.
const OVERHEAD_BYTES: usize = 128;
/// A queue may reach this size even without spare memory, so that a client that keeps up gets small events.
const GUARANTEED_BYTES: usize = 16 << 10;

pub(super) fn memory_of(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len() + OVERHEAD_BYTES
}

/// A message for the client of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A watcher was created.
    Created {
        watch_id: i64,
        revision: i64,
    },
    /// A watcher was refused.
    Refused {
        revision: i64,
        /// Sent to the client as `cancel_reason`.
        reason: String,
    },
    Events(Delivery),
    /// A progress notification: the client has already been sent all events up to `revision`.
    Progress {
        /// The watcher to notify; -1 means all watchers of the stream.
        watch_id: i64,
        revision: i64,
    },
    /// The client cancelled a watcher, or its user lost the permission.
    Canceled {
        watch_id: i64,
        revision: i64,
    },
    /// A watcher ended because its next revision is compacted.
    Compacted {
        watch_id: i64,
        /// The oldest available revision.
        compact_revision: i64,
    },
}

/// Events for one watcher, in ascending order of their revisions. A revision is never split across deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    pub watcher: Arc<Watcher>,
    /// The revision for the response header: the latest published revision when the events were selected. It may be
    /// higher than that of the last event.
    pub revision: i64,
    pub events: Vec<Event>,
}

impl Output {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Events(delivery) => delivery.bytes(),
            _ => OVERHEAD_BYTES,
        }
    }

    fn is_events(&self) -> bool {
        matches!(self, Self::Events(_))
    }
}

impl Delivery {
    fn assert_valid(&self) {
        let last = self.events.last().expect("a delivery without events would read as progress");
        assert!(last.kv.mod_revision <= self.revision, "an event is newer than its delivery");
    }

    pub(super) fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.events.iter().map(|event| memory_of(&event.kv)).sum::<usize>()
    }
}

/// A watcher that lags behind the published revision.
#[derive(Debug, Clone)]
pub(super) struct Lagging {
    pub(super) watcher: Arc<Watcher>,
    /// The first revision that the watcher still has to get from the history.
    pub(super) next: i64,
}

/// A watcher whose user may not read its keys. It gets nothing, but keeps its next revision.
#[derive(Debug, Clone)]
pub(super) struct Suspended {
    pub(super) position: Lagging,
    pub(super) reason: Error,
    /// The number of the change of permissions that suspended the watcher.
    pub(super) since: u64,
}

/// The messages that wait for the client of one stream, and the watchers of this stream that are not synced.
///
/// `bytes_max` is a soft limit: it is checked before a published revision is queued and before a history read starts,
/// so the added events may exceed it.
#[derive(Debug)]
pub(super) struct Queue {
    bytes_max: usize,
    state: Mutex<State>,
    /// Notified when a message is added, or a watcher starts to lag, is suspended or resumes.
    pub(super) changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    outputs: VecDeque<Output>,
    bytes: usize,
    /// Has the size `bytes + held_bytes`.
    charge: Charge,
    /// Number of messages that are not events.
    control_count: usize,
    /// The revision in the newest `Created` message.
    created_at: i64,
    lagging: BTreeMap<i64, Lagging>,
    suspended: BTreeMap<i64, Suspended>,
    /// The events that suspended watchers would have got.
    held: BTreeMap<i64, Vec<Delivery>>,
    held_bytes: usize,
}

impl State {
    fn update_charge(&mut self) {
        self.charge.set(self.bytes + self.held_bytes);
    }

    fn push(&mut self, output: Output) {
        match &output {
            Output::Events(delivery) => delivery.assert_valid(),
            Output::Created { revision, .. } => self.created_at = *revision,
            Output::Progress { revision, .. } => {
                assert!(*revision >= self.created_at, "progress goes back to revision {revision}");
            }
            _ => {}
        }
        self.bytes += output.bytes();
        self.update_charge();
        self.control_count += usize::from(!output.is_events());
        self.outputs.push_back(output);
    }
}

impl Queue {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, state: Mutex::default(), changed: Notify::new() }
    }

    /// Counts the messages of a new queue in `charge`.
    pub(super) fn charge_to(&self, charge: Charge) {
        self.state().charge = charge;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Only a failed assertion poisons the lock. A second panic, in a destructor, would hide its message.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn created_at(&self) -> i64 {
        self.state().created_at
    }

    /// Adds a message that is not an event.
    pub(super) fn push(&self, output: Output) {
        assert!(!output.is_events(), "events must be queued with `offer` or `push_past`");
        self.state().push(output);
        self.changed.notify_one();
    }

    /// Adds the events of a published revision. Returns false if the queue is full. The watcher then lags from that
    /// revision on.
    pub(super) fn offer(&self, delivery: Delivery) -> bool {
        let mut state = self.state();
        let has_room = state.bytes < self.bytes_max
            && (state.charge.has_spare_room()
                || state.bytes + delivery.bytes() <= GUARANTEED_BYTES
                    && state.charge.has_room_for_small_events());
        if has_room {
            state.push(Output::Events(delivery));
        } else {
            let Delivery { watcher, revision, .. } = delivery;
            state.lagging.insert(watcher.id.watch, Lagging { watcher, next: revision });
        }
        drop(state);
        self.changed.notify_one();
        has_room
    }

    /// Adds events from the history, even if the queue has become full since the read started.
    pub(super) fn push_past(&self, delivery: Delivery) {
        self.state().push(Output::Events(delivery));
        self.changed.notify_one();
    }

    /// Records that the watcher lags from revision `next` on.
    pub(super) fn lag(&self, watcher: Arc<Watcher>, next: i64) {
        let id = watcher.id.watch;
        let replaced = self.state().lagging.insert(id, Lagging { watcher, next });
        assert!(replaced.is_none(), "watcher {id} lags twice, from {next} and {replaced:?}");
        self.changed.notify_one();
    }

    /// Removes a watcher from the lagging set after it has caught up or was cancelled. Returns `None` if it was not
    /// lagging.
    pub(super) fn unlag(&self, watch_id: i64) -> Option<Lagging> {
        self.state().lagging.remove(&watch_id)
    }

    pub(super) fn suspend(&self, suspended: Suspended) {
        let (mut state, id) = (self.state(), suspended.position.watcher.id.watch);
        assert!(!state.lagging.contains_key(&id), "the suspended watcher {id} still lags");
        state.suspended.insert(id, suspended);
        drop(state);
        self.changed.notify_one();
    }

    /// Returns `None` if the watcher was not suspended.
    pub(super) fn unsuspend(&self, watch_id: i64) -> Option<Suspended> {
        let suspended = self.state().suspended.remove(&watch_id)?;
        self.changed.notify_one();
        Some(suspended)
    }

    /// Keeps events for a suspended watcher. Returns false if there is no room for them.
    pub(super) fn hold(&self, delivery: Delivery) -> bool {
        let mut state = self.state();
        let bytes = state.held_bytes + delivery.bytes();
        let has_room = bytes <= self.bytes_max && state.charge.has_spare_room();
        if has_room {
            state.held.entry(delivery.watcher.id.watch).or_default().push(delivery);
            state.held_bytes = bytes;
            state.update_charge();
        }
        has_room
    }

    pub(super) fn take_held(&self, watch_id: i64) -> Vec<Delivery> {
        let mut state = self.state();
        let held = state.held.remove(&watch_id).unwrap_or_default();
        state.held_bytes -= held.iter().map(Delivery::bytes).sum::<usize>();
        state.update_charge();
        held
    }

    pub(super) fn suspended(&self) -> Vec<Suspended> {
        self.state().suspended.values().cloned().collect()
    }

    pub(super) fn suspended_count(&self) -> usize {
        self.state().suspended.len()
    }

    pub(super) fn is_suspended(&self, watch_id: i64) -> bool {
        self.state().suspended.contains_key(&watch_id)
    }

    pub(super) fn is_lagging(&self, watch_id: i64) -> bool {
        self.state().lagging.contains_key(&watch_id)
    }

    pub(super) fn bytes(&self) -> usize {
        self.state().bytes
    }

    pub(super) fn event_count(&self) -> usize {
        let events = |output: &Output| match output {
            Output::Events(delivery) => delivery.events.len(),
            _ => 0,
        };
        self.state().outputs.iter().map(events).sum()
    }

    pub(super) fn lagging_count(&self) -> usize {
        self.state().lagging.len()
    }

    /// Returns up to `count_max` lagging watchers in the order of their ids, starting at id `first` and wrapping
    /// around.
    pub(super) fn lagging_from(&self, first: i64, count_max: usize) -> Vec<Lagging> {
        let state = self.state();
        let ring = state.lagging.range(first..).chain(state.lagging.range(..first));
        ring.take(count_max).map(|(_, lagging)| lagging.clone()).collect()
    }

    pub(super) fn pop(&self) -> Option<Output> {
        let mut state = self.state();
        let output = state.outputs.pop_front()?;
        state.bytes -= output.bytes();
        state.update_charge();
        state.control_count -= usize::from(!output.is_events());
        assert_eq!(state.outputs.is_empty(), state.bytes == 0, "only messages have bytes");
        assert!(state.control_count <= state.outputs.len(), "a missing message is counted");
        Some(output)
    }

    pub(super) fn len(&self) -> usize {
        self.state().outputs.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state().outputs.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.state().bytes < self.bytes_max
    }

    pub(super) fn control_count(&self) -> usize {
        self.state().control_count
    }
}
