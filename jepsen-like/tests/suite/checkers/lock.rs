//! Tests the checker for locks and their fencing tokens (contract G91; seeded bug L06).

use jepsen_like::checker::{Options, check};
use jepsen_like::history::{
    Applied, Blob, Compare, CompareResult, CompareTarget, Event, History, LeaseChange, LeaseId,
    LeaseLine, LockRequest, LockResponse, Micros, OpId, PutRequest, Request, RequestOp, Response,
    TxnRequest, lock_key,
};

use crate::checkers::support::builder::{done, header, txn_done};

/// A history of one lock or election, in which members report the entries that they apply. Each step takes 100
/// microseconds.
#[derive(Default)]
pub(super) struct Tale {
    pub(super) name: Blob,
    pub(super) history: History,
    pub(super) time: Micros,
    pub(super) revision: i64,
    op: OpId,
    index: u64,
}

impl Tale {
    pub(super) fn new(name: &str) -> Self {
        Self { name: name.into(), revision: 1, ..Self::default() }
    }

    /// Adds a pending request, and the revision that it creates.
    pub(super) fn call(&mut self, request: Request) -> OpId {
        self.time += 100;
        self.op += 1;
        let (time, op) = (self.time, self.op);
        self.history.push(Event::Invoke { time, op, client: op, member: 1, request });
        self.made(Some(op));
        op
    }

    fn answer(&mut self, op: OpId, response: Response) {
        self.time += 100;
        self.history.push(Event::Ok { time: self.time, op, response });
    }

    fn made(&mut self, op: Option<OpId>) {
        self.time += 1;
        self.index += 1;
        self.revision += 1;
        let (time, index, revision) = (self.time, self.index, self.revision);
        let applied = Applied { time, member: 1, index, term: 1, revision, digest: 0, op };
        self.history.push(Event::Applied(applied));
    }

    /// Adds a pending lock request, and the revision at which the lock service puts the client's key.
    pub(super) fn wants(&mut self, lease: LeaseId) -> OpId {
        self.call(Request::Lock(LockRequest::Lock { name: self.name.clone(), lease }))
    }

    /// Adds the response that grants the lock, at the current revision.
    pub(super) fn owns(&mut self, op: OpId, lease: LeaseId) {
        self.owned_at(self.revision, op, lease);
    }

    /// Adds the response that grants the lock, with `revision` in its header.
    fn owned_at(&mut self, revision: i64, op: OpId, lease: LeaseId) {
        let (header, key) = (header(revision), lock_key(&self.name, lease));
        self.answer(op, Response::Lock(LockResponse::Lock { header, key }));
    }

    pub(super) fn gives_back(&mut self, lease: LeaseId) {
        let key = lock_key(&self.name, lease);
        let op = self.call(Request::Lock(LockRequest::Unlock { key }));
        let header = header(self.revision);
        self.answer(op, Response::Lock(LockResponse::Unlock { header }));
    }

    fn expires(&mut self, lease: LeaseId) {
        self.made(None);
        let (time, index, revision) = (self.time, self.index, self.revision);
        let change = LeaseChange::Expired;
        self.history.push(Event::Lease(LeaseLine { time, index, revision, lease, change }));
    }

    /// Adds a write that is guarded by the lock. The fencing token is the create revision of the lock's key.
    fn writes(&mut self, lease: LeaseId, token: i64) {
        let value = Blob::from((self.op + 1).to_string().as_str());
        let put = PutRequest { key: "guarded".into(), value, ..PutRequest::default() };
        let op = self.call(Request::Txn(TxnRequest {
            compare: vec![Compare {
                key: lock_key(&self.name, lease),
                range_end: Blob::default(),
                result: CompareResult::Equal,
                target: CompareTarget::Create(token),
            }],
            success: vec![RequestOp::Put(put)],
            failure: Vec::new(),
        }));
        self.answer(op, txn_done(self.revision, true, vec![done(self.revision)]));
    }

    pub(super) fn guarantees(&self) -> Vec<&'static str> {
        let report = check(&self.history, &Options::default());
        report.violations().map(|violation| violation.guarantee).collect()
    }
}

/// Lease 7 owns the lock. The returned request of lease 8 waits for it.
fn contended() -> (Tale, OpId) {
    let mut tale = Tale::new("l");
    let first = tale.wants(7);
    tale.owns(first, 7);
    let second = tale.wants(8);
    (tale, second)
}

#[test]
fn lock_goes_from_one_owner_to_the_next() {
    let (mut tale, second) = contended();
    tale.writes(7, 2);
    tale.gives_back(7);
    tale.owns(second, 8);
    tale.writes(8, 3);
    assert_eq!(tale.guarantees(), [""; 0]);
}

#[test]
fn lease_expiry_releases_the_lock() {
    let (mut tale, second) = contended();
    tale.expires(7);
    tale.owns(second, 8);
    tale.writes(8, 3);
    assert_eq!(tale.guarantees(), [""; 0]);
}

/// The response that grants a lock may arrive after the lease has expired and another client has acquired the lock.
#[test]
fn a_delayed_lock_response_is_checked_at_its_header_revision() {
    let mut tale = Tale::new("l");
    let first = tale.wants(7);
    let at = tale.revision;
    let second = tale.wants(8);
    tale.expires(7);
    tale.owns(second, 8);
    tale.owned_at(at, first, 7);
    assert_eq!(tale.guarantees(), [""; 0]);
}

#[test]
fn granting_a_held_lock_is_a_violation() {
    let (mut tale, second) = contended();
    tale.owns(second, 8);
    let found = tale.guarantees();
    assert!(found.contains(&"ANSWER"), "the key is not the oldest: {found:?}");
    assert!(found.contains(&"EXCLUSIVE"), "two owners: {found:?}");
}

#[test]
fn an_abandoned_lock_request_may_delete_its_key() {
    let (mut tale, second) = contended();
    tale.made(Some(second));
    tale.gives_back(7);
    assert_eq!(tale.guarantees(), [""; 0]);
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, History)> {
    let (mut two_owners, second) = contended();
    two_owners.owns(second, 8);
    let (mut old_token, second) = contended();
    old_token.gives_back(7);
    old_token.owns(second, 8);
    old_token.writes(8, 3);
    old_token.writes(7, 2);
    vec![("EXCLUSIVE", two_owners.history), ("FENCED", old_token.history)]
}
