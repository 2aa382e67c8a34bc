//! Finds the client operation that created each revision.
//!
//! Members report their applied commands, and a command contains the client's request, so most revisions have only one
//! possible operation. Equal commands, such as two deletions of one key, have equal effects. Their responses decide
//! which operation created which revision. The remaining operations are assigned in the order of their calls. This
//! choice is safe: any other assignment that fits the timestamps differs only by swapping equal operations.

use std::collections::{BTreeMap, HashMap};

use jepsen_like::checker::strict_serializability::made_its_revision;
use jepsen_like::history::{
    Event, History, LockRequest, Micros, OpId, Operation, Outcome, Request,
};

use super::member_events::entries;
use crate::workload::{commands, proposed};
use sim::cluster::Record;

/// Operations with equal requests.
#[derive(Debug, Default)]
struct EqualRequests {
    /// Acknowledged operations by the revision that they created.
    answered: BTreeMap<i64, OpId>,
    /// Operations with unknown outcomes, the latest call first.
    unknown: Vec<(Micros, OpId)>,
    /// Refused operations, which must not have had an effect.
    refused: Vec<OpId>,
}

impl EqualRequests {
    fn add(&mut self, operation: &Operation<'_>) {
        match operation.outcome {
            // The response to a lock request does not show which revisions the request created.
            Outcome::Ok(_)
                if matches!(operation.request, Request::Lock(LockRequest::Lock { .. })) =>
            {
                self.unknown.push((operation.call, operation.op));
            }
            Outcome::Ok(response) if matches!(operation.request, Request::Lock(_)) => {
                self.answered.insert(response.header().revision, operation.op);
            }
            Outcome::Ok(response) if made_its_revision(operation.request, response) => {
                self.answered.insert(response.header().revision, operation.op);
            }
            Outcome::Ok(_) => {}
            Outcome::Fail(_) => self.refused.push(operation.op),
            Outcome::Info(_) => self.unknown.push((operation.call, operation.op)),
        }
    }

    /// Returns the operation that created `revision`. `told` is when a member first reported applying it.
    fn take(&mut self, revision: i64, told: Micros) -> Option<OpId> {
        if let Some(op) = self.answered.get(&revision) {
            return Some(*op);
        }
        if self.unknown.last().is_some_and(|(call, _)| *call <= told) {
            return self.unknown.pop().map(|(_, op)| op);
        }
        // Every remaining candidate was refused or acknowledged with another revision. Returning one anyway makes the
        // checker report the contradiction.
        self.refused.first().or_else(|| self.answered.values().next()).copied()
    }
}

/// Sets `op` in each `Applied` event to the client operation that created the entry. `events` must be sorted by time.
pub(crate) fn attribute(records: &[Record], events: &mut Vec<Event>) {
    let history = History::from(std::mem::take(events));
    let ops = ops(records, &history);
    *events = history.events;
    for event in events {
        if let Event::Applied(applied) = event {
            applied.op = ops.get(&applied.index).copied();
        }
    }
}

/// Maps each log index to the client operation that created the entry.
fn ops(records: &[Record], history: &History) -> HashMap<u64, OpId> {
    let mut alike = by_command(history);
    let mut ops = HashMap::new();
    let mut before = 1;
    for (index, entry) in entries(records) {
        let made = entry.revision == before + 1;
        before = entry.revision;
        if !made {
            continue;
        }
        let command = proposed(entry.command).into_iter().find(|it| alike.contains_key(it));
        let asked = command.and_then(|command| alike.get_mut(&command));
        if let Some(op) = asked.and_then(|alike| alike.take(entry.revision, entry.time)) {
            ops.insert(index, op);
        }
    }
    ops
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
    use detcd_api::peer;
    use jepsen_like::history::{
        Blob, Compare, CompareResult, CompareTarget, DeleteRangeRequest, DeleteRangeResponse,
        Header, Info, InfoKind, Request, RequestOp, Response, TxnRequest,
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

    fn answered(op: OpId, time: Micros, revision: i64, deleted: i64) -> Event {
        let header = Header { revision, ..Header::default() };
        let response = DeleteRangeResponse { header, deleted, ..DeleteRangeResponse::default() };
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
    fn an_acknowledged_request_gets_the_revision_in_its_response() {
        let records = [deleted(1, 2), deleted(2, 3)];
        let clients =
            vec![invoke(1, 500), lost(1, 5_000), invoke(2, 600), answered(2, 1_500, 2, 1)];
        assert_eq!(attributed(&records, clients), [Some(2), Some(1)]);
    }

    #[test]
    fn equal_requests_with_unknown_outcomes_are_assigned_in_call_order() {
        let records = [deleted(1, 2), deleted(2, 3)];
        let clients = vec![invoke(1, 500), lost(1, 900), invoke(2, 1_700), lost(2, 5_000)];
        assert_eq!(attributed(&records, clients), [Some(1), Some(2)]);
    }

    #[test]
    fn a_request_that_deleted_nothing_gets_no_revision() {
        let records = [deleted(1, 2)];
        let clients = vec![invoke(1, 500), lost(1, 900), invoke(2, 600), answered(2, 1_500, 2, 0)];
        assert_eq!(attributed(&records, clients), [Some(1)]);
    }

    #[test]
    fn a_request_that_is_applied_twice_gets_both_entries() {
        let records = [deleted(1, 2), deleted(2, 3)];
        let clients = vec![invoke(1, 500), answered(1, 1_500, 2, 1)];
        assert_eq!(attributed(&records, clients), [Some(1), Some(1)]);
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

    #[test]
    fn an_entry_without_a_new_revision_gets_no_operation() {
        let records = [deleted(1, 2), deleted(2, 2)];
        let clients = vec![invoke(1, 500), lost(1, 900), invoke(2, 600), lost(2, 900)];
        assert_eq!(attributed(&records, clients), [Some(1), None]);
    }
}
