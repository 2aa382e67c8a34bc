//! A backtracking search that assigns writes with unknown outcomes to the revisions whose writer is
//! unknown.
//!
//! A write is a candidate for a revision if it was called before a member or a client saw the revision, changes a key,
//! and contradicts nothing that clients saw. The latest call is tried first, because most writes take effect soon after
//! their call. If a later response contradicts the model, the search returns to the last choice that affects the keys
//! involved. A step limit bounds the running time.

use std::collections::BTreeSet;

use super::super::txn::operations;
use super::anchor::Anchors;
use super::committed::Owner;
use super::evidence::Evidence;
use super::replay::{Conflict, Progress};
use super::unchanged_keys::UnchangedKeys;
use crate::history::{KvEventKind, LockRequest, Micros, Outcome, Request, RequestOp, TxnRequest};
use crate::model::{Savepoint, Span};

/// A possible cause of a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// A write with an unknown outcome: the time of its call, and its index.
    Operation(Micros, usize),
    /// The end of the lease with this id.
    Lease(i64),
}

/// Whether a write must change its keys in a particular order to be accepted as the cause of a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// The write must change its keys in the order in which watches received the events.
    Seen,
    Any,
}

/// The chosen cause of a revision, and what is needed to undo the choice.
#[derive(Debug)]
struct Decision<'h> {
    revision: i64,
    choice: Choice,
    mark: Savepoint,
    next_reader: usize,
    /// The keys involved in the conflicts that ruled out other candidates for this revision. If no
    /// candidate is left, the search backtracks to an earlier decision that affects one of these
    /// keys.
    blame: Vec<Span<'h>>,
}

pub(super) struct Search<'a, 'h> {
    anchors: &'a Anchors<'h>,
    evidence: &'a Evidence<'h>,
    quiet: UnchangedKeys<'h>,
    /// The writes that are not assigned to a revision yet, as `(call time, operation index)`.
    pool: BTreeSet<(Micros, usize)>,
    decisions: Vec<Decision<'h>>,
    /// The first assignment of causes to revisions that led to a conflict. If the search finds no valid assignment,
    /// violations are reported for this first one.
    first: Option<Vec<Owner>>,
    settled: bool,
    steps_left: usize,
}

impl<'a, 'h> Search<'a, 'h> {
    pub(super) fn new(
        anchors: &'a Anchors<'h>,
        evidence: &'a Evidence<'h>,
        steps_max: usize,
    ) -> Self {
        let explained = anchors.writes.len() + evidence.writers().count() + evidence.ended_leases();
        let needed = anchors.revisions() > explained;
        let call = |index: usize| anchors.operations.get(index).map(|operation| operation.call);
        let mut pool: BTreeSet<(Micros, usize)> =
            anchors.unknown.iter().filter_map(|&index| Some((call(index)?, index))).collect();
        for (_, index) in evidence.writers() {
            pool.remove(&(call(index).unwrap_or_default(), index));
        }
        let quiet = if needed { UnchangedKeys::new(anchors) } else { UnchangedKeys::default() };
        Self {
            anchors,
            evidence,
            quiet,
            pool,
            decisions: Vec::new(),
            first: None,
            settled: false,
            steps_left: steps_max,
        }
    }

    /// Whether the search can no longer backtrack.
    pub(super) fn is_settled(&self) -> bool {
        self.settled || self.decisions.is_empty()
    }

    pub(super) fn is_out_of_steps(&self) -> bool {
        self.steps_left == 0
    }

    pub(super) fn chosen(&self) -> usize {
        self.decisions.len()
    }

    /// Gives up the search. From now on, `choose` repeats the first assignment that was tried, so that the replay can
    /// report its conflicts.
    pub(super) fn settle(&mut self) {
        self.settled = true;
        self.undo_all();
    }

    fn undo_all(&mut self) {
        for decision in std::mem::take(&mut self.decisions) {
            self.release(decision.choice);
        }
    }

    fn release(&mut self, choice: Choice) {
        if let Choice::Operation(call, index) = choice {
            self.pool.insert((call, index));
        }
    }

    /// Picks a write or the end of a lease as the cause of `revision`, and applies it to the model. Returns false if no
    /// candidate fits, or if the step limit is reached.
    pub(super) fn choose(&mut self, progress: &mut Progress, revision: i64) -> bool {
        let known = self.first.as_ref().filter(|_| self.settled);
        let known = known.and_then(|first| first.get(self.anchors.place(revision)?));
        let choice = match known {
            Some(Owner::Operation(index)) => {
                let call = self.anchors.operations.get(*index).map(|operation| operation.call);
                Some(Choice::Operation(call.unwrap_or_default(), *index))
            }
            Some(Owner::Lease(lease)) => Some(Choice::Lease(*lease)),
            Some(Owner::Nobody) | None => None,
        };
        if let Some(choice) = choice
            && self.try_choice(progress, revision, choice, Order::Any)
        {
            return true;
        }
        self.choose_after(progress, revision, None)
    }

    /// Chooses the next candidate for `revision` after `tried`. Prefers candidates that change keys in the order in
    /// which watches delivered the events. Falls back to any order, because a faulty store may have reordered the
    /// events.
    fn choose_after(
        &mut self,
        progress: &mut Progress,
        revision: i64,
        tried: Option<Choice>,
    ) -> bool {
        self.choose_in(Order::Seen, progress, revision, tried)
            || (tried.is_none() && self.choose_in(Order::Any, progress, revision, None))
    }

    fn choose_in(
        &mut self,
        order: Order,
        progress: &mut Progress,
        revision: i64,
        mut tried: Option<Choice>,
    ) -> bool {
        while let Some(choice) = self.next_candidate(progress, revision, tried) {
            if self.steps_left == 0 {
                return false;
            }
            self.steps_left -= 1;
            if self.try_choice(progress, revision, choice, order) {
                return true;
            }
            tried = Some(choice);
        }
        false
    }

    fn next_candidate(
        &self,
        progress: &Progress,
        revision: i64,
        tried: Option<Choice>,
    ) -> Option<Choice> {
        let seen = self.anchors.sightings.reaching(revision).map_or(Micros::MAX, |step| step.time);
        let seen = seen.min(self.evidence.applied_at(revision));
        let operation = match tried {
            None => self.pool.range(..=(seen, usize::MAX)).next_back(),
            Some(Choice::Operation(call, index)) => self.pool.range(..(call, index)).next_back(),
            Some(Choice::Lease(_)) => None,
        };
        if let Some(&(call, index)) = operation {
            return Some(Choice::Operation(call, index));
        }
        if self.anchors.leased_puts == 0 || self.evidence.saw_a_put(revision) {
            return None;
        }
        let after = match tried {
            Some(Choice::Lease(lease)) => lease,
            Some(Choice::Operation(..)) | None => 0,
        };
        let whole = Span::everything();
        let leases = progress.state.span_at(&whole, i64::MAX).map(|kv| kv.lease);
        leases.filter(|lease| *lease > after).min().map(Choice::Lease)
    }

    /// Applies a candidate to the model. If it does not create `revision` with the changes that clients saw, undoes it
    /// and returns false.
    fn try_choice(
        &mut self,
        progress: &mut Progress,
        revision: i64,
        choice: Choice,
        order: Order,
    ) -> bool {
        let mark = progress.state.mark();
        let length = progress.state.changes().len();
        let owner = match choice {
            Choice::Operation(_, index) => {
                if let Some(operation) = self.anchors.operations.get(index) {
                    // Ignore the error: a refused request creates no revision, so `fits` below is false.
                    progress.state.step(operation.request).ok();
                }
                Owner::Operation(index)
            }
            Choice::Lease(lease) => {
                progress.state.expire(lease);
                Owner::Lease(lease)
            }
        };
        let changes = progress.state.changes().get(length..).unwrap_or(&[]);
        let fits = progress.state.revision() == revision
            && self.evidence.contradiction(revision, changes).is_none()
            && (order == Order::Any || self.evidence.has_order(revision, changes))
            && !self.quiet.refutes(changes);
        if !fits {
            progress.state.undo_to(mark);
            return false;
        }
        let waits = matches!(changes, [change] if change.kind == KvEventKind::Put);
        if let Choice::Operation(call, index) = choice
            && !(waits && self.may_stop_waiting(index))
        {
            self.pool.remove(&(call, index));
        }
        progress.owners.push(owner);
        let next_reader = progress.next_reader;
        self.decisions.push(Decision { revision, choice, mark, next_reader, blame: Vec::new() });
        true
    }

    /// Whether the operation is a lock request with an unknown outcome. Such a request may create two revisions: the
    /// lock service puts the client's key, and deletes the key when the client stops waiting.
    fn may_stop_waiting(&self, index: usize) -> bool {
        let operation = self.anchors.operations.get(index);
        operation.is_some_and(|operation| {
            matches!(operation.request, Request::Lock(LockRequest::Lock { .. }))
                && matches!(operation.outcome, Outcome::Info(_))
        })
    }

    /// Backtracks to the latest decision that may have caused the conflict, and chooses another
    /// candidate for its revision. Returns this revision; `None` if no candidate or no step is
    /// left.
    pub(super) fn retry(
        &mut self,
        progress: &mut Progress,
        conflict: &Conflict<'h>,
    ) -> Option<i64> {
        if self.first.is_none() {
            self.first = Some(progress.owners.clone());
        }
        let mut seen = self.involved(conflict);
        while let Some(decision) = self.decisions.pop() {
            if self.steps_left == 0 {
                return None;
            }
            self.steps_left -= 1;
            let relevant = self.matters(&decision, progress, &seen);
            progress.state.undo_to(decision.mark);
            progress.owners.truncate(self.anchors.place(decision.revision).unwrap_or(0));
            progress.next_reader = decision.next_reader;
            self.release(decision.choice);
            if !relevant {
                continue;
            }
            add(&mut seen, decision.blame);
            if self.choose_after(progress, decision.revision, Some(decision.choice)) {
                if let Some(next) = self.decisions.last_mut() {
                    next.blame = seen;
                }
                return Some(decision.revision);
            }
        }
        None
    }

    /// The key ranges that a conflict may depend on. Starts with the keys of the conflicting request. If the conflict
    /// has no request, starts with the keys of all unassigned writes. A write's effect on one key may depend on another
    /// key, so the keys of overlapping writes with unknown outcomes are then added transitively.
    fn involved(&self, conflict: &Conflict<'h>) -> Vec<Span<'h>> {
        let mut others: Vec<Vec<Span<'h>>> = self
            .anchors
            .unknown
            .iter()
            .filter_map(|&index| Some(spans(self.anchors.operations.get(index)?.request)))
            .collect();
        let mut involved = match conflict.request {
            Some(request) => spans(request),
            None => {
                let candidates = self.pool.iter().filter_map(|&(_, index)| {
                    Some(spans(self.anchors.operations.get(index)?.request))
                });
                candidates.flatten().collect()
            }
        };
        // Skip single-key writes: if such a write overlaps `involved`, its only key is already included.
        others.retain(|spans| spans.len() > 1 || spans.iter().any(|span| span.single().is_none()));
        loop {
            let before = others.len();
            let (linked, apart) = others.into_iter().partition(|spans| touch(spans, &involved));
            others = apart;
            involved.extend(linked.into_iter().flatten());
            if others.len() == before {
                return involved;
            }
        }
    }

    /// Whether choosing another cause for the decision's revision could affect `seen`, the keys involved in the
    /// conflict.
    fn matters(&self, decision: &Decision<'_>, progress: &Progress, seen: &[Span<'_>]) -> bool {
        let by_change = progress.state.changes_at(decision.revision).iter();
        let mut chosen = by_change.map(|change| change.kv.key.as_bytes());
        if chosen.any(|key| seen.iter().any(|span| span.contains(key))) {
            return true;
        }
        let Choice::Operation(..) = decision.choice else { return true };
        // Consider all unassigned writes, even those rejected for this revision, because a wrong
        // earlier choice may have caused the rejection.
        self.anchors.leased_puts > 0
            || self.pool.iter().any(|(_, index)| {
                let other = self.anchors.operations.get(*index);
                other.is_some_and(|other| touch(&spans(other.request), seen))
            })
    }
}

/// Adds the ranges that `spans` does not contain yet.
fn add<'h>(spans: &mut Vec<Span<'h>>, more: Vec<Span<'h>>) {
    for span in more {
        if !spans.contains(&span) {
            spans.push(span);
        }
    }
}

fn touch(some: &[Span<'_>], others: &[Span<'_>]) -> bool {
    some.iter().any(|span| others.iter().any(|other| other.overlaps(span)))
}

/// All keys that a request reads, compares or writes.
fn spans(request: &Request) -> Vec<Span<'_>> {
    match request {
        Request::Range(range) => vec![Span::new(&range.key, &range.range_end)],
        Request::Put(put) => vec![Span::of_key(&put.key)],
        Request::DeleteRange(delete) => vec![Span::new(&delete.key, &delete.range_end)],
        Request::Txn(txn) => {
            let mut found = compared(txn);
            found.extend(operations(txn).flat_map(|operation| match operation {
                RequestOp::Range(range) => vec![Span::new(&range.key, &range.range_end)],
                RequestOp::Put(put) => vec![Span::of_key(&put.key)],
                RequestOp::DeleteRange(delete) => vec![Span::new(&delete.key, &delete.range_end)],
                RequestOp::Txn(inner) => compared(inner),
            }));
            found
        }
        Request::Compact(_) | Request::Lease(_) => Vec::new(),
        // A lock request depends on the keys of other waiters, so it counts as touching every key.
        Request::Lock(_) => vec![Span::everything()],
    }
}

fn compared(txn: &TxnRequest) -> Vec<Span<'_>> {
    txn.compare.iter().map(|compare| Span::new(&compare.key, &compare.range_end)).collect()
}
