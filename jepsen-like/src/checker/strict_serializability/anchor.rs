//! Assigns operations to the revisions in their responses, and records when clients first saw each revision. Checks
//! that each write has a revision of its own ("each atomic mutative operation creates a new revision": etcd's data
//! model), above the revision at which the history begins. Also checks that there are no more revisions than writes
//! that can have created them.

use super::super::running_maximum::{RunningMaximum, Step};
use super::super::txn::{operations, responses};
use super::{Findings, Violation, violation};
use crate::history::{
    Event, History, LeaseRequest, LeaseResponse, LockRequest, LockResponse, Operation, Outcome,
    PutRequest, Request, RequestOp, Response, ResponseOp, TxnRequest, TxnResponse, WatchId,
    WatchRecord,
};
use crate::model::{Span, validate};

/// The response or watch that proved that a revision was committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::checker) enum Proof {
    /// The response to the operation at this index.
    Operation(usize),
    Watch(WatchId),
}

/// For each point in time, the highest revision that any client had seen in a response or a watch.
pub(in crate::checker) type Sightings = RunningMaximum<Proof>;

/// The operations of a history, grouped by what their responses reveal about their revisions.
#[derive(Debug)]
pub(super) struct Anchors<'h> {
    pub(super) operations: &'h [Operation<'h>],
    /// The history begins with an empty key space at this revision.
    pub(super) first: i64,
    /// Acknowledged writes as `(created revision, operation index)`, sorted by revision.
    pub(super) writes: Vec<(i64, usize)>,
    /// Linearizable reads and other operations that only observed a revision, as `(revision, operation index)`, sorted
    /// by revision.
    pub(super) readers: Vec<(i64, usize)>,
    /// The operations that may have created any revision: lock requests, and writes with unknown outcomes. Contains
    /// indexes into `operations`, in call order.
    pub(super) unknown: Vec<usize>,
    /// The maximum number of revisions that the store may have created on its own, by deleting the
    /// keys of ended leases or of abandoned lock requests.
    pub(super) leased_puts: usize,
    pub(super) sightings: Sightings,
}

impl<'h> Anchors<'h> {
    pub(super) fn new(
        history: &'h History,
        operations: &'h [Operation<'h>],
        findings: &mut Findings,
    ) -> Self {
        let mut anchors = Self {
            operations,
            first: history.first_revision(),
            writes: Vec::new(),
            readers: Vec::new(),
            unknown: Vec::new(),
            leased_puts: 0,
            sightings: RunningMaximum::new(Vec::new()),
        };
        let mut sightings = Vec::with_capacity(operations.len());
        for (index, operation) in operations.iter().enumerate() {
            anchors.leased_puts +=
                puts(operation.request).iter().filter(|put| put.lease != 0).count();
            if let Request::Lock(LockRequest::Lock { .. }) = operation.request {
                anchors.leased_puts += 2;
            }
            match operation.outcome {
                Outcome::Ok(response) => {
                    sightings.extend(anchors.answered(index, operation, response, findings));
                    // The response does not show which revisions the lock service created.
                    if matches!(operation.request, Request::Lock(_)) {
                        anchors.unknown.push(index);
                    }
                }
                Outcome::Info(_) if may_write(operation.request) => anchors.unknown.push(index),
                Outcome::Info(_) | Outcome::Fail(_) => {}
            }
        }
        sightings.extend(history.events.iter().filter_map(watched));
        anchors.sightings = RunningMaximum::new(sightings);
        anchors.writes.sort_unstable();
        anchors.readers.sort_unstable();
        anchors.keep_one_owner_each(findings);
        anchors
    }

    fn answered(
        &mut self,
        index: usize,
        operation: &Operation<'h>,
        response: &Response,
        findings: &mut Findings,
    ) -> Option<Step<Proof>> {
        let Operation { op, request, .. } = operation;
        let time = operation.end?;
        let revision = response.header().revision;
        if let Err(invalid) = validate(request) {
            let text =
                format!("{request} by operation {op} was answered although invalid: {invalid}");
            findings.add(violation("REFUSAL", text).at(*op, time));
            return None;
        }
        let wrote = match effect(request, response) {
            Some(Effect::WriterCount) => true,
            Some(Effect::Saw) => false,
            Some(Effect::Local | Effect::Aside) => {
                return Some(Step { time, value: revision, source: Proof::Operation(index) });
            }
            // A compaction's header revision is not tied to a linearization point, so it proves nothing.
            Some(Effect::Compacted) => return None,
            None => {
                let text =
                    format!("{request} by operation {op} was answered by another kind of answer");
                findings.add(violation("ANSWER", text).at(*op, time));
                return None;
            }
        };
        if revision < self.first + i64::from(wrote) {
            let text = format!(
                "{request} by operation {op} was answered with revision {revision}, below the first"
            );
            findings.add(violation("ANSWER", text).at(*op, time));
            return None;
        }
        let anchored = if wrote { &mut self.writes } else { &mut self.readers };
        anchored.push((revision, index));
        Some(Step { time, value: revision, source: Proof::Operation(index) })
    }

    fn keep_one_owner_each(&mut self, findings: &mut Findings) {
        let operations = self.operations;
        self.writes.dedup_by(|(later, second), (revision, first)| {
            if later != revision {
                return false;
            }
            if let (Some(a), Some(b)) = (operations.get(*first), operations.get(*second)) {
                let text = format!(
                    "{} by operation {} and {} by operation {} were both acknowledged with \
                        revision {revision}",
                    a.request, a.op, b.request, b.op
                );
                let found = violation("UNIQUE", text);
                findings
                    .add(found.at(a.op, a.end.unwrap_or(a.call)).at(b.op, b.end.unwrap_or(b.call)));
            }
            true
        });
    }

    /// The highest revision that was observed, or `first` if there is none.
    pub(super) fn highest(&self) -> i64 {
        self.sightings.highest().map_or(self.first, |step| step.value.max(self.first))
    }

    /// The number of revisions after `first`, up to the highest observed one.
    pub(super) fn revisions(&self) -> usize {
        usize::try_from(self.highest() - self.first).unwrap_or(usize::MAX)
    }

    /// Converts a revision to a zero-based index, where `first + 1` has index 0. `None` for earlier
    /// revisions.
    pub(super) fn place(&self, revision: i64) -> Option<usize> {
        usize::try_from(revision.checked_sub(self.first + 1)?).ok()
    }

    /// Reports a violation if more revisions were observed than writes can have created. This check also protects all
    /// later loops over revisions from absurdly high numbers.
    pub(super) fn too_many_revisions(&self) -> Option<Violation> {
        let highest = self.highest();
        let writes = self.writes.len() + self.unknown.len() + self.leased_puts;
        if self.revisions() <= writes {
            return None;
        }
        let source = self.sightings.highest()?;
        let text = format!(
            "revision {highest} was seen, but only {writes} writes can have taken effect \
             ({} acknowledged, {} unknown): \
             revision {} has no writer",
            self.writes.len(),
            self.unknown.len(),
            self.first_gap()
        );
        let op = match source.source {
            Proof::Operation(index) => self.operations.get(index).map(|operation| operation.op),
            Proof::Watch(_) => None,
        };
        Some(violation("PHANTOM", text).at(op, source.time))
    }

    fn first_gap(&self) -> i64 {
        let mut expected = self.first + 1;
        for &(revision, _) in &self.writes {
            if revision != expected {
                break;
            }
            expected += 1;
        }
        expected
    }

    /// The index of the write that was acknowledged with this revision.
    pub(super) fn owner(&self, revision: i64) -> Option<usize> {
        let position =
            self.writes.binary_search_by_key(&revision, |(revision, _)| *revision).ok()?;
        self.writes.get(position).map(|(_, index)| *index)
    }

    pub(super) fn is_unknown(&self, index: usize) -> bool {
        let outcome = self.operations.get(index).map(|operation| operation.outcome);
        matches!(outcome, Some(Outcome::Info(_)))
    }
}

/// What the response to an operation proves about its effect.
pub(in crate::checker) enum Effect {
    /// The operation changed something and created the revision in the response.
    WriterCount,
    /// The operation changed nothing and saw the newest state.
    Saw,
    /// The operation was a serializable read, so its result may be stale.
    Local,
    /// The operation was a lease renewal or a lease query, whose result is not tied to a revision. The header only
    /// proves that the member had reached its revision.
    Aside,
    Compacted,
}

/// Derives an operation's effect from its response. `None` if the response type does not match the request.
pub(in crate::checker) fn effect(request: &Request, response: &Response) -> Option<Effect> {
    Some(match (request, response) {
        (Request::Range(range), Response::Range(_)) if range.serializable => Effect::Local,
        (Request::Range(_), Response::Range(_)) => Effect::Saw,
        (Request::Put(_), Response::Put(_)) => Effect::WriterCount,
        (Request::DeleteRange(_), Response::DeleteRange(delete)) if delete.deleted > 0 => {
            Effect::WriterCount
        }
        (Request::DeleteRange(_), Response::DeleteRange(_)) => Effect::Saw,
        (Request::Txn(txn), Response::Txn(_)) if is_local(txn) => Effect::Local,
        (Request::Txn(_), Response::Txn(txn)) if wrote(txn) => Effect::WriterCount,
        (Request::Txn(_), Response::Txn(_)) => Effect::Saw,
        (Request::Compact(_), Response::Compact(_)) => Effect::Compacted,
        (Request::Lease(request), Response::Lease(response)) => lease_effect(request, response)?,
        (Request::Lock(request), Response::Lock(response)) => lock_effect(request, response)?,
        _ => return None,
    })
}

/// Classifies a lease response. The response to a revocation does not show whether keys were deleted, so it is unknown
/// whether it created a revision. It counts as a read (`Saw`) that found no keys of the lease.
fn lease_effect(request: &LeaseRequest, response: &LeaseResponse) -> Option<Effect> {
    Some(match (request, response) {
        (LeaseRequest::Grant { .. }, LeaseResponse::Grant { .. })
        | (LeaseRequest::Revoke { .. }, LeaseResponse::Revoke { .. }) => Effect::Saw,
        (LeaseRequest::KeepAlive { .. }, LeaseResponse::KeepAlive { .. })
        | (LeaseRequest::TimeToLive { .. }, LeaseResponse::TimeToLive { .. })
        | (LeaseRequest::List, LeaseResponse::List { .. }) => Effect::Aside,
        _ => return None,
    })
}

/// Classifies a lock or unlock response as a read (`Saw`). The lock was held or released at the header revision, but
/// another request may have created that revision.
fn lock_effect(request: &LockRequest, response: &LockResponse) -> Option<Effect> {
    match (request, response) {
        (LockRequest::Lock { .. }, LockResponse::Lock { .. })
        | (LockRequest::Unlock { .. }, LockResponse::Unlock { .. }) => Some(Effect::Saw),
        _ => None,
    }
}

fn wrote(txn: &TxnResponse) -> bool {
    responses(txn).any(|response| match response {
        ResponseOp::Put(_) => true,
        ResponseOp::DeleteRange(delete) => delete.deleted > 0,
        ResponseOp::Range(_) | ResponseOp::Txn(_) => false,
    })
}

/// etcd executes a transaction locally if both branches contain only serializable reads.
pub(super) fn is_local(txn: &TxnRequest) -> bool {
    txn.branches().all(|op| matches!(op, RequestOp::Range(range) if range.serializable))
}

/// Whether the request can modify keys. Lease revocations do not count.
pub(super) fn may_write(request: &Request) -> bool {
    let writes =
        |operation: &RequestOp| matches!(operation, RequestOp::Put(_) | RequestOp::DeleteRange(_));
    match request {
        Request::Put(_) | Request::DeleteRange(_) => validate(request).is_ok(),
        Request::Txn(txn) => operations(txn).any(writes) && validate(request).is_ok(),
        Request::Lock(_) => true,
        // A lease revocation may delete keys too. It is left out, because the checker models both revocation and expiry
        // as the end of a lease, not as a client's write.
        Request::Range(_) | Request::Compact(_) | Request::Lease(_) => false,
    }
}

/// All puts in a request, including both branches of its transactions.
pub(in crate::checker) fn puts(request: &Request) -> Vec<&PutRequest> {
    fn put(operation: &RequestOp) -> Option<&PutRequest> {
        match operation {
            RequestOp::Put(put) => Some(put),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) | RequestOp::Txn(_) => None,
        }
    }
    match request {
        Request::Put(put) => vec![put],
        Request::Txn(txn) => operations(txn).filter_map(put).collect(),
        Request::Range(_)
        | Request::DeleteRange(_)
        | Request::Compact(_)
        | Request::Lease(_)
        | Request::Lock(_) => Vec::new(),
    }
}

/// Whether a transaction contains a deletion of the key in any branch.
pub(in crate::checker) fn may_delete(request: &Request, key: &[u8]) -> bool {
    let deletes = |operation: &RequestOp| match operation {
        RequestOp::DeleteRange(delete) => Span::new(&delete.key, &delete.range_end).contains(key),
        RequestOp::Put(_) | RequestOp::Range(_) | RequestOp::Txn(_) => false,
    };
    matches!(request, Request::Txn(txn) if operations(txn).any(deletes))
}

/// The highest revision that a watch event shows. `None` if the event shows no revision.
pub(super) fn watched(event: &Event) -> Option<Step<Proof>> {
    let Event::Watch(line) = event else { return None };
    let value = match &line.record {
        WatchRecord::Created { revision, .. }
        | WatchRecord::Resumed { revision, .. }
        | WatchRecord::Progress { revision } => *revision,
        WatchRecord::Events { revision, events, .. } => {
            events.iter().map(|event| event.kv.mod_revision).fold(*revision, i64::max)
        }
        WatchRecord::Canceled { .. } | WatchRecord::Broken { .. } => return None,
    };
    Some(Step { time: line.time, value, source: Proof::Watch(line.watch) })
}
