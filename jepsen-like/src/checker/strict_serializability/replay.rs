//! Replays the revisions on the model. Every response must equal the model's in all fields, and every revision must be
//! the effect of an operation or of the end of a lease.
//!
//! Strict serializability needs an order that explains all responses and agrees with real time (Papadimitriou 1979).
//! This module checks the responses, like the `model` package of etcd's robustness tests.

use super::anchor::Anchors;
use super::committed::Owner;
use super::evidence::Evidence;
use super::search::Search;
use super::{Findings, Statistics, Violation, violation};
use crate::history::{LeaseId, LockRequest, Operation, Outcome, Request, Response, Seconds};
use crate::model::{State, Unanswerable, difference};

pub(super) enum Ending {
    /// The replay reached the last revision. Revisions without a cause were reported as violations.
    Explained {
        state: State,
        /// The operation or lease that created each revision, in revision order.
        owners: Vec<Owner>,
    },
    /// The search reached its step limit at this revision.
    OutOfSteps { revision: i64 },
}

/// A contradiction between the history and the writers that the search has assigned to revisions so
/// far.
#[derive(Debug, Clone)]
pub(super) struct Conflict<'h> {
    pub(super) violation: Violation,
    /// The request whose response disagrees with the model. `None` if the conflict is a revision that no request
    /// explains.
    pub(super) request: Option<&'h Request>,
}

#[derive(Debug, Clone)]
pub(super) struct Progress {
    pub(super) state: State,
    pub(super) owners: Vec<Owner>,
    pub(super) next_reader: usize,
}

impl Progress {
    fn new(first: i64) -> Self {
        Self { state: State::empty_at(first), owners: Vec::new(), next_reader: 0 }
    }
}

pub(super) struct Replay<'a, 'h> {
    anchors: &'a Anchors<'h>,
    evidence: &'a Evidence<'h>,
    search: Search<'a, 'h>,
    progress: Progress,
}

impl<'a, 'h> Replay<'a, 'h> {
    pub(super) fn new(
        anchors: &'a Anchors<'h>,
        evidence: &'a Evidence<'h>,
        steps_max: usize,
    ) -> Self {
        let search = Search::new(anchors, evidence, steps_max);
        Self { anchors, evidence, search, progress: Progress::new(anchors.first) }
    }

    pub(super) fn run(mut self, findings: &mut Findings, statistics: &mut Statistics) -> Ending {
        let highest = self.anchors.highest();
        let (mut revision, mut placed) = (self.anchors.first, true);
        while revision <= highest {
            let mut conflicts = Vec::new();
            if !placed {
                self.place(revision, &mut conflicts);
            }
            self.check_readers(revision, &mut conflicts);
            if self.search.is_out_of_steps() {
                return Ending::OutOfSteps { revision };
            }
            (revision, placed) = match conflicts.first() {
                None => (revision + 1, false),
                Some(_) if self.search.is_settled() => {
                    conflicts.into_iter().for_each(|conflict| findings.add(conflict.violation));
                    (revision + 1, false)
                }
                Some(conflict) => match self.search.retry(&mut self.progress, conflict) {
                    Some(earlier) => (earlier, true),
                    None if self.search.is_out_of_steps() => {
                        return Ending::OutOfSteps { revision };
                    }
                    None => self.start_again(),
                },
            };
        }
        statistics.filled_by_search = self.search.chosen();
        let Progress { state, owners, .. } = self.progress;
        Ending::Explained { state, owners }
    }

    /// Restarts the replay after the search has found no valid assignment of writes to revisions. The second replay
    /// uses the first assignment that the search tried, and reports its conflicts as violations.
    fn start_again(&mut self) -> (i64, bool) {
        self.search.settle();
        self.progress = Progress::new(self.anchors.first);
        (self.anchors.first, true)
    }

    fn place(&mut self, revision: i64, conflicts: &mut Vec<Conflict<'h>>) {
        let owner = self.anchors.owner(revision).or_else(|| self.evidence.writer(revision));
        if let Some(operation) = owner.and_then(|index| self.anchors.operations.get(index)) {
            conflicts.extend(self.execute(revision, operation));
            self.progress.owners.push(owner.map_or(Owner::Nobody, Owner::Operation));
        } else if let Some(lease) = self.evidence.ended_lease(revision) {
            conflicts.extend(self.expire(revision, lease));
            self.progress.owners.push(Owner::Lease(lease));
        } else if !self.search.choose(&mut self.progress, revision)
            && !self.search.is_out_of_steps()
        {
            let text = format!(
                "revision {revision} was seen, but no operation explains it: \
                 none was acknowledged with it, and no write without a known outcome fits"
            );
            conflicts.push(Conflict { violation: violation("PHANTOM", text), request: None });
            self.progress.owners.push(Owner::Nobody);
        }
        self.progress.state.skip_to(revision);
    }

    /// Expires `lease` in the model, and checks that this creates `revision` with the observed changes.
    fn expire(&mut self, revision: i64, lease: LeaseId) -> Option<Conflict<'h>> {
        let state = &mut self.progress.state;
        let length = state.changes().len();
        let problem = if state.expire(lease) && state.revision() == revision {
            let changes = state.changes().get(length..).unwrap_or(&[]);
            self.evidence.contradiction(revision, changes)
        } else {
            Some("but no key was attached to it".to_owned())
        };
        problem.map(|problem| {
            let text = format!("the end of lease {lease} made revision {revision}: {problem}");
            Conflict { violation: violation("LEASE_KEYS", text), request: None }
        })
    }

    /// Executes the known writer of a revision, and compares its response with the model's.
    fn execute(&mut self, revision: i64, operation: &Operation<'h>) -> Option<Conflict<'h>> {
        let state = &mut self.progress.state;
        let length = state.changes().len();
        let given = match operation.outcome {
            Outcome::Ok(_) if matches!(operation.request, Request::Lock(_)) => None,
            Outcome::Ok(response) => Some(response),
            Outcome::Fail(_) | Outcome::Info(_) => None,
        };
        let problem = match state.step(operation.request) {
            Err(kind) => Some(format!("it must be refused ({kind:?})")),
            Ok(_) if state.revision() != revision => Some("it must change nothing".to_owned()),
            Ok(right) => given.and_then(|given| difference(&right, given)).or_else(|| {
                let changes = state.changes().get(length..).unwrap_or(&[]);
                self.evidence.contradiction(revision, changes)
            }),
        };
        problem.map(|problem| conflict(operation, revision, given, &problem))
    }

    fn check_readers(&mut self, revision: i64, conflicts: &mut Vec<Conflict<'h>>) {
        while let Some(&(at, index)) = self.anchors.readers.get(self.progress.next_reader) {
            if at > revision {
                return;
            }
            self.progress.next_reader += 1;
            let Some(operation) = self.anchors.operations.get(index) else { continue };
            let Outcome::Ok(given) = operation.outcome else { continue };
            let problem = match self.progress.state.answer_at(operation.request, at) {
                Ok(right) => difference(&right, given),
                Err(Unanswerable::Refused(kind)) => Some(format!("it must be refused ({kind:?})")),
                Err(Unanswerable::Changes) => Some("it must change something".to_owned()),
                Err(Unanswerable::NotOwner) => Some(not_owner(operation.request)),
            };
            if let Some(problem) = problem {
                conflicts.push(conflict(operation, at, Some(given), &problem));
            }
        }
    }
}

fn not_owner(request: &Request) -> String {
    match request {
        Request::Lock(LockRequest::Unlock { .. }) => "its key is still there".to_owned(),
        _ => "its key is not the first of the lock".to_owned(),
    }
}

fn conflict<'h>(
    operation: &Operation<'h>,
    revision: i64,
    given: Option<&Response>,
    problem: &str,
) -> Conflict<'h> {
    let Operation { op, client, member, request, call, end, .. } = operation;
    let time = end.unwrap_or(*call);
    let (guarantee, ended) = match given {
        Some(_) => ("ANSWER", format!("answered at {time} with", time = Seconds(time))),
        None => ("PHANTOM", "never answered but found at".to_owned()),
    };
    let text = format!(
        "{request} by client {client} at member {member}, {ended} revision {revision}: {problem}"
    );
    Conflict { violation: violation(guarantee, text).at(*op, time), request: Some(request) }
}
