//! Locks: a lock has one owner, until the owner's lease ends or a client deletes the owner's key. The create revision
//! of that key is a fencing token. Once a write has compared the token of a newer owner, no write with an older token
//! succeeds (etcd's lock service; Kleppmann 2016 on fencing).
//!
//! The replay in `strict_serializability` checks that the owner's key is the oldest key of its lock.

use std::collections::BTreeMap;

use super::strict_serializability::{Committed, Owner};
use super::{Findings, Verdict, Violation};
use crate::history::{
    Blob, CompareResult, CompareTarget, KvEventKind, LeaseId, LockRequest, LockResponse, Micros,
    OpId, Operation, Operations, Outcome, Request, RequestOp, Response, Seconds, lock_prefix,
};

const CHECKER: &str = "lock";

/// A period in which a client believed that it owned a lock.
#[derive(Debug, Clone)]
struct Hold {
    op: OpId,
    key: Blob,
    lease: LeaseId,
    /// When the client learned that it owns the lock.
    from: Micros,
    /// When the client asked to release the lock; `Micros::MAX` if it never did.
    to: Micros,
    /// The revision in the response that granted the lock.
    revision: i64,
}

pub fn check(operations: &Operations<'_>, committed: Option<&Committed<'_>>) -> Verdict {
    let holds = holds(operations);
    if holds.is_empty() {
        return Verdict::Pass;
    }
    let Some(committed) = committed else {
        return Verdict::inconclusive("the committed log is not known");
    };
    let mut findings = Findings::default();
    for holds in holds.values() {
        check_overlaps(holds, committed, &mut findings);
    }
    check_tokens(committed, &holds, &mut findings);
    findings.verdict()
}

/// For each lock name, the periods in which clients held the lock. They are sorted by revision rather than response
/// time, because a delayed response can arrive after its client has already lost the lock.
fn holds(operations: &Operations<'_>) -> BTreeMap<Blob, Vec<Hold>> {
    let mut returned: BTreeMap<&Blob, Micros> = BTreeMap::new();
    for operation in &operations.list {
        if let Request::Lock(LockRequest::Unlock { key }) = operation.request {
            let first = returned.entry(key).or_insert(operation.call);
            *first = operation.call.min(*first);
        }
    }
    let mut holds: BTreeMap<Blob, Vec<Hold>> = BTreeMap::new();
    for operation in &operations.list {
        let (Request::Lock(LockRequest::Lock { name, lease }), Some(from)) =
            (operation.request, operation.end)
        else {
            continue;
        };
        let Outcome::Ok(Response::Lock(LockResponse::Lock { header, key })) = operation.outcome
        else {
            continue;
        };
        let to = returned.get(key).copied().unwrap_or(Micros::MAX);
        let (op, revision) = (operation.op, header.revision);
        let hold = Hold { op, key: key.clone(), lease: *lease, from, to, revision };
        holds.entry(name.clone()).or_default().push(hold);
    }
    holds.values_mut().for_each(|holds| holds.sort_by_key(|hold| (hold.revision, hold.from)));
    holds
}

/// Checks that a client acquired the lock only after each earlier owner had released or lost it.
fn check_overlaps(holds: &[Hold], committed: &Committed<'_>, findings: &mut Findings) {
    for (number, later) in holds.iter().enumerate() {
        let earlier = holds.iter().take(number);
        for earlier in earlier.filter(|earlier| later.from < earlier.to) {
            if has_lost(earlier, later.revision, committed) {
                continue;
            }
            let text = format!(
                "operation {} was told at {} that {} owns the lock, while {} of operation {} did, \
                 from {} on, and its lease {} lived",
                later.op,
                Seconds(later.from),
                later.key,
                earlier.key,
                earlier.op,
                Seconds(earlier.from),
                earlier.lease
            );
            let found = Violation::new(CHECKER, "EXCLUSIVE", text);
            findings.add(found.at(earlier.op, earlier.from).at(later.op, later.from));
        }
    }
}

/// Whether the owner had lost the lock by revision `by`, because its lease ended or its key was deleted.
fn has_lost(hold: &Hold, by: i64, committed: &Committed<'_>) -> bool {
    let changes = committed.state.history_of(hold.key.as_bytes());
    let deleted = changes.filter(|change| change.kind == KvEventKind::Delete);
    let mut ends = deleted.map(|change| change.kv.mod_revision).filter(|at| *at <= by);
    ends.any(|at| match committed.writer(at) {
        Some(operation) => !matches!(operation.request, Request::Lock(_)),
        // Another client may have moved the key to another lease.
        None => matches!(committed.owner(at), Some(Owner::Lease(_))),
    })
}

/// Checks that the fencing tokens of successful writes never decrease, for each lock.
fn check_tokens(
    committed: &Committed<'_>,
    holds: &BTreeMap<Blob, Vec<Hold>>,
    findings: &mut Findings,
) {
    let mut newest: BTreeMap<Blob, (i64, OpId, i64)> = BTreeMap::new();
    for revision in committed.revisions() {
        let Some(operation) = committed.writer(revision) else { continue };
        let Some((prefix, token)) = guarded(operation, holds) else { continue };
        let (highest, by, at) =
            *newest.entry(prefix.clone()).or_insert((token, operation.op, revision));
        if token < highest {
            let text = format!(
                "operation {} wrote at revision {revision} with the token {token} of {prefix}, after \
                 operation {by} had with {highest} at revision {at}",
                operation.op
            );
            let found = Violation::new(CHECKER, "FENCED", text);
            findings.add(found.at(by, operation.call).at(operation.op, operation.call));
        } else {
            newest.insert(prefix, (token, operation.op, revision));
        }
    }
}

/// If the write is conditional on owning a lock, returns the lock's key prefix and the fencing token.
/// Only an exact comparison of an acquired key counts, because the callers' random comparisons prove no ownership.
fn guarded(operation: &Operation<'_>, holds: &BTreeMap<Blob, Vec<Hold>>) -> Option<(Blob, i64)> {
    let Request::Txn(txn) = operation.request else { return None };
    let only_reads = txn.failure.iter().all(|inner| matches!(inner, RequestOp::Range(_)));
    txn.compare.iter().filter(|_| only_reads).find_map(|compare| {
        let CompareTarget::Create(token @ 1..) = compare.target else { return None };
        let is_meant = |hold: &Hold| {
            hold.key == compare.key && hold.from <= operation.call && token <= hold.revision
        };
        let (name, _) = holds.iter().find(|(_, holds)| holds.iter().any(is_meant))?;
        let is_exact = compare.result == CompareResult::Equal && compare.range_end.is_empty();
        is_exact.then(|| (lock_prefix(name), token))
    })
}
