//! Finds the client operation that created each revision.
//!
//! Members report their applied commands, and a command contains the client's request, so most revisions have only one
//! possible operation. Equal commands, such as two deletions of one key, have equal effects. Their responses decide
//! which operation created which revision. The remaining operations are assigned in the order of their calls. This
//! choice is safe: any other assignment that fits the timestamps differs only by swapping equal operations.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use detcd_api::peer;
use jepsen_like::checker::strict_serializability::made_its_revision;
use jepsen_like::history::{
    Event, History, LockRequest, Micros, OpId, Operation, Outcome, Request,
};
use prost::Message;

use super::member_events::{Entry, entries};
use crate::run::checks::findings::DETAILS;
use crate::workload::{commands, proposed};
use sim::cluster::Record;

/// Operations with equal requests.
#[derive(Debug, Default)]
struct EqualRequests {
    /// Acknowledged operations by the revision that they created, with the times of their calls.
    answered: BTreeMap<i64, (Micros, OpId)>,
    /// Operations with unknown outcomes, the latest call first.
    unknown: Vec<(Micros, OpId)>,
    /// Refused operations, which must not have had an effect.
    refused: Vec<OpId>,
}

impl EqualRequests {
    fn add(&mut self, operation: &Operation<'_>) {
        let called = (operation.call, operation.op);
        match (operation.outcome, operation.request) {
            // The response to a lock request does not show which revisions the request created.
            (Outcome::Ok(_), Request::Lock(LockRequest::Lock { .. })) | (Outcome::Info(_), _) => {
                self.unknown.push(called);
            }
            // An unlock also succeeds if the key is gone, so a deletion with the same revision takes precedence.
            (Outcome::Ok(response), Request::Lock(_)) => {
                self.answered.entry(response.header().revision).or_insert(called);
            }
            (Outcome::Ok(response), request) if made_its_revision(request, response) => {
                self.answered.insert(response.header().revision, called);
            }
            (Outcome::Ok(_), _) => {}
            (Outcome::Fail(_), _) => self.refused.push(operation.op),
        }
    }

    /// Returns the operation that created `revision`. `told` is when a member first reported applying it.
    fn take(&mut self, revision: i64, told: Micros) -> Option<OpId> {
        let answered = self.answered.get(&revision).copied().filter(|(call, _)| *call <= told);
        answered.or_else(|| self.unknown.pop_if(|(call, _)| *call <= told)).map(|(_, op)| op)
    }

    /// An operation that was refused, or acknowledged with another revision. Assigning it makes the checker report the
    /// contradiction.
    fn contradicted(&self) -> Option<OpId> {
        self.refused.first().or_else(|| self.answered.values().next().map(|(_, op)| op)).copied()
    }
}

#[derive(Default)]
struct Attribution {
    /// The operation that created each log entry, by its index.
    ops: HashMap<u64, OpId>,
    /// The time and the description of the first write without an operation of its own.
    first_unrequested: Option<(Duration, String)>,
}

/// Sets `op` in each `Applied` event to the client operation that created the entry. `events` must be sorted by time.
pub(crate) fn attribute(records: &[Record], events: &mut Vec<Event>) {
    let history = History::from(std::mem::take(events));
    let ops = assign(records, &history).ops;
    *events = history.events;
    for event in events {
        if let Event::Applied(applied) = event {
            applied.op = ops.get(&applied.index).copied();
        }
    }
}

/// The first write that creates a revision, but belongs to no request of its own.
pub(crate) fn first_unrequested(
    records: &[Record],
    history: &History,
) -> Option<(Duration, String)> {
    assign(records, history).first_unrequested
}

fn assign(records: &[Record], history: &History) -> Attribution {
    let (mut alike, mut found, mut before) = (by_command(history), Attribution::default(), 1);
    for (index, Entry { time, revision, command }) in entries(records) {
        let (made, forms) = (revision == before + 1, proposed(command));
        before = revision;
        if !made || forms.is_empty() {
            continue;
        }
        let own = forms.iter().find_map(|form| alike.get_mut(form)?.take(revision, time));
        let requests = forms.iter().find_map(|form| alike.get(form));
        found.ops.extend(own.or_else(|| requests?.contradicted()).map(|op| (index, op)));
        if own.is_none() && found.first_unrequested.is_none() {
            let problem = match requests {
                None => "that no client has requested",
                Some(requests) if requests.refused.is_empty() => "more often than it was requested",
                Some(_) => "that was refused, or more often than it was requested",
            };
            let command = format!("{:?}", peer::Command::decode(&command[..]).unwrap_or_default());
            let details = format!("entry {index} creates revision {revision} with {command:.600}");
            let message = format!("the log has a write {problem}{DETAILS}{details}");
            found.first_unrequested = Some((Duration::from_micros(time), message));
        }
    }
    found
}

fn by_command(history: &History) -> HashMap<Vec<u8>, EqualRequests> {
    let mut by_command: HashMap<Vec<u8>, EqualRequests> = HashMap::new();
    for operation in history.operations().list.iter().rev() {
        for command in commands(operation) {
            by_command.entry(command).or_default().add(operation);
        }
    }
    by_command
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::DeleteRangeRequest as Sent;
    use jepsen_like::history::{
        Blob, Compare, CompareResult, CompareTarget, DeleteRangeRequest, DeleteRangeResponse,
        Header, Info, InfoKind, LockResponse, Request, RequestOp, Response, TxnRequest,
    };
    use jepsen_like::workload::convert;

    use super::*;
    use crate::run::cluster::member_events::merge;
    use crate::run::test_records;

    fn deleted(index: u64, revision: i64) -> Record {
        let request = Sent { key: "k".into(), ..Sent::default() };
        applied(index, revision, peer::command::Command::DeleteRange(request))
    }

    /// An entry that is reported `index` ms and 10 µs after the start.
    fn applied(index: u64, revision: i64, command: peer::command::Command) -> Record {
        test_records::record(1_000 * index + 10, test_records::applied(index, revision, command))
    }

    fn invoke(op: OpId, time: Micros) -> Event {
        let request = DeleteRangeRequest { key: Blob::from("k"), ..DeleteRangeRequest::default() };
        Event::Invoke { time, op, client: op, member: 1, request: Request::DeleteRange(request) }
    }

    fn header(revision: i64) -> Header {
        Header { revision, ..Header::default() }
    }

    fn answered(op: OpId, time: Micros, revision: i64, deleted: i64) -> Event {
        let response = DeleteRangeResponse { header: header(revision), deleted, prev_kvs: vec![] };
        Event::Ok { time, op, response: Response::DeleteRange(response) }
    }

    fn lost(op: OpId, time: Micros) -> Event {
        Event::Info { time, op, error: Info::from(InfoKind::Timeout) }
    }

    /// Returns the operation that `attribute` assigns to each applied entry.
    fn attributed(records: &[Record], clients: Vec<Event>) -> Vec<Option<OpId>> {
        let events = merge(&|_| None, records, &[], clients);
        let op = |event| match event {
            Event::Applied(applied) => Some(applied.op),
            _ => None,
        };
        events.into_iter().filter_map(op).collect()
    }

    #[test]
    fn each_new_revision_gets_one_of_the_equal_requests() {
        let (two, one) = (&[deleted(1, 2), deleted(2, 3)][..], &[deleted(1, 2), deleted(2, 2)][..]);
        let late_unlock = {
            let (request, header) = (LockRequest::Unlock { key: "k".into() }, header(2));
            let (request, response) = (Request::Lock(request), LockResponse::Unlock { header });
            let call = Event::Invoke { time: 1_200, op: 2, client: 2, member: 1, request };
            [call, Event::Ok { time: 1_500, op: 2, response: Response::Lock(response) }]
        };
        for (case, records, second, ops) in [
            ("acknowledged", two, [invoke(2, 600), answered(2, 1_500, 2, 1)], [Some(2), Some(1)]),
            ("in call order", two, [invoke(2, 1_700), lost(2, 5_000)], [Some(1), Some(2)]),
            ("deleted nothing", one, [invoke(2, 600), answered(2, 1_500, 2, 0)], [Some(1), None]),
            ("no new revision", one, [invoke(2, 600), lost(2, 900)], [Some(1), None]),
            ("called after the entry", one, late_unlock, [Some(1), None]),
        ] {
            let clients = [[invoke(1, 500), lost(1, 900)], second].concat();
            assert_eq!(attributed(records, clients), ops, "{case}");
        }
    }

    #[test]
    fn a_request_that_is_applied_twice_gets_both_entries() {
        let records = [deleted(1, 2), deleted(2, 3)];
        let clients = vec![invoke(1, 500), answered(1, 1_500, 2, 1)];
        assert_eq!(attributed(&records, clients), [Some(1), Some(1)]);
    }

    #[test]
    fn each_write_in_the_log_needs_a_request_of_its_own() {
        for (requests, problem) in
            [(0, Some("no client")), (1, Some("more often than it was requested")), (2, None)]
        {
            let history = History::from(Vec::from_iter((0..requests).map(|op| invoke(op, 500))));
            let found = first_unrequested(&[deleted(1, 2), deleted(2, 3)], &history);
            assert_eq!(found.is_some(), problem.is_some(), "{requests}");
            assert!(found.unwrap_or_default().1.contains(problem.unwrap_or_default()));
        }
    }

    #[test]
    fn deletions_that_compare_different_revisions_are_not_equal() {
        let guarded = |revision| {
            let (result, target) = (CompareResult::Equal, CompareTarget::Create(revision));
            let compare = Compare { key: "k".into(), range_end: Blob::default(), result, target };
            let delete = DeleteRangeRequest { key: "k".into(), ..DeleteRangeRequest::default() };
            let success = vec![RequestOp::DeleteRange(delete)];
            TxnRequest { compare: vec![compare], success, failure: Vec::new() }
        };
        let call = |op, revision| {
            let request = Request::Txn(guarded(revision));
            Event::Invoke { time: op, op, client: op, member: 1, request }
        };
        let record = applied(1, 2, peer::command::Command::Txn(convert::txn(&guarded(9))));
        assert_eq!(attributed(&[record], vec![call(1, 5), call(2, 9)]), [Some(2)]);
    }
}
