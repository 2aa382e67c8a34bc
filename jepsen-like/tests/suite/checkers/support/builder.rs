//! Builds histories event by event, in a short notation.

use jepsen_like::checker::{Options, Report, check};
use jepsen_like::history::{
    ClientId, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Event,
    Header, History, InfoKind, KeyValue, KvEvent, KvEventKind, MaintenanceLine, MaintenanceRecord,
    Micros, OpId, PutRequest, PutResponse, RangeRequest, RangeResponse, Refusal, Request,
    RequestOp, Response, ResponseOp, TxnRequest, TxnResponse, WatchFilter, WatchLine, WatchRecord,
};
use jepsen_like::observation::{Fact, Observation};

pub fn put(key: &str, value: &str) -> Request {
    Request::Put(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
}

pub fn get(key: &str) -> Request {
    Request::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
}

pub fn get_at(key: &str, revision: i64) -> Request {
    Request::Range(RangeRequest { key: key.into(), revision, ..RangeRequest::default() })
}

pub fn local_get(key: &str) -> Request {
    Request::Range(RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() })
}

pub fn created(
    key: &str,
    range_end: &str,
    start_revision: i64,
    prev_kv: bool,
    filters: Vec<WatchFilter>,
    revision: i64,
) -> WatchRecord {
    let (key, range_end, progress_notify, fragment) = (key.into(), range_end.into(), false, false);
    WatchRecord::Created {
        key,
        range_end,
        start_revision,
        prev_kv,
        progress_notify,
        filters,
        fragment,
        revision,
    }
}

pub fn get_all() -> Request {
    Request::Range(RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() })
}

pub fn delete(key: &str) -> Request {
    Request::DeleteRange(DeleteRangeRequest { key: key.into(), ..DeleteRangeRequest::default() })
}

/// Deletes all keys from `key` on. As in etcd, a put of the same transaction may overlap such a range.
pub fn delete_from(key: &str) -> Request {
    let (key, range_end) = (key.into(), "\0".into());
    Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
}

/// A transaction without comparisons.
pub fn txn(requests: impl IntoIterator<Item = Request>) -> Request {
    let success = requests.into_iter().map(|request| match request {
        Request::Put(put) => RequestOp::Put(put),
        Request::Range(range) => RequestOp::Range(range),
        Request::DeleteRange(delete) => RequestOp::DeleteRange(delete),
        other => panic!("{other:?}"),
    });
    Request::Txn(TxnRequest { success: success.collect(), ..TxnRequest::default() })
}

pub fn txn_done(revision: i64, succeeded: bool, responses: Vec<Response>) -> Response {
    let responses = responses.into_iter().map(|response| match response {
        Response::Put(put) => ResponseOp::Put(put),
        Response::Range(range) => ResponseOp::Range(range),
        Response::DeleteRange(delete) => ResponseOp::DeleteRange(delete),
        other => panic!("{other:?}"),
    });
    Response::Txn(TxnResponse {
        header: header(revision),
        succeeded,
        responses: responses.collect(),
    })
}

pub fn compact(revision: i64) -> Request {
    Request::Compact(CompactRequest { revision, physical: false })
}

pub fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

pub fn done(revision: i64) -> Response {
    Response::Put(PutResponse { header: header(revision), prev_kv: None })
}

pub fn deleted(revision: i64, deleted: i64) -> Response {
    let header = header(revision);
    Response::DeleteRange(DeleteRangeResponse { header, deleted, prev_kvs: Vec::new() })
}

pub fn compacted(revision: i64) -> Response {
    Response::Compact(CompactResponse { header: header(revision) })
}

pub fn found(revision: i64, kvs: Vec<KeyValue>) -> Response {
    let count = i64::try_from(kvs.len()).expect("few keys");
    Response::Range(RangeResponse { header: header(revision), kvs, more: false, count })
}

/// The response to a read that finds `k=1`, the first write of [`HistoryBuilder::two_puts`].
pub fn first_value(revision: i64) -> Response {
    found(revision, vec![kv("k", "1", [2, 2, 1])])
}

/// The response to a read that finds `k=2`, the second write of [`HistoryBuilder::two_puts`].
pub fn second_value(revision: i64) -> Response {
    found(revision, vec![kv("k", "2", [3, 2, 2])])
}

pub fn kv(key: &str, value: &str, [modified, created, version]: [i64; 3]) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: value.into(),
        create_revision: created,
        mod_revision: modified,
        version,
        lease: 0,
    }
}

pub fn put_event(kv: KeyValue) -> KvEvent {
    KvEvent { kind: KvEventKind::Put, kv, prev_kv: None }
}

pub fn delete_event(key: &str, revision: i64) -> KvEvent {
    let kv = KeyValue { key: key.into(), mod_revision: revision, ..KeyValue::default() };
    KvEvent { kind: KvEventKind::Delete, kv, prev_kv: None }
}

/// Builds a history in which consecutive events are one microsecond apart.
#[derive(Default, Clone)]
pub struct HistoryBuilder {
    pub history: History,
    time: Micros,
    op: OpId,
}

impl HistoryBuilder {
    /// A history in which revision 2 puts `k=1`, and revision 3 puts `k=2`.
    pub fn two_puts() -> Self {
        Self::default().ok(put("k", "1"), done(2)).ok(put("k", "2"), done(3))
    }

    pub fn tick(&mut self) -> Micros {
        self.time += 1;
        self.time
    }

    pub fn wait(mut self, time: Micros) -> Self {
        self.time += time;
        self
    }

    /// Adds the call of an operation by a new client, whose id equals the operation's id.
    pub fn call(&mut self, request: Request) -> OpId {
        self.op += 1;
        let (time, op) = (self.tick(), self.op);
        self.history.push(Event::Invoke { time, op, client: op as ClientId, member: 1, request });
        op
    }

    pub fn answer(&mut self, op: OpId, response: Response) {
        let time = self.tick();
        self.history.push(Event::Ok { time, op, response });
    }

    pub fn ok(mut self, request: Request, response: Response) -> Self {
        let op = self.call(request);
        self.answer(op, response);
        self
    }

    pub fn fail(mut self, request: Request, error: impl Into<Refusal>) -> Self {
        let op = self.call(request);
        let time = self.tick();
        self.history.push(Event::Fail { time, op, error: error.into() });
        self
    }

    pub fn unknown(mut self, request: Request) -> Self {
        let op = self.call(request);
        let time = self.tick();
        self.history.push(Event::Info { time, op, error: InfoKind::Timeout.into() });
        self
    }

    pub fn watch(mut self, watch: u64, record: WatchRecord) -> Self {
        let time = self.tick();
        self.history.push(Event::Watch(WatchLine { time, watch, client: 100, member: 1, record }));
        self
    }

    /// Creates a watch on all keys.
    pub fn watch_all(self, watch: u64, start_revision: i64, revision: i64) -> Self {
        self.watch(watch, created("\0", "\0", start_revision, false, Vec::new(), revision))
    }

    pub fn events(self, watch: u64, revision: i64, events: Vec<KvEvent>) -> Self {
        self.watch(watch, WatchRecord::Events { revision, fragment: false, events })
    }

    pub fn event(mut self, event: Event) -> Self {
        self.history.push(event);
        self
    }

    /// Adds a fact that member 1 reports.
    pub fn observed(mut self, fact: Fact) -> Self {
        let time = self.tick();
        self.event(Event::Observed(Observation { time, member: 1, fact }))
    }

    /// Adds a maintenance call that member 1 answers.
    pub fn upkeep(mut self, record: MaintenanceRecord) -> Self {
        let (called, time) = (self.tick(), self.tick());
        self.event(Event::Upkeep(MaintenanceLine { time, called, member: 1, record }))
    }

    pub fn healed(mut self) -> Self {
        let time = self.tick();
        self.history.push(Event::Healed { time });
        self
    }

    pub fn check(&self) -> Report {
        check(&self.history, &Options::default())
    }

    /// The guarantee whose violation `checker` reports, if any.
    pub fn broken(&self, checker: &str) -> Option<&'static str> {
        let report = self.check();
        let verdict = report.verdict(checker).expect("the checker exists");
        verdict.violation().map(|violation| violation.guarantee)
    }

    /// Asserts that no checker finds a violation.
    #[track_caller]
    pub fn is_legal(&self) {
        let report = self.check();
        let found: Vec<String> = report.violations().map(ToString::to_string).collect();
        assert!(found.is_empty(), "{found:#?}");
    }

    /// Asserts that `checker` reports a violation of `guarantee` whose text contains all `words`.
    #[track_caller]
    pub fn breaks(self, checker: &str, guarantee: &str, words: &[&str]) {
        let report = self.check();
        let verdict = report.verdict(checker);
        let violation = verdict.and_then(|verdict| verdict.violation());
        let violation = violation.unwrap_or_else(|| panic!("{checker}, {words:?}: {verdict:?}"));
        assert_eq!(violation.guarantee, guarantee, "{violation}");
        for word in words {
            assert!(violation.message.contains(word), "{word:?} is not in: {violation}");
        }
    }
}
