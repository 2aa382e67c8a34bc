//! Checks that each error was correct at some moment between the operation's call and its end (etcd's errors,
//! `ErrCompacted`, `ErrFutureRev` and others). Also checks that no read of a compacted revision succeeds after the
//! compaction was acknowledged (etcd's API guarantees, history window).

use detcd_api::Error;

use super::super::Options;
use super::super::txn::{executed, operations};
use super::anchor::{self, Effect, effect, may_delete, puts};
use super::{Committed, Findings, violation};
use crate::history::{
    LeaseRequest, Micros, Operation, Outcome, PutRequest, Refusal, RefusalKind, Request, RequestOp,
    Response, Seconds,
};
use crate::model::{Change, validate};

/// Whether the request's size can explain the refusal. Servers differ in the bytes that they add to a request. Its JSON
/// form is larger than any of their encodings.
fn may_be_too_large(request: &Request, refusal: &Refusal, options: &Options) -> bool {
    refusal.text == Error::RequestTooLarge.message()
        && serde_json::to_vec(request).is_ok_and(|json| json.len() > options.request_bytes_max)
}

pub(super) fn check(committed: &Committed<'_>, options: &Options, findings: &mut Findings) {
    for operation in committed.operations {
        let problem = match (operation.outcome, operation.end) {
            (Outcome::Fail(refusal), _)
                if may_be_too_large(operation.request, refusal, options) =>
            {
                None
            }
            (Outcome::Fail(refusal), Some(end)) => {
                let problem = unjust(committed, operation, refusal, end);
                problem.map(|why| ("REFUSAL", why))
            }
            (Outcome::Ok(response), Some(end)) => match effect(operation.request, response) {
                Some(Effect::Saw | Effect::WriterCount) => {
                    let revisions = read_revisions(operation.request, response);
                    compacted_read(committed, operation, &revisions)
                        .map(|why| ("COMPACTED_READ", why))
                }
                Some(Effect::Compacted) => {
                    unjust_compaction(committed, operation, end).map(|why| ("REFUSAL", why))
                }
                Some(Effect::Local | Effect::Aside) | None => None,
            },
            (Outcome::Info(_), _) | (_, None) => None,
        };
        if let Some((guarantee, why)) = problem {
            let Operation { op, request, call, .. } = operation;
            let text = format!(
                "{request} by operation {op}, called at {call}, {why}",
                call = Seconds(call)
            );
            findings.add(violation(guarantee, text).at(*op, *call));
        }
    }
}

fn unjust(
    committed: &Committed<'_>,
    operation: &Operation<'_>,
    refusal: &Refusal,
    end: Micros,
) -> Option<String> {
    let request = operation.request;
    let revisions = named_revisions(request);
    match refusal.kind {
        // Whether these refusals were needed depends on alarms and permissions, which have their own checkers.
        RefusalKind::NoSpace | RefusalKind::Corrupt | RefusalKind::NotServed => None,
        RefusalKind::Invalid => {
            validate(request).is_ok().then(|| "was refused as invalid, which it is not".to_owned())
        }
        RefusalKind::LeaseNotFound => {
            let leased = matches!(request, Request::Lease(_) | Request::Lock(_))
                || puts(request).iter().any(|put| put.lease != 0);
            (!leased).then(|| "was refused for its lease, which it does not name".to_owned())
        }
        RefusalKind::LeaseExists => {
            let grants =
                matches!(request, Request::Lease(LeaseRequest::Grant { id, .. }) if *id != 0);
            (!grants).then(|| "was refused for a lease, but grants none by name".to_owned())
        }
        RefusalKind::Compacted => {
            let compacted = committed.compactions.possible_by(end);
            let inclusive = i64::from(matches!(request, Request::Compact(_)));
            let just =
                revisions.iter().any(|revision| *revision < compacted.saturating_add(inclusive));
            (!just).then(|| {
                format!(
                    "was refused as compacted, but no compaction beyond {compacted} was \
                    called by then"
                )
            })
        }
        RefusalKind::FutureRevision if is_local(request) => None,
        RefusalKind::FutureRevision => {
            let known = committed.known_before(operation.call);
            let just = revisions.iter().any(|revision| *revision > known);
            (!just).then(|| {
                format!("was refused as a future revision, but revision {known} was known before")
            })
        }
        RefusalKind::KeyNotFound => key_was_there(committed, operation, end),
    }
}

fn is_local(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::Txn(txn) => anchor::is_local(txn),
        _ => false,
    }
}

/// Checks a "key not found" error of a put with `ignore_value` or `ignore_lease`. The error is
/// correct only if the key was missing at some revision during the operation, or if the operation
/// itself deleted the key.
fn key_was_there(
    committed: &Committed<'_>,
    operation: &Operation<'_>,
    end: Micros,
) -> Option<String> {
    let keeping = puts(operation.request);
    let keeping = keeping.into_iter().filter(|put| put.ignore_value || put.ignore_lease);
    let from = committed.known_before(operation.call);
    let to = committed.possible_by(end);
    let missing = |put: &PutRequest| {
        let key = put.key.as_bytes();
        may_delete(operation.request, key)
            || committed.state.at(key, from).is_none()
            || committed.state.history_of(key).any(|Change { kv, .. }| {
                kv.mod_revision > from && kv.mod_revision <= to && kv.version == 0
            })
    };
    let mut keeping = keeping.peekable();
    if keeping.peek().is_none() {
        return Some("was refused for a missing key, but keeps nothing of any key".to_owned());
    }
    if keeping.any(missing) || committed.may_hide_writes(end) {
        return None;
    }
    Some(format!("was refused for a missing key that was there from revision {from} to {to}"))
}

fn compacted_read(
    committed: &Committed<'_>,
    operation: &Operation<'_>,
    revisions: &[i64],
) -> Option<String> {
    let certain = committed.compactions.certain_before(operation.call);
    let oldest = revisions.iter().copied().min().filter(|revision| *revision < certain)?;
    Some(format!("read revision {oldest} although revision {certain} had been compacted before"))
}

fn unjust_compaction(
    committed: &Committed<'_>,
    operation: &Operation<'_>,
    end: Micros,
) -> Option<String> {
    let Request::Compact(compact) = operation.request else { return None };
    let certain = committed.compactions.certain_before(operation.call);
    if compact.revision <= certain {
        return Some(format!("was done although revision {certain} had been compacted before"));
    }
    let possible = committed.possible_by(end);
    (compact.revision > possible && !committed.may_hide_writes(end))
        .then(|| format!("was done although the revision can only have been {possible} by then"))
}

/// The explicit `revision`s of the request's reads. In a transaction, only the executed branches count.
fn read_revisions(request: &Request, response: &Response) -> Vec<i64> {
    match (request, response) {
        (Request::Txn(txn), Response::Txn(answer)) => {
            executed(txn, answer).filter_map(|(operation, _)| named_revision(operation)).collect()
        }
        _ => named_revisions(request),
    }
}

fn named_revisions(request: &Request) -> Vec<i64> {
    match request {
        Request::Range(range) if range.revision > 0 => vec![range.revision],
        Request::Compact(compact) => vec![compact.revision],
        Request::Txn(txn) => operations(txn).filter_map(named_revision).collect(),
        Request::Range(_)
        | Request::Put(_)
        | Request::DeleteRange(_)
        | Request::Lease(_)
        | Request::Lock(_) => Vec::new(),
    }
}

fn named_revision(operation: &RequestOp) -> Option<i64> {
    match operation {
        RequestOp::Range(range) => Some(range.revision).filter(|revision| *revision > 0),
        RequestOp::Put(_) | RequestOp::DeleteRange(_) | RequestOp::Txn(_) => None,
    }
}
