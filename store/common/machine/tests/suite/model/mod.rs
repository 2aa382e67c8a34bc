//! Runs calls on the state machine. The generator of `jepsen-like` draws them, and its model judges the results.

mod calls;
mod determinism;

use std::collections::BTreeMap;

use detcd_api::Error;
use detcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
};
use detcd_machine::{
    Applied, Command, Event, EventKind, LeaseCheckpoint, LeaseCommand, LeaseOutcome, Machine,
    MemberAttributes, Outcome, RangeOutcome, RangeReader, Rejection, Requester, Revision, Row,
    TxnOp, TxnOutcome,
};
use jepsen_like::calls::Offline;
use jepsen_like::history::{
    Blob, KeyValue, KvEventKind, RangeResponse, RefusalKind, Request, Response,
};
use jepsen_like::model::{self, Command as Call, difference};
use jepsen_like::workload::{convert, requests};
use proptest::prelude::*;
use prost::Message;

use crate::support::Store;

const WRITES: [&str; 10] = [
    "Put",
    "Put",
    "Txn",
    "Txn",
    "Txn",
    "Txn",
    "DeleteRange",
    "Compact",
    "LeaseGrant",
    "LeaseRevoke",
];
/// A member refuses requests with these errors before they reach the machine.
const INVALID: [Error; 6] = [
    Error::EmptyKey,
    Error::ValueProvided,
    Error::LeaseProvided,
    Error::TooManyOps,
    Error::InvalidSortOption,
    Error::LeaseTTLTooLarge,
];

/// A machine, its model, and the open readers.
pub(crate) struct World {
    pub(crate) machine: Machine,
    pub(crate) generator: Offline,
    store: Store,
    log: Vec<Command>,
    readers: Vec<Open>,
    /// The model has no attributes of members, and no checkpoints of leases.
    members: BTreeMap<u64, MemberAttributes>,
    remaining_ttls: BTreeMap<i64, i64>,
}

/// An open reader and the result that it must return, whatever is applied in the meantime.
struct Open {
    reader: RangeReader,
    expected: RangeResponse,
    survived_restart: bool,
}

fn add_lists(txn: &mut TxnOutcome, lists: &mut dyn Iterator<Item = Option<RangeOutcome>>) {
    for outcome in &mut txn.responses {
        if let Outcome::Txn(nested) = outcome {
            add_lists(nested, lists);
        } else if let Some(mut list) = lists.next().expect("each operation has an element") {
            match outcome {
                Outcome::Range(range) => *range = list,
                Outcome::Put(put) => put.prev_kv = list.kvs.pop(),
                Outcome::DeleteRange(deletion) => deletion.prev_kvs = list.kvs,
                other => panic!("{other:?} has no list"),
            }
        }
    }
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            machine: Machine::new(),
            generator: Offline::new(seed, "machine"),
            store: Store::default(),
            log: Vec::new(),
            readers: Vec::new(),
            members: BTreeMap::new(),
            remaining_ttls: BTreeMap::new(),
        }
    }

    fn act(&mut self) {
        let keys_max = *self.generator.dice.pick(&[1, 2, 3, 4, usize::MAX]);
        match self.generator.dice.weighted(&[24, 6, 2, 1, 8, 8, 4, 8, 2]) {
            0 => self.apply_any(&WRITES),
            1 => self.apply_and_list(keys_max),
            2 => self.checkpoint(),
            3 => self.set_member(),
            4 => self.compact_step(keys_max.min(4)),
            5 => {
                let range = self.generator.draw(&["Range"]).request();
                self.check_read(range, keys_max);
            }
            6 => self.open(),
            7 => self.advance(keys_max),
            _ => self.restart(),
        }
        let model = self.generator.model();
        assert_eq!(self.machine.revision(), model.keys.revision());
        assert_eq!(self.machine.compact_revision(), model.keys.compacted());
        assert_eq!(self.machine.members(), &self.members);
        self.remaining_ttls.retain(|id, _| model.tables.leases.contains_key(id));
        let leases = self.machine.leases().iter().map(|(id, lease)| {
            assert_eq!(lease.remaining_ttl, self.remaining_ttls.get(&id).copied().unwrap_or(0));
            let keys = Vec::from_iter(lease.keys().map(|key| Blob::from(&key[..])));
            assert_eq!(keys, model.keys.attached(id), "keys of lease {id}");
            (id, lease.ttl)
        });
        assert_eq!(BTreeMap::from_iter(leases), *model.tables.leases);
    }

    /// Draws a call that can reach the machine.
    fn draw(&mut self, methods: &[&'static str]) -> (Call, Command) {
        loop {
            let mut call = self.generator.draw(methods);
            if call.method == "Txn" && self.generator.dice.percent(25) {
                call = self.write_then_read();
            }
            let Some(command) = calls::command(&call) else { continue };
            let mut model = self.generator.model();
            let reasons = model.refusals(&call);
            let is_executable = |op: &&TxnOp| match op {
                TxnOp::Put(put) if reasons.contains(&Error::DuplicateKey) => {
                    let has_lease = put.lease == 0 || model.tables.leases.contains_key(&put.lease);
                    has_lease && !put.ignore_value && !put.ignore_lease
                }
                _ => true,
            };
            let is_complete = match &command {
                Command::Txn(txn) => {
                    requests::txn(&call.request()).is_some()
                        && txn.operations().iter().all(is_executable)
                }
                _ => true,
            };
            if is_complete && !reasons.iter().any(|it| INVALID.contains(it)) {
                return (call, command);
            }
        }
    }

    /// In a larger transaction, the rows of other operations could hide that `rows_needed` omits a row of the read.
    fn write_then_read(&mut self) -> Call {
        let write = self.generator.draw(&["Put", "Put", "DeleteRange"]);
        let write = match write.method {
            "Put" => write.request::<PutRequest>().into(),
            _ => write.request::<DeleteRangeRequest>().into(),
        };
        let dice = &mut self.generator.dice;
        let read = RangeRequest {
            limit: *dice.pick(&[1, 2, 3]),
            sort_order: *dice.pick(&[0, 1, 2]),
            sort_target: *dice.pick(&[0, 0, 1, 2, 3, 4]),
            ..RangeRequest::all()
        };
        let txn = TxnRequest { success: vec![write, read.into()], ..TxnRequest::default() };
        Call::of_cluster("Txn", &txn)
    }

    pub(crate) fn apply_any(&mut self, methods: &[&'static str]) {
        let (call, _) = self.draw(methods);
        self.apply(&call);
    }

    pub(crate) fn apply(&mut self, call: &Call) {
        let applied = self.execute(calls::command(call).expect("the machine has this command"));
        self.judge(call, &applied);
    }

    fn execute(&mut self, command: Command) -> Applied {
        let digest = self.machine.digest();
        let applied = self.store.apply_by(&mut self.machine, &Requester::Member, &command);
        assert_eq!(applied.changes.is_empty(), self.machine.digest() == digest);
        for (sub, event) in (0..).zip(&applied.events) {
            let revision = Revision { main: event.kv.mod_revision, sub };
            assert_eq!(self.machine.previous(&event.kv.key, revision), event.prev, "{event:?}");
        }
        self.log.push(command);
        applied
    }

    /// Executes the call in the model, and compares the answer and the events.
    fn judge(&self, call: &Call, applied: &Applied) {
        let mut model = self.generator.model();
        let (first, answer) = (model.keys.changes().len(), calls::answer(applied));
        let problem = if model.refusals(call).contains(&Error::DuplicateKey) {
            judge_repeated_writes(&mut model.keys, call, answer)
        } else {
            model.judge(call, answer.as_deref().map_err(|error| *error)).err()
        };
        assert_eq!(problem, None, "{:?}", calls::command(call));
        assert_eq!(applied.revision, model.keys.revision());
        let given = applied.events.iter().map(|Event { kind, kv, prev }| {
            (*kind == EventKind::Put, calls::key_value(kv), self.value(*prev))
        });
        let right = model.keys.changes().iter().enumerate().skip(first).map(|(place, it)| {
            (it.kind == KvEventKind::Put, it.kv.clone(), model.keys.before(place).cloned())
        });
        assert_eq!(Vec::from_iter(given), Vec::from_iter(right));
    }

    fn value(&self, revision: Option<Revision>) -> Option<KeyValue> {
        revision.map(|revision| calls::key_value(&self.store.value(revision)))
    }

    /// Applies a transaction without reading its key-values, compacts the history, and reads them afterwards.
    fn apply_and_list(&mut self, keys_max: usize) {
        let (call, Command::Txn(txn)) = self.draw(&["Txn"]) else { unreachable!() };
        let oldest = self.machine.compact_revision().max(1);
        let mut applied = self.execute(Command::Txn(txn.without_lists()));
        let Ok(Outcome::Txn(outcome)) = &mut applied.outcome else {
            return self.judge(&call, &applied);
        };
        let revision = applied.revision;
        let compaction = CompactionRequest { revision, physical: false };
        let compacted = self.execute(Command::Compact(detcd_convert::compact(&compaction)));
        let pinned = self.readers.iter().map(|open| open.reader.revision()).fold(oldest, i64::min);
        self.store.keep(&self.machine.compact_step(usize::MAX, Some(pinned)));
        let mut lists = txn.lists(outcome, revision).into_iter().map(|list| {
            let mut reader = RangeReader::of_list(&self.machine, &list?).expect("it is pinned");
            while !self.store.advance(&self.machine, &mut reader, keys_max).expect("it is pinned") {
            }
            Some(reader.finish())
        });
        add_lists(outcome, &mut lists);
        self.judge(&call, &applied);
        self.judge(&Call::of_cluster("Compact", &compaction), &compacted);
    }

    fn checkpoint(&mut self) {
        let (dice, mut checkpoints) = (&mut self.generator.dice, Vec::new());
        for _ in 0..dice.below(4) {
            let (id, remaining_ttl) = (*dice.pick(&[1, 2, -1]), *dice.pick(&[0, 1, 2]));
            self.remaining_ttls.insert(id, remaining_ttl);
            checkpoints.push(LeaseCheckpoint { id, remaining_ttl });
        }
        let applied = self.execute(Command::Lease(LeaseCommand::Checkpoint(checkpoints)));
        assert_eq!(applied.outcome, Ok(Outcome::Lease(LeaseOutcome::Checkpointed)));
    }

    fn set_member(&mut self) {
        let (id, name) = (self.generator.dice.below(3), *self.generator.dice.pick(&["a", "b"]));
        let client_urls = vec![format!("http://{name}:2379")];
        let member = MemberAttributes { id, name: name.to_owned(), client_urls };
        self.members.insert(id, member.clone());
        assert_eq!(self.execute(Command::SetMember(member)).outcome, Ok(Outcome::SetMember));
    }

    /// The model's answer, without a header.
    fn expected(&self, range: &RangeRequest) -> Result<RangeResponse, Rejection> {
        let keys = &self.generator.model().keys;
        match keys.range_at(&requests::range(range), keys.revision()) {
            Ok(response) => Ok(RangeResponse { header: Default::default(), ..response }),
            Err(RefusalKind::Compacted) => Err(Rejection::Compacted),
            Err(_) => Err(Rejection::FutureRevision),
        }
    }

    fn check_read(&self, range: RangeRequest, keys_max: usize) {
        let read = self.store.read(&self.machine, &detcd_convert::range(range.clone()), keys_max);
        assert_eq!(read.map(|it| calls::range_response(&it)), self.expected(&range), "{range:?}");
    }

    fn open(&mut self) {
        let range: RangeRequest = self.generator.draw(&["Range"]).request();
        let opened = RangeReader::new(&self.machine, &detcd_convert::range(range.clone()));
        match (opened, self.expected(&range)) {
            (Ok(reader), Ok(expected)) => {
                let at = if range.revision > 0 { range.revision } else { self.machine.revision() };
                assert_eq!(reader.revision(), at);
                self.readers.push(Open { reader, expected, survived_restart: false });
            }
            (opened, expected) => assert_eq!(opened.err(), expected.err(), "{range:?}"),
        }
    }

    fn compact_step(&mut self, keys_max: usize) {
        let pinned = self.readers.iter().map(|open| open.reader.revision()).min();
        let digest = self.machine.digest();
        let was_pending = self.machine.compaction_pending();
        let is_blocked = pinned.is_some_and(|at| self.machine.compaction_blocked(at));
        let changes = self.machine.compact_step(keys_max, pinned);
        assert!((was_pending && !is_blocked) || changes.is_empty());
        assert!(changes.len() <= keys_max.saturating_add(1), "{} changes", changes.len());
        self.store.keep(&changes);
        assert_eq!(self.machine.digest(), digest);
    }

    fn advance(&mut self, keys_max: usize) {
        if self.readers.is_empty() {
            return;
        }
        let at = self.generator.dice.index(self.readers.len());
        let open = &mut self.readers[at];
        match self.store.advance(&self.machine, &mut open.reader, keys_max) {
            Ok(false) => {}
            Ok(true) => {
                let Open { reader, expected, .. } = self.readers.swap_remove(at);
                assert_eq!(calls::range_response(&reader.finish()), expected);
            }
            // A reader can fail only after a restart. The progress of an unfinished compaction is not stored, so the
            // restarted machine must assume that all compacted rows are gone.
            Err(rejection) => {
                assert_eq!(rejection, Rejection::Compacted);
                assert!(open.reader.revision() < self.machine.compact_revision());
                assert!(open.survived_restart, "compaction did not wait for a reader");
                self.readers.swap_remove(at);
            }
        }
    }

    pub(crate) fn restart(&mut self) {
        let restored = self.store.restore();
        assert_eq!(restored.memory_bytes(), self.machine.memory_bytes());
        assert_eq!(restored.digest(), self.machine.digest());
        assert_eq!(restored.key_count(), self.machine.key_count());
        assert_eq!(restored.compaction_pending(), self.machine.compaction_pending());
        assert_eq!(restored.leases(), self.machine.leases());
        assert_eq!(restored.auth(), self.machine.auth());
        self.machine = restored;
        self.readers.iter_mut().for_each(|open| open.survived_restart = true);
    }

    /// Completes all readers and the compaction, and checks the remaining data.
    fn settle(&mut self) {
        while !self.readers.is_empty() {
            self.advance(2);
        }
        while self.machine.compaction_pending() {
            self.compact_step(3);
        }
        self.restart();
        for revision in self.machine.compact_revision().max(1)..=self.machine.revision() {
            self.check_read(RangeRequest { revision, ..RangeRequest::all() }, 3);
        }
        self.check_history();
    }

    /// Checks that the store has a row for every event from the compacted revision on, and that the machine finds the
    /// previous key-values of all later events.
    fn check_history(&self) {
        let keys = &self.generator.model().keys;
        let (compacted, first) = (keys.compacted(), keys.compacted().max(2));
        let mut rows =
            self.store.rows().skip_while(|(revision, _)| revision.main < first).peekable();
        for main in first..=keys.revision() {
            for (sub, place) in (0..).zip(keys.position_of(main)..keys.position_of(main + 1)) {
                let (revision, kv) = (Revision { main, sub }, &keys.changes()[place].kv);
                let mut later = keys.changes_at(main)[place - keys.position_of(main) + 1..].iter();
                if main == compacted && later.any(|it| it.kv.key == kv.key) {
                    // A later operation of the same request has replaced this key-value. No client can read it, so
                    // compaction may have removed it.
                    let _ = rows.next_if(|(at, _)| *at == revision);
                    continue;
                }
                let (at, row) = rows.next().expect("a row for every event");
                assert_eq!(at, revision);
                match row {
                    Row::Value(given) => assert_eq!(calls::key_value(&given), *kv),
                    Row::Tombstone { key } => {
                        assert_eq!((&key[..], 0), (kv.key.as_bytes(), kv.version))
                    }
                }
                let prev = self.value(self.machine.previous(kv.key.as_bytes(), revision));
                let expected = keys.before(place).filter(|_| main > compacted);
                assert_eq!(prev.as_ref(), expected, "before {revision:?}");
            }
        }
        assert_eq!(rows.next(), None);
    }
}

/// A member refuses a transaction that writes a key twice, but the machine does not rely on that. The model of keys
/// can execute it, if all its leases exist and no put keeps a value or a lease.
fn judge_repeated_writes(
    keys: &mut model::State,
    call: &Call,
    answer: Result<Vec<u8>, Error>,
) -> Option<String> {
    let txn = requests::txn(&call.request()).expect("no operation is empty");
    match (keys.step(&Request::Txn(txn)), answer) {
        (Ok(right), Ok(given)) => {
            let given = Message::decode(&given[..]).expect("freshly encoded bytes decode");
            difference(&right, &Response::Txn(convert::txn_response(given)))
        }
        (Err(RefusalKind::Compacted), Err(Error::Compacted))
        | (Err(RefusalKind::FutureRevision), Err(Error::FutureRev)) => None,
        (right, given) => Some(format!("should be {right:?}, is {given:?}")),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn machine_does_what_the_model_does(seed in any::<u64>().no_shrink(), actions in 1..120) {
        let mut world = World::new(seed);
        (0..actions).for_each(|_| world.act());
        world.settle();
    }
}
