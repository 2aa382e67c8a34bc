//! Completes a history with writes from the members' logs, such as those of the lock service.
//!
//! The checkers need the cause of every revision. Each added write is an operation with an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use detcd_client::api::peer::{self, command::Command};
use detcd_node::observer::Observation;
use jepsen_like::checker::strict_serializability::made_its_revision;
use jepsen_like::history::{History, MemberId, Micros, Operation, Outcome, Request};
use jepsen_like::workload::{Recorder, requests};
use prost::Message;
use sim::cluster::{Cluster, Record};

struct Entry {
    /// The revision after the entry.
    revision: i64,
    /// The first member that applied the entry.
    member: MemberId,
    request: Option<Request>,
}

/// Adds an operation for each compaction in the log, and for each write that has no recorded response.
/// Their real call times are unknown, so they all get `since`, the time of the first unrecorded call.
pub(super) fn add(recorder: &Recorder, cluster: &Cluster, since: Micros) {
    let history = History::from(recorder.events_from(0));
    let explained: BTreeSet<i64> =
        history.operations().list.iter().filter_map(created_revision).collect();
    let (client, mut before) = (recorder.new_client(), history.first_revision());
    for Entry { revision, member, request } in
        cluster.observed().look_from(0, entries).into_values()
    {
        let is_missing = revision > before && !explained.contains(&revision);
        before = revision;
        if let Some(request) = request.filter(|it| is_missing || matches!(it, Request::Compact(_)))
        {
            recorder.invoke_at(since, recorder.new_op(), client, member, &request);
        }
    }
}

fn created_revision(operation: &Operation<'_>) -> Option<i64> {
    let Outcome::Ok(response) = operation.outcome else { return None };
    made_its_revision(operation.request, response).then(|| response.header().revision)
}

/// The applied entries by their indexes.
fn entries(records: &[Record]) -> BTreeMap<u64, Entry> {
    let mut entries = BTreeMap::new();
    for record in records {
        if let Observation::Applied { index, revision, command, .. } = &record.observation {
            let (revision, member) = (*revision, record.member as MemberId);
            entries.entry(*index).or_insert_with(|| Entry {
                revision,
                member,
                request: request(command),
            });
        }
    }
    entries
}

fn request(command: &[u8]) -> Option<Request> {
    Some(match peer::Command::decode(command).ok()?.command? {
        Command::Put(request) => Request::Put(requests::put(&request)),
        Command::DeleteRange(request) => Request::DeleteRange(requests::delete_range(&request)),
        Command::Txn(request) => Request::Txn(requests::txn(&request)?),
        Command::Compaction(request) => Request::Compact(requests::compact(&request)),
        _ => return None,
    })
}
