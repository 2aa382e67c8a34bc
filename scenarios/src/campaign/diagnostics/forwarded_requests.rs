//! Lists the requests around a finding that went through a follower to the leader.
//!
//! Members do not report forwarding, so the list is derived from their roles and from the terms of log entries.

use std::collections::BTreeMap;

use jepsen_like::history::{
    Applied, Event, History, LeaseRequest, MemberId, Micros, OpId, Operation, Outcome, RefusalKind,
    Request, RequestOp,
};
use jepsen_like::observation::{Fact, Role};
use reports::{Section, Table, seconds};

use super::descriptions::clip;

const ROWS_MAX: usize = 20;

/// Lists the evidence and the last other requests until `noticed`. `None` if no request was forwarded.
pub(super) fn of(history: &History, witnesses: &[OpId], noticed: Micros) -> Option<Section> {
    let routes = Routes::of(history);
    let operations = history.operations().list;
    let begun = operations.iter().filter(|it| it.call <= noticed);
    let mut forwarded: Vec<_> = begun.filter_map(|it| Some((it, routes.leader(it)?))).collect();
    let count = forwarded.len();
    forwarded.sort_by_key(|(it, _)| (!witnesses.contains(&it.op), noticed - it.call));
    forwarded.truncate(ROWS_MAX);
    forwarded.sort_by_key(|(it, _)| it.call);
    let rows = forwarded.iter().map(|(it, leader)| routes.row(it, *leader)).collect();
    let columns = ["s", "operation", "member -> leader", "log entry", "outcome", "request"];
    (count > 0).then(|| Section {
        title: "Forwarded requests".to_owned(),
        note: format!(
            "{} of {count} until the finding. A read asks the leader only for a read index. \
             Without a log entry, the route follows from the member's role, and the request may not have arrived.",
            forwarded.len()
        ),
        table: Table { columns: columns.map(str::to_owned).into(), rows },
    })
}

#[derive(Default)]
struct Routes<'h> {
    /// The leader of each term.
    leaders: BTreeMap<u64, MemberId>,
    entries: BTreeMap<OpId, &'h Applied>,
    /// For each operation that was sent to a follower, the follower's term at that time.
    terms: BTreeMap<OpId, u64>,
}

impl<'h> Routes<'h> {
    fn of(history: &'h History) -> Self {
        let mut routes = Self::default();
        let mut followers: BTreeMap<MemberId, u64> = BTreeMap::new();
        for event in &history.events {
            match event {
                Event::Observed(seen) => match seen.fact {
                    Fact::Role { role: Role::Follower, term } => {
                        followers.insert(seen.member, term);
                    }
                    Fact::Role { role: Role::Leader, term } => {
                        followers.remove(&seen.member);
                        routes.leaders.insert(term, seen.member);
                    }
                    Fact::Role { .. } | Fact::Stopped => {
                        followers.remove(&seen.member);
                    }
                    _ => {}
                },
                Event::Applied(entry) => routes.entries.extend(entry.op.map(|op| (op, entry))),
                Event::Invoke { op, member, .. } => {
                    routes.terms.extend(followers.get(member).map(|term| (*op, *term)));
                }
                _ => {}
            }
        }
        routes
    }

    /// The leader to which the operation was forwarded.
    fn leader(&self, operation: &Operation<'_>) -> Option<MemberId> {
        let term = match self.entries.get(&operation.op) {
            Some(entry) => entry.term,
            None if needs_leader(operation) => *self.terms.get(&operation.op)?,
            None => return None,
        };
        self.leaders.get(&term).copied().filter(|leader| *leader != operation.member)
    }

    fn row(&self, operation: &Operation<'_>, leader: MemberId) -> Vec<String> {
        let entry = self.entries.get(&operation.op);
        let outcome = match operation.outcome {
            Outcome::Ok(response) => format!("revision {}", response.header().revision),
            Outcome::Fail(refusal) => format!("refused: {:?}", refusal.kind),
            Outcome::Info(_) => "unknown".to_owned(),
        };
        vec![
            seconds(operation.call),
            operation.op.to_string(),
            format!("{} -> {leader}", operation.member),
            entry.map(|it| format!("{} of term {}", it.index, it.term)).unwrap_or_default(),
            outcome,
            clip(&operation.request.to_string()),
        ]
    }
}

/// Whether an operation without a known log entry needs the leader.
fn needs_leader(operation: &Operation<'_>) -> bool {
    if matches!(operation.outcome, Outcome::Fail(refusal) if refusal.kind == RefusalKind::NotServed)
    {
        return false;
    }
    match operation.request {
        Request::Range(range) => !range.serializable,
        Request::Txn(txn) => {
            let is_local =
                |op: &RequestOp| matches!(op, RequestOp::Range(range) if range.serializable);
            !txn.success.iter().chain(&txn.failure).all(is_local)
        }
        Request::Lease(LeaseRequest::List) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use jepsen_like::history::{PutRequest, RangeRequest};
    use jepsen_like::observation::Observation;

    use super::*;

    #[test]
    fn only_requests_that_need_another_member_are_listed() {
        let role = |member, role, term| {
            Event::Observed(Observation { time: 1, member, fact: Fact::Role { role, term } })
        };
        let call = |op, member, request| Event::Invoke { time: 1, op, client: 1, member, request };
        let put = || Request::Put(PutRequest::default());
        let get =
            |serializable| Request::Range(RangeRequest { serializable, ..Default::default() });
        let entry =
            Applied { time: 2, member: 3, index: 9, term: 2, revision: 2, digest: 0, op: Some(4) };
        let history = History::from(vec![
            role(1, Role::Leader, 1),
            role(2, Role::Follower, 1),
            call(1, 1, put()),
            call(2, 2, get(true)),
            call(3, 2, get(false)),
            call(4, 2, put()),
            role(3, Role::Leader, 2),
            Event::Applied(entry),
        ]);
        let rows = of(&history, &[], 5).unwrap().table.rows;
        let routes: Vec<String> = rows.iter().map(|row| row[1..4].join("|")).collect();
        assert_eq!(routes, ["3|2 -> 1|", "4|2 -> 3|9 of term 2"]);
        assert_eq!(of(&history, &[], 0), None);
    }
}
