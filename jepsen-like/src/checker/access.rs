//! Access control: a request is admitted only if its permission existed at some moment between call and response, and
//! denied only if the permission was missing at some moment (etcd's role-based access control).
//!
//! Permission changes have no revision that orders them among the operations, so the checker uses real time. An
//! acknowledged change takes effect at one moment between its call and its response. A change without a response takes
//! effect at any moment after its call, or never. If several orders are possible, one that explains the operation is
//! enough.

use std::collections::BTreeMap;

use detcd_api::Error;

use super::{Findings, Verdict, Violation};
use crate::history::{
    AccessRecord, ChangeId, Event, History, Micros, Operation, Operations, Outcome, RefusalKind,
    Request, Seconds, UserId,
};

const CHECKER: &str = "access";
/// A run with at least this many user operations must contain both admitted and denied ones. If all were admitted, or
/// all denied, the run did not test access control and is inconclusive.
const OPERATIONS_TELLING: usize = 60;
/// A run must have this many acknowledged permission changes before the checker expects both admitted and denied
/// operations. Users start without a permission, so at first every request is denied.
const CHANGES_TELLING: usize = 6;

#[derive(Debug, Clone, Copy)]
struct Change {
    call: Micros,
    /// When the change was acknowledged. `None` if the outcome is unknown, so the change may still
    /// take effect.
    end: Option<Micros>,
    permits: bool,
}

/// The changes of one user's permission. At the start, the user has no permission.
type Changes = Vec<Change>;

pub fn check(history: &History, operations: &Operations<'_>) -> Verdict {
    let users = history.users();
    let changes = changes(history);
    let mut findings = Findings::default();
    let (mut admitted, mut denied) = (0, 0);
    for operation in &operations.list {
        let Some((end, is_admitted)) = decided(operation) else { continue };
        let Some(user) = users.get(&operation.op) else {
            if !is_admitted {
                let text = format!(
                    "operation {} was denied, although it had no restricted user",
                    operation.op
                );
                findings.add(
                    Violation::new(CHECKER, "NOT_DENIED_PERMITTED", text).at(operation.op, end),
                );
            }
            continue;
        };
        if is_admitted {
            admitted += 1
        } else {
            denied += 1
        }
        let of_user = changes.get(user).map_or(&[][..], Vec::as_slice);
        if !is_possible(of_user, is_admitted, operation.call, end) {
            let (guarantee, what) = match is_admitted {
                true => ("NOT_ADMITTED_UNPERMITTED", "admitted, although it was denied"),
                false => ("NOT_DENIED_PERMITTED", "denied, although it was permitted"),
            };
            let text = format!(
                "operation {} of user {user} was {what} at every moment from {} to {end}",
                operation.op,
                Seconds(operation.call),
                end = Seconds(end)
            );
            findings.add(Violation::new(CHECKER, guarantee, text).at(operation.op, end));
        }
    }
    let done = changes.values().flatten().filter(|change| change.end.is_some()).count();
    let is_telling = admitted + denied >= OPERATIONS_TELLING && done >= CHANGES_TELLING;
    if findings.is_empty() && is_telling && admitted * denied == 0 {
        let reason = format!("{admitted} operations of users were admitted and {denied} denied");
        return Verdict::inconclusive(reason);
    }
    findings.verdict()
}

fn changes(history: &History) -> BTreeMap<UserId, Changes> {
    let mut open: BTreeMap<ChangeId, (UserId, Change)> = BTreeMap::new();
    let mut changes: BTreeMap<UserId, Changes> = BTreeMap::new();
    for event in &history.events {
        let Event::Access(line) = event else { continue };
        match line.record {
            AccessRecord::As { .. } => {}
            AccessRecord::Change { change, user, permits } => {
                open.insert(change, (user, Change { call: line.time, end: None, permits }));
            }
            AccessRecord::Done { change } => {
                if let Some((user, change)) = open.remove(&change) {
                    let done = Change { end: Some(line.time), ..change };
                    changes.entry(user).or_default().push(done);
                }
            }
            AccessRecord::Refused { change } => {
                open.remove(&change);
            }
        }
    }
    for (user, change) in open.into_values() {
        changes.entry(user).or_default().push(change);
    }
    changes
}

/// Returns the response time and whether the operation was admitted. Returns `None` for an operation that proves
/// nothing about the permission: a serializable read (which may be stale), an unknown outcome, or any error other than
/// "permission denied".
fn decided(operation: &Operation<'_>) -> Option<(Micros, bool)> {
    if matches!(operation.request, Request::Range(range) if range.serializable) {
        return None;
    }
    let end = operation.end?;
    match operation.outcome {
        Outcome::Ok(_) => Some((end, true)),
        Outcome::Fail(refusal) => {
            let is_denied = refusal.kind == RefusalKind::NotServed
                && refusal.text == Error::PermissionDenied.message();
            is_denied.then_some((end, false))
        }
        Outcome::Info(_) => None,
    }
}

/// Whether the user's permission could have been `permits` at some time between `call` and `end`.
fn is_possible(changes: &[Change], permits: bool, call: Micros, end: Micros) -> bool {
    let first = Change { call: 0, end: Some(0), permits: false };
    let over = |change: &Change| {
        let Some(ended) = change.end else { return false };
        changes.iter().any(|other| other.call > ended && other.end.is_some_and(|end| end < call))
    };
    let mut all = std::iter::once(&first).chain(changes);
    all.any(|change| change.permits == permits && change.call <= end && !over(change))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{AccessLine, Header, OpId, PutRequest, PutResponse, Refusal, Response};

    const DENIED: &str = "etcdserver: permission denied";

    #[derive(Default)]
    struct HistoryBuilder(History);

    impl HistoryBuilder {
        fn access(&mut self, time: Micros, record: AccessRecord) {
            self.0.push(Event::Access(AccessLine { time, record }));
        }

        fn change(&mut self, change: ChangeId, permits: bool, call: Micros, end: Option<Micros>) {
            self.access(call, AccessRecord::Change { change, user: 1, permits });
            if let Some(end) = end {
                self.access(end, AccessRecord::Done { change });
            }
        }

        fn put(&mut self, op: OpId, call: Micros, end: Micros, is_admitted: bool) {
            self.access(call, AccessRecord::As { op, user: 1 });
            let request = Request::Put(PutRequest::default());
            self.0.push(Event::Invoke { time: call, op, client: op, member: 1, request });
            self.0.push(match is_admitted {
                true => {
                    let header = Header { revision: 2, ..Header::default() };
                    let response = Response::Put(PutResponse { header, prev_kv: None });
                    Event::Ok { time: end, op, response }
                }
                false => {
                    let kind = RefusalKind::NotServed;
                    let error = Refusal { kind, text: DENIED.to_owned() };
                    Event::Fail { time: end, op, error }
                }
            });
        }

        fn guarantee(&self) -> Option<&'static str> {
            let verdict = check(&self.0, &self.0.operations());
            verdict.violation().map(|violation| violation.guarantee)
        }
    }

    #[test]
    fn a_permission_holds_from_its_acknowledged_grant_until_its_revocation_is_called() {
        for (call, end, is_admitted, guarantee) in [
            (1, 5, true, Some("NOT_ADMITTED_UNPERMITTED")),
            (1, 5, false, None),
            (5, 15, true, None),
            (15, 16, true, None),
            (15, 16, false, None),
            (21, 25, true, None),
            (21, 25, false, Some("NOT_DENIED_PERMITTED")),
            (25, 35, false, None),
            (41, 45, true, Some("NOT_ADMITTED_UNPERMITTED")),
            (41, 45, false, None),
        ] {
            let mut example = HistoryBuilder::default();
            example.change(1, true, 10, Some(20));
            example.change(2, false, 30, Some(40));
            example.put(1, call, end, is_admitted);
            assert_eq!(example.guarantee(), guarantee, "{call}..{end} {is_admitted}");
        }
    }

    #[test]
    fn a_change_without_an_answer_may_take_effect_at_any_time() {
        let mut example = HistoryBuilder::default();
        example.change(1, true, 10, None);
        example.change(2, false, 30, Some(40));
        example.put(1, 100, 110, true);
        assert_eq!(example.guarantee(), None);
        example.put(2, 1, 2, true);
        assert_eq!(example.guarantee(), Some("NOT_ADMITTED_UNPERMITTED"));
    }

    #[test]
    fn concurrent_grant_and_revocation_allow_both_outcomes() {
        let mut example = HistoryBuilder::default();
        example.change(1, true, 10, Some(30));
        example.change(2, false, 20, Some(40));
        example.put(1, 100, 110, true);
        example.put(2, 100, 110, false);
        assert_eq!(example.guarantee(), None);
    }

    #[test]
    fn only_denials_are_inconclusive_after_enough_permission_changes() {
        // Without an acknowledged permission change, it is normal that every request is denied.
        let mut example = HistoryBuilder::default();
        for op in 0..OPERATIONS_TELLING as u64 {
            example.put(op, op, op, false);
        }
        let verdict = |example: &HistoryBuilder| check(&example.0, &example.0.operations());
        assert_eq!(verdict(&example), Verdict::Pass);
        for change in 0..CHANGES_TELLING as u64 {
            example.change(change, false, 1_000 + change, Some(1_000 + change));
        }
        assert!(matches!(verdict(&example), Verdict::Inconclusive { .. }));
    }
}
