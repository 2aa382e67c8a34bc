//! Records the history of a run.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::{Knowledge, Version};
use crate::history::{
    AccessLine, AccessRecord, ClientId, Event, Info, LeaderLine, LockResponse, MaintenanceLine,
    MemberId, Micros, OpId, Refusal, RefusalKind, Request, Response, WatchId, WatchLine,
    WatchRecord,
};

/// Collects the events of all clients into one history. Clones write to the same history.
#[derive(Clone)]
pub struct Recorder {
    clock: Arc<dyn Fn() -> Duration + Send + Sync>,
    state: Arc<Mutex<State>>,
    falsified_from: Option<Duration>,
}

#[derive(Debug, Default)]
struct State {
    events: Vec<Event>,
    ops: OpId,
    clients: ClientId,
    watches: WatchId,
    writes: std::collections::BTreeSet<OpId>,
    snapshots: Vec<SavedSnapshot>,
    tally: Tally,
    knowledge: Knowledge,
    avoided_etcd: Option<Version>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Recorder").field("tally", &self.tally()).finish_non_exhaustive()
    }
}

/// A snapshot file that a member sent.
#[derive(Debug, Clone)]
pub struct SavedSnapshot {
    /// When the client requested the snapshot.
    pub called: Micros,
    /// When the client had received the whole file.
    pub time: Micros,
    pub member: MemberId,
    pub file: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    pub operations: u64,
    pub acknowledged: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    pub resumed: u64,
    pub watch_events: u64,
    /// Acquired locks and won elections.
    pub locks: u64,
    pub upkeep: u64,
    /// Writes refused for lack of space.
    pub no_space: u64,
}

impl Recorder {
    /// `clock` returns the time since the start of the run.
    pub fn new(clock: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self { clock: Arc::new(clock), state: Arc::default(), falsified_from: None }
    }

    /// Corrupts `count` in range responses recorded at or after `from`, to test the checkers.
    #[must_use]
    pub fn falsified(self, from: Option<Duration>) -> Self {
        Self { falsified_from: from, ..self }
    }

    /// Begins a new history. The store must be empty at `revision` and compacted up to it. `open` contains the events
    /// of unanswered writes from the previous history, which may still take effect.
    pub fn begin(&self, open: Vec<Event>, revision: i64) {
        let time = self.now();
        let mut state = self.lock();
        state.knowledge = Knowledge { revision, compacted: revision, ..Knowledge::default() };
        state.events = open;
        if revision > 1 {
            state.events.push(Event::Began { time, revision });
        }
    }

    pub fn now(&self) -> Micros {
        u64::try_from((self.clock)().as_micros()).expect("the elapsed microseconds fit in a u64")
    }

    pub fn new_client(&self) -> ClientId {
        let mut state = self.lock();
        state.clients += 1;
        state.clients
    }

    pub fn new_watch(&self) -> WatchId {
        let mut state = self.lock();
        state.watches += 1;
        state.watches
    }

    /// The id of a new operation. The values that the operation writes contain this id.
    pub fn new_op(&self) -> OpId {
        let mut state = self.lock();
        state.ops += 1;
        state.ops
    }

    pub fn invoke(&self, op: OpId, client: ClientId, member: MemberId, request: &Request) {
        self.invoke_at(self.now(), op, client, member, request);
    }

    /// Records a call that began at an earlier time. The history must be sorted by time afterwards.
    pub fn invoke_at(
        &self,
        time: Micros,
        op: OpId,
        client: ClientId,
        member: MemberId,
        request: &Request,
    ) {
        let mut state = self.lock();
        state.tally.operations += 1;
        if is_write(request) {
            state.writes.insert(op);
        }
        state.events.push(Event::Invoke { time, op, client, member, request: request.clone() });
    }

    pub fn ok(&self, op: OpId, response: Response) {
        let time = self.now();
        let mut state = self.lock();
        state.knowledge.learn(&response);
        if state.writes.remove(&op) {
            state.tally.acknowledged += 1;
        }
        if matches!(response, Response::Lock(LockResponse::Lock { .. })) {
            state.tally.locks += 1;
        }
        let mut response = response;
        if let Response::Range(range) = &mut response
            && self.falsified_from.is_some_and(|from| (self.clock)() >= from)
        {
            range.count += 1;
        }
        state.events.push(Event::Ok { time, op, response });
    }

    pub fn fail(&self, op: OpId, error: Refusal) {
        let time = self.now();
        let mut state = self.lock();
        state.tally.no_space += u64::from(error.kind == RefusalKind::NoSpace);
        state.events.push(Event::Fail { time, op, error });
    }

    /// Records that the outcome of an operation is unknown.
    pub fn info(&self, op: OpId, error: Info) {
        let time = self.now();
        let mut state = self.lock();
        state.tally.unknown += 1;
        state.events.push(Event::Info { time, op, error });
    }

    pub fn watch(&self, watch: WatchId, client: ClientId, member: MemberId, record: WatchRecord) {
        let time = self.now();
        let mut state = self.lock();
        match &record {
            WatchRecord::Resumed { .. } => state.tally.resumed += 1,
            WatchRecord::Events { events, revision, .. } => {
                state.tally.watch_events += events.len() as u64;
                state.knowledge.revision = state.knowledge.revision.max(*revision);
            }
            _ => {}
        }
        state.events.push(Event::Watch(WatchLine { time, watch, client, member, record }));
    }

    pub fn leader(&self, line: LeaderLine) {
        self.lock().events.push(Event::Leader(line));
    }

    pub fn access(&self, record: AccessRecord) {
        let time = self.now();
        self.lock().events.push(Event::Access(AccessLine { time, record }));
    }

    pub fn upkeep(&self, line: MaintenanceLine) {
        let mut state = self.lock();
        state.tally.upkeep += 1;
        state.events.push(Event::Upkeep(line));
    }

    pub fn saved(&self, snapshot: SavedSnapshot) {
        self.lock().snapshots.push(snapshot);
    }

    pub fn take_snapshots(&self) -> Vec<SavedSnapshot> {
        std::mem::take(&mut self.lock().snapshots)
    }

    /// Records that all faults have ended.
    pub fn healed(&self) {
        let time = self.now();
        self.lock().events.push(Event::Healed { time });
    }

    pub fn knowledge<T>(&self, look: impl FnOnce(&mut Knowledge) -> T) -> T {
        look(&mut self.lock().knowledge)
    }

    /// Makes all clients avoid the requests that trigger known bugs of this release. `None` allows all requests again.
    pub fn avoid_bugs_of_etcd(&self, release: Option<Version>) {
        self.lock().avoided_etcd = release;
    }

    pub(super) fn avoided_etcd(&self) -> Option<Version> {
        self.lock().avoided_etcd
    }

    pub fn tally(&self) -> Tally {
        self.lock().tally
    }

    pub fn events_from(&self, number: usize) -> Vec<Event> {
        self.lock().events.get(number..).unwrap_or_default().to_vec()
    }

    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut self.lock().events)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a response to the request counts as an acknowledged write in the run's statistics.
fn is_write(request: &Request) -> bool {
    matches!(request, Request::Put(_) | Request::DeleteRange(_) | Request::Txn(_))
}
