//! Finds the changes to the leases that are involved in a violation, and the leader that proposed each change.
//!
//! A change may have been proposed long before the violation, for example if followers have slow disks.

use std::collections::{BTreeMap, BTreeSet};

use jepsen_like::history::{
    Event, History, LeaseChange, LeaseId, LeaseLine, LeaseRequest, LeaseResponse, LockRequest,
    MemberId, Micros, Operation, Outcome, Request, Response,
};
use jepsen_like::observation::Fact;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change<'a> {
    pub(super) applied: &'a LeaseLine,
    /// The member that appended the entry first, and when.
    pub(super) proposed: Option<(MemberId, Micros)>,
}

/// Returns the lease changes at `times`, and all revocations and expiries of the leases that `operations` use.
pub(super) fn changes<'a>(
    history: &'a History,
    operations: &[Operation<'_>],
    times: &BTreeSet<Micros>,
) -> Vec<Change<'a>> {
    let leases: BTreeSet<LeaseId> = operations.iter().flat_map(leases).collect();
    let is_end = |line: &LeaseLine| line.change != LeaseChange::Granted;
    lines(history)
        .filter(|line| times.contains(&line.time) || (is_end(line) && leases.contains(&line.lease)))
        .map(|applied| Change { applied, proposed: proposal(history, applied) })
        .collect()
}

pub(super) fn lines(history: &History) -> impl Iterator<Item = &LeaseLine> {
    history.events.iter().filter_map(|event| match event {
        Event::Lease(line) => Some(line),
        _ => None,
    })
}

fn leases(operation: &Operation<'_>) -> impl Iterator<Item = LeaseId> + use<> {
    let requested = match operation.request {
        Request::Put(put) => Some(put.lease),
        Request::Lease(
            LeaseRequest::Grant { id, .. }
            | LeaseRequest::Revoke { id }
            | LeaseRequest::KeepAlive { id }
            | LeaseRequest::TimeToLive { id, .. },
        ) => Some(*id),
        Request::Lock(LockRequest::Lock { lease, .. }) => Some(*lease),
        _ => None,
    };
    let granted = match operation.outcome {
        Outcome::Ok(Response::Lease(LeaseResponse::Grant { id, .. })) => Some(*id),
        _ => None,
    };
    requested.into_iter().chain(granted).filter(|lease| *lease != 0)
}

/// Returns the entry's proposer and the time of the proposal, taken from the earliest append at its index. Appends that
/// were truncated or overwritten before the entry was applied are ignored.
fn proposal(history: &History, applied: &LeaseLine) -> Option<(MemberId, Micros)> {
    let mut appended: BTreeMap<MemberId, Micros> = BTreeMap::new();
    for event in history.events.iter().take_while(|event| event.time() <= applied.time) {
        let Event::Observed(seen) = event else { continue };
        match seen.fact {
            Fact::Appended { from, last } if from.index <= applied.index => {
                if last.index >= applied.index {
                    appended.insert(seen.member, seen.time);
                } else {
                    appended.remove(&seen.member);
                }
            }
            Fact::Truncated { last } if last.index < applied.index => {
                appended.remove(&seen.member);
            }
            _ => {}
        }
    }
    appended.into_iter().min_by_key(|(_, time)| *time)
}

#[cfg(test)]
mod tests {
    use jepsen_like::history::PutRequest;
    use jepsen_like::observation::{LogId, Observation};

    use super::*;

    #[test]
    fn the_member_that_appended_the_final_entry_first_proposed_it() {
        let appended = |time, member, from, last| {
            let id = |index| LogId { term: 1, index };
            let fact = Fact::Appended { from: id(from), last: id(last) };
            Event::Observed(Observation { time, member, fact })
        };
        let line = |time, index, lease, change| {
            Event::Lease(LeaseLine { time, index, revision: 1, lease, change })
        };
        let history = History::from(vec![
            line(1, 2, 7, LeaseChange::Granted),
            appended(2, 1, 3, 6),
            appended(3, 3, 3, 5),
            appended(4, 1, 4, 4),
            appended(5, 2, 4, 9),
            line(6, 5, 7, LeaseChange::Expired),
            line(7, 6, 8, LeaseChange::Expired),
        ]);
        let request = Request::Put(PutRequest { lease: 7, ..PutRequest::default() });
        let put = Operation {
            op: 1,
            client: 1,
            member: 1,
            call: 8,
            end: None,
            request: &request,
            outcome: Outcome::Info(None),
        };
        let changes = |times| changes(&history, &[put], &times);
        let ends = changes(BTreeSet::new());
        assert_eq!(ends.len(), 1, "{ends:?}");
        assert_eq!((ends[0].applied.lease, ends[0].proposed), (7, Some((3, 3))));
        assert_eq!(changes([1, 7].into()).len(), 3);
    }
}
