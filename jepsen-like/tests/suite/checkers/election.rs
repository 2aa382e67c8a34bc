//! Tests the checker for clients that observe elections (contract G92).

use jepsen_like::checker::{Options, check};
use jepsen_like::history::{
    Applied, Blob, DeleteRangeRequest, Event, Header, History, LeaderLine, LeaseId, LockRequest,
    LockResponse, Micros, OpId, PutRequest, Request, RequestOp, Response, TxnRequest, WatchId,
    lock_key,
};

/// A history of candidates that campaign and resign, and of clients that observe them. Each step takes 100
/// microseconds.
struct Tale {
    history: History,
    time: Micros,
    op: OpId,
    revision: i64,
}

fn name() -> Blob {
    Blob::from("e")
}

impl Tale {
    fn new() -> Self {
        Self { history: History::default(), time: 0, op: 0, revision: 1 }
    }

    /// Adds a request that creates a revision. If `response` returns `None`, the request stays pending.
    fn done(&mut self, request: Request, response: impl FnOnce(Header) -> Option<Response>) {
        self.time += 100;
        self.op += 1;
        self.revision += 1;
        let (time, op, revision) = (self.time, self.op, self.revision);
        self.history.push(Event::Invoke { time, op, client: op, member: 1, request });
        let index = op;
        let applied = Applied {
            time: time + 1,
            member: 1,
            index,
            term: 1,
            revision,
            digest: 0,
            op: Some(op),
        };
        self.history.push(Event::Applied(applied));
        if let Some(response) = response(Header { revision, ..Header::default() }) {
            self.history.push(Event::Ok { time: time + 2, op, response });
        }
    }

    fn enters(&mut self, lease: LeaseId, is_elected: bool) -> i64 {
        let request = Request::Lock(LockRequest::Lock { name: name(), lease });
        self.done(request, |header| {
            let key = lock_key(&name(), lease);
            is_elected.then_some(Response::Lock(LockResponse::Lock { header, key }))
        });
        self.revision
    }

    fn leaves(&mut self, lease: LeaseId) {
        let request = Request::Lock(LockRequest::Unlock { key: lock_key(&name(), lease) });
        self.done(request, |header| Some(Response::Lock(LockResponse::Unlock { header })));
    }

    fn told(&mut self, stream: WatchId, lease: LeaseId, revision: i64, value: &str) {
        self.time += 100;
        self.history.push(Event::Leader(LeaderLine {
            time: self.time,
            stream,
            member: 1,
            election: name(),
            key: lock_key(&name(), lease),
            create_revision: revision,
            mod_revision: revision,
            value: Blob::from(value),
        }));
    }

    fn guarantees(&self) -> Vec<&'static str> {
        let report = check(&self.history, &Options::default());
        report.violations().map(|violation| violation.guarantee).collect()
    }
}

/// Two candidates lead one after the other, and a third gives up before it is elected.
fn example() -> (Tale, [i64; 3]) {
    let mut tale = Tale::new();
    let first = tale.enters(0x1, true);
    let second = tale.enters(0x2, false);
    let third = tale.enters(0x3, false);
    tale.leaves(0x3);
    tale.leaves(0x1);
    (tale, [first, second, third])
}

#[test]
fn leaders_in_order_are_fine_on_every_stream() {
    let (mut tale, [first, second, _]) = example();
    tale.told(1, 0x1, first, "");
    tale.told(2, 0x2, second, "");
    tale.told(1, 0x2, second, "");
    assert_eq!(tale.guarantees(), Vec::<&str>::new());
}

#[test]
fn an_earlier_or_repeated_leader_is_reported() {
    for lease in [0x1, 0x2] {
        let (mut tale, [first, second, _]) = example();
        tale.told(1, 0x2, second, "");
        tale.told(1, lease, if lease == 0x1 { first } else { second }, "");
        assert_eq!(tale.guarantees(), ["ORDER"]);
    }
}

#[test]
fn the_keys_of_one_transaction_lead_in_key_order() {
    for (order, is_reported) in [([0x1, 0x2], false), ([0x2, 0x1], true)] {
        let mut tale = Tale::new();
        let put = |lease| PutRequest { key: lock_key(&name(), lease), ..Default::default() };
        let success = [0x1, 0x2].map(put).map(RequestOp::Put).to_vec();
        tale.done(Request::Txn(TxnRequest { success, ..Default::default() }), |_| None);
        let created = tale.revision;
        tale.leaves(0x1);
        order.into_iter().for_each(|lease| tale.told(1, lease, created, ""));
        assert_eq!(tale.guarantees(), if is_reported { &["ORDER"][..] } else { &[] });
    }
}

#[test]
fn only_a_leader_proclaims_a_value_that_its_transaction_deletes() {
    for (leads, expected) in [(true, &[][..]), (false, &["NEVER_LED"])] {
        let (mut tale, key) = (Tale::new(), lock_key(&name(), 0x1));
        let created = if leads { tale.enters(0x1, true) } else { tale.revision + 1 };
        let put = RequestOp::Put(PutRequest { key: key.clone(), ..Default::default() });
        // The check for duplicate keys misses a range without an end.
        let delete = DeleteRangeRequest { key, range_end: "\0".into(), prev_kv: false };
        let success = vec![put, RequestOp::DeleteRange(delete)];
        tale.done(Request::Txn(TxnRequest { success, ..Default::default() }), |_| None);
        tale.told(1, 0x1, tale.revision, "");
        let Some(Event::Leader(line)) = tale.history.events.last_mut() else { unreachable!() };
        line.create_revision = created;
        // A later response shows that the transaction has run.
        tale.enters(0x2, true);
        assert_eq!(tale.guarantees(), expected);
    }
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, History)> {
    let told = |guarantee, tell: &dyn Fn(&mut Tale, [i64; 3])| {
        let (mut tale, revisions) = example();
        tell(&mut tale, revisions);
        (guarantee, tale.history)
    };
    vec![
        told("ORDER", &|tale, [first, second, _]| {
            tale.told(1, 0x2, second, "");
            tale.told(1, 0x1, first, "");
        }),
        told("UNREAL", &|tale, [first, ..]| tale.told(1, 0x1, first, "mine")),
        told("NEVER_LED", &|tale, [.., third]| tale.told(1, 0x3, third, "")),
    ]
}
