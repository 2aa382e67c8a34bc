//! Tests with random steps that every watcher receives exactly the events that it requested, once and in order.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use detcd_api::mvccpb;
use detcd_machine::{Event, EventKind};
use detcd_watch::{History, Limits};
use proptest::prelude::*;

use super::world::{Client, World, revision, settle};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const CLIENTS: usize = 2;

#[derive(Debug, Clone)]
enum Step {
    /// Applies one write request. Each pair is an index into `KEYS`, and `true` for a put or `false` for a deletion.
    Apply(Vec<(usize, bool)>),
    /// Like [`Step::Apply`], but the changes arrive in a snapshot.
    Snapshot(Vec<(usize, bool)>),
    /// Compacts at this percentage of the history.
    Compact(i64),
    /// A client creates a watcher that starts at this distance from the current revision, or else at the next one.
    Create(usize, WatchCreateRequest, Option<i64>),
    /// A client cancels this watch id.
    Cancel(usize, i64),
    /// A client requests progress.
    Progress(usize),
    /// A client reads up to this many responses.
    Read(usize, usize),
    HoldReads,
    ReleaseReads,
    Settle,
}

fn step() -> impl Strategy<Value = Step> {
    let client = 0..CLIENTS;
    let changes = prop::collection::vec((0..KEYS.len(), prop::bool::weighted(0.7)), 1..4);
    prop_oneof![
        8 => changes.clone().prop_map(Step::Apply),
        1 => changes.prop_map(Step::Snapshot),
        1 => (0..100_i64).prop_map(Step::Compact),
        4 => (client.clone(), request(), prop::option::of(-12..4_i64))
            .prop_map(|(client, request, start)| Step::Create(client, request, start)),
        1 => (client.clone(), 0..4_i64).prop_map(|(client, id)| Step::Cancel(client, id)),
        2 => client.clone().prop_map(Step::Progress),
        3 => (client, 1..6_usize).prop_map(|(client, count)| Step::Read(client, count)),
        1 => Just(Step::HoldReads),
        2 => Just(Step::ReleaseReads),
        3 => Just(Step::Settle),
    ]
}

fn request() -> impl Strategy<Value = WatchCreateRequest> {
    let filters = prop_oneof![4 => Just(vec![]), 1 => Just(vec![0]), 1 => Just(vec![1])];
    (0..KEYS.len(), 0..KEYS.len(), filters).prop_map(|(one, other, filters)| {
        let (first, last) = (one.min(other), one.max(other));
        let range_end = match last {
            _ if first == last => "",
            3 => "\0",
            _ => KEYS[last],
        };
        let range = WatchCreateRequest::between(KEYS[first], range_end);
        WatchCreateRequest { filters, prev_kv: first == 0, ..range }
    })
}

/// The request for a watcher, and the events that it has received.
struct Heard {
    request: WatchCreateRequest,
    /// The first revision that the watcher must receive.
    from: i64,
    events: Vec<mvccpb::Event>,
    /// Why the watcher ended: 0 if the client cancelled it, otherwise the compacted revision that ended it. `None`
    /// while the watcher is active.
    ended: Option<i64>,
    /// Whether the client has sent a cancel request after a compaction ended the watcher. Only that request makes the
    /// watch id reusable.
    freed: bool,
}

/// A client with its watchers.
struct Listener {
    client: Client,
    /// Create requests that have no response yet.
    asked: Vec<WatchCreateRequest>,
    watchers: BTreeMap<i64, Heard>,
    /// Ended watchers whose ids were reused.
    past: Vec<Heard>,
    /// The revision of the last progress notification.
    progress: i64,
}

struct Run {
    world: World,
    listeners: Vec<Listener>,
    held: bool,
}

impl Run {
    fn new() -> Self {
        let world = World::with(Limits {
            queue_bytes_max: 500,
            batch_revisions_max: 3,
            batch_bytes_max: 40,
            batch_watchers_max: 3,
        });
        let listener = |_| Listener {
            client: world.connect(),
            asked: Vec::new(),
            watchers: BTreeMap::new(),
            past: Vec::new(),
            progress: 0,
        };
        let listeners = (0..CLIENTS).map(listener).collect();
        Self { world, listeners, held: false }
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Apply(changes) => {
                if let Some((revision, events)) = self.change(&changes) {
                    self.world.hub.publish(revision, &events);
                }
            }
            Step::Snapshot(changes) => {
                let arrived = changes.iter().filter_map(|change| self.change(&[*change]));
                if let Some(revision) = arrived.map(|(revision, _)| revision).max() {
                    self.world.hub.reset(revision);
                }
            }
            Step::Compact(percent) => self.compact(percent),
            Step::Create(client, mut request, start) => {
                let current = self.world.hub.revision();
                request.start_revision = start.map_or(0, |distance| (current + distance).max(1));
                self.listeners[client].asked.push(request.clone());
                self.listeners[client].client.create(request);
            }
            Step::Cancel(client, watch_id) => self.listeners[client].client.cancel(watch_id),
            Step::Progress(client) => self.listeners[client].client.request_progress(),
            Step::Read(client, count) => {
                for _ in 0..count {
                    settle().await;
                    self.listeners[client].read(&self.world);
                }
            }
            Step::HoldReads if !self.held => {
                self.held = true;
                self.world.history.hold_reads();
            }
            Step::ReleaseReads if self.held => {
                self.held = false;
                self.world.history.release_reads();
            }
            Step::HoldReads | Step::ReleaseReads => {}
            Step::Settle => settle().await,
        }
    }

    /// Applies changes without publishing their events to watchers. As in etcd, a request changes each key at most
    /// once. Returns `None` if nothing changes.
    fn change(&self, changes: &[(usize, bool)]) -> Option<(i64, Vec<Event>)> {
        let unique: BTreeMap<_, _> = changes.iter().copied().collect();
        let live = self.world.history.live();
        let effective = unique.into_iter().filter(|(key, put)| *put || live.contains(KEYS[*key]));
        let changes: Vec<_> =
            effective.map(|(key, put)| (KEYS[key], put.then_some("value"))).collect();
        (!changes.is_empty()).then(|| self.world.history.apply(&changes))
    }

    fn compact(&self, percent: i64) {
        let history = &self.world.history;
        let revision = history.revision() * percent / 100;
        if revision > history.compact_revision() {
            history.compact(revision);
        }
    }

    async fn finish(mut self) {
        if self.held {
            self.world.history.release_reads();
        }
        for listener in &mut self.listeners {
            while {
                settle().await;
                listener.read(&self.world)
            } {}
            assert!(listener.asked.is_empty(), "every creation is answered");
            let watchers = std::mem::take(&mut listener.watchers);
            for heard in watchers.into_values().chain(listener.past.drain(..)) {
                heard.assert_complete(&self.world);
            }
        }
        assert_eq!(self.world.hub.counts().unsynced, 0, "all watchers caught up");
    }
}

impl Listener {
    /// Reads and checks one response. Returns false if there is none.
    fn read(&mut self, world: &World) -> bool {
        let Some(response) = self.client.read_one() else { return false };
        if response.created {
            self.created(&response);
        } else if response.canceled {
            let heard = self.watchers.get_mut(&response.watch_id).expect("it was created");
            match (heard.ended, response.compact_revision) {
                (None, compact_revision) => heard.ended = Some(compact_revision),
                // The client has cancelled a watcher that a compaction had already ended.
                (Some(1..), 0) if !heard.freed => heard.freed = true,
                other => panic!("a watcher ends once: {other:?}"),
            }
        } else if response.watch_id == -1 {
            self.promised(&response, world);
        } else {
            self.told(&response);
        }
        true
    }

    fn created(&mut self, response: &WatchResponse) {
        assert!(!response.canceled, "{response:?}");
        assert!(response.events.is_empty());
        let request = self.asked.remove(0);
        let from = match request.start_revision {
            0 => revision(response) + 1,
            start => start,
        };
        let heard = Heard { request, from, events: Vec::new(), ended: None, freed: false };
        if let Some(before) = self.watchers.insert(response.watch_id, heard) {
            assert!(before.ended.is_some(), "id {} is in use", response.watch_id);
            self.past.push(before);
        }
    }

    fn promised(&mut self, response: &WatchResponse, world: &World) {
        let promised = revision(response);
        assert!(response.events.is_empty());
        assert!(promised >= self.progress, "progress went back to {promised}");
        self.progress = promised;
        for heard in self.watchers.values().filter(|heard| heard.ended.is_none()) {
            let due = heard.expected(world, promised);
            assert_eq!(heard.brief(), due, "promised {promised} to {:?}", heard.request);
        }
    }

    fn told(&mut self, response: &WatchResponse) {
        let heard = self.watchers.get_mut(&response.watch_id).expect("it was created");
        assert_eq!(heard.ended, None, "events after the watcher ended");
        assert!(!response.events.is_empty());
        let last_heard = heard.events.last().map_or(0, mod_revision);
        let revisions: Vec<_> = response.events.iter().map(mod_revision).collect();
        assert!(revisions[0] > last_heard, "revision {} was already delivered", revisions[0]);
        assert!(*revisions.last().unwrap() <= revision(response));
        heard.events.extend(response.events.iter().cloned());
    }
}

impl Heard {
    /// The events that the watcher must receive up to a revision.
    fn expected(&self, world: &World, to: i64) -> Vec<(i64, Bytes, bool)> {
        let wants = |event: &&Event| {
            let (key, end) = (&self.request.key, &self.request.range_end);
            let in_range = match end.as_ref() {
                [] => event.kv.key == key,
                [0] => event.kv.key >= key,
                end => event.kv.key >= key && event.kv.key.as_ref() < end,
            };
            in_range && !self.request.filters.contains(&i32::from(event.kind == EventKind::Delete))
        };
        let all = world.history.all(self.from, to);
        let events = all.iter().flat_map(|(_, events)| events.iter().filter(wants));
        let brief = |event: &Event| {
            (event.kv.mod_revision, event.kv.key.clone(), event.kind == EventKind::Put)
        };
        events.map(brief).collect()
    }

    fn brief(&self) -> Vec<(i64, Bytes, bool)> {
        let brief = |event: &mvccpb::Event| {
            let kv = event.kv.as_ref().unwrap();
            (kv.mod_revision, kv.key.clone(), event.r#type() == mvccpb::event::EventType::Put)
        };
        self.events.iter().map(brief).collect()
    }

    fn assert_complete(&self, world: &World) {
        let heard = self.brief();
        let to = match self.ended {
            None => world.history.revision(),
            // A watcher that has ended must have received everything up to its last event.
            Some(_) => heard.last().map_or(0, |last| last.0),
        };
        assert_eq!(heard, self.expected(world, to), "{:?} from {}", self.request, self.from);
        if let Some(compact_revision @ 1..) = self.ended {
            assert!(compact_revision <= world.history.compact_revision());
            assert!(self.from < compact_revision, "start {} was not compacted", self.from);
        }
        for event in &self.events {
            self.assert_previous(event, world);
        }
    }

    fn assert_previous(&self, event: &mvccpb::Event, world: &World) {
        let kv = event.kv.as_ref().unwrap();
        let earlier = world.history.all(1, kv.mod_revision - 1);
        let before =
            earlier.iter().flat_map(|(_, events)| events).rfind(|one| one.kv.key == kv.key);
        let before = before.filter(|before| before.kind == EventKind::Put && self.request.prev_kv);
        match &event.prev_kv {
            Some(previous) => {
                let before = before.expect("prev_kv exists and was requested");
                assert_eq!(previous.mod_revision, before.kv.mod_revision);
            }
            None => assert!(
                before.is_none() || kv.mod_revision <= world.history.compact_revision(),
                "the previous value of {event:?} is missing"
            ),
        }
    }
}

fn mod_revision(event: &mvccpb::Event) -> i64 {
    event.kv.as_ref().unwrap().mod_revision
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..Default::default() })]

    #[test]
    fn every_watcher_gets_its_events_once_and_in_order(
        steps in prop::collection::vec(step(), 1..120)
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async move {
            let mut run = Run::new();
            for step in steps {
                run.step(step).await;
            }
            run.finish().await;
        });
    }
}
