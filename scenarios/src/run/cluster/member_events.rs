//! Converts reports of members to events of a history.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::AlarmType;
use detcd_node::observer::Observation;
use jepsen_like::history::{
    AlarmKind, Applied, Event, LeaseLine, MaintenanceLine, MaintenanceRecord, MemberId, Micros,
};
use jepsen_like::model::Store;
use jepsen_like::observation::{self, Fact, LogId, Role, Vote};
use reports::micros;
use sim::cluster::{DiskFinding, Record};

use super::attribution;
use crate::run::faults::fault_log::FaultRecord;
use crate::run::model_log::{Passwords, decode};
use crate::workload::{alarm_change, automatic_compaction, lease_change, published_member};

/// Returns all events sorted by time. At equal times, events of members come before events of clients.
pub(crate) fn merge(
    names: &dyn Fn(u64) -> Option<usize>,
    records: &[Record],
    faults: &[FaultRecord],
    clients: Vec<Event>,
) -> Vec<Event> {
    let mut events: Vec<Event> = records.iter().flat_map(|record| of(record, names)).collect();
    events.extend(faults.iter().filter_map(stop));
    events.extend(repairs(records, names));
    let admitted = admitted(records);
    events.extend(leases(&admitted));
    events.extend(admitted.into_iter().filter_map(compaction));
    events.extend(clients);
    events.sort_by_key(Event::time);
    attribution::attribute(records, &mut events);
    events
}

/// Returns a `Stopped` event if the fault terminated a member's process.
pub(crate) fn stop(fault: &FaultRecord) -> Option<Event> {
    Some(stopped(fault.ended()?, fault.from))
}

pub(super) fn stopped(member: usize, time: Duration) -> Event {
    let (time, member) = (micros(time), member as MemberId);
    Event::Observed(observation::Observation { time, member, fact: Fact::Stopped })
}

/// Returns the events for a member's report, preceded by a `Damaged` or `AtRisk` fact if its disk had such a problem.
pub(crate) fn of(record: &Record, names: &dyn Fn(u64) -> Option<usize>) -> Vec<Event> {
    let (time, member) = (micros(record.time), record.member as MemberId);
    let facts = witnessed(record).into_iter().chain(facts(record, names).into_iter().flatten());
    let observed = |fact| Event::Observed(observation::Observation { time, member, fact });
    facts.map(observed).chain(state(record)).collect()
}

/// Returns the problem that the simulated disk had at the time of a report: damage, or unsynced data that was reported
/// as durable.
fn witnessed(record: &Record) -> Option<Fact> {
    match (record.witness.as_ref()?, &record.observation) {
        (DiskFinding::Damaged, _) => Some(Fact::Damaged),
        (DiskFinding::AtRisk { file, from }, Observation::Durable { index, term, .. }) => {
            Some(Fact::AtRisk { last: log_id(*term, *index), file: file.clone(), from: *from })
        }
        (DiskFinding::AtRisk { .. }, _) => None,
    }
}

fn facts(record: &Record, names: &dyn Fn(u64) -> Option<usize>) -> [Option<Fact>; 2] {
    match &record.observation {
        Observation::Started { .. } => started(record, names),
        _ => [election(record, names).or_else(|| log(record)), None],
    }
}

/// Translates a member ID to the member's number. Returns the ID itself for a member that never ran and so has no
/// number.
fn name(id: u64, names: &dyn Fn(u64) -> Option<usize>) -> MemberId {
    names(id).map_or(id, |number| number as MemberId)
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

fn started(record: &Record, names: &dyn Fn(u64) -> Option<usize>) -> [Option<Fact>; 2] {
    let Observation::Started {
        applied, last_log, last_term, vote, committed, committed_term, ..
    } = &record.observation
    else {
        return [None, None];
    };
    let term = vote.map_or(0, |vote| vote.term);
    let vote = vote
        .map(|vote| Vote { candidate: name(vote.candidate, names), is_committed: vote.committed });
    let last_log = log_id(*last_term, *last_log);
    // The stored commit index may lag behind the applied index, so it is reported only if it is ahead.
    let committed = (committed > applied)
        .then(|| Fact::Committed { last: log_id(*committed_term, *committed) });
    [Some(Fact::Started { term, vote, last_log, applied: *applied }), committed]
}

/// Converts a report about a member's role, its vote or the voters.
fn election(record: &Record, names: &dyn Fn(u64) -> Option<usize>) -> Option<Fact> {
    Some(match record.observation {
        // Raft has not started.
        Observation::Role { term: 0, .. } => return None,
        Observation::Role { term, is_leader: true, .. } => Fact::Role { role: Role::Leader, term },
        Observation::Role { term, is_candidate: true, .. } => {
            Fact::Role { role: Role::Candidate, term }
        }
        Observation::Role { term, .. } => Fact::Role { role: Role::Follower, term },
        Observation::Voted { term, candidate } => {
            Fact::Voted { term, candidate: name(candidate, names) }
        }
        Observation::Acknowledged { term, leader } => {
            Fact::Acknowledged { term, leader: name(leader, names) }
        }
        Observation::Membership { index, ref voters, ref learners } => {
            let name = |id: &u64| name(*id, names);
            let voters = voters.iter().map(|set| set.iter().map(name).collect()).collect();
            Fact::Membership { index, voters, learners: learners.iter().map(name).collect() }
        }
        _ => return None,
    })
}

/// Converts a report about a member's log or state. Skips the bootstrap entry at index 0, which checkers do not count.
fn log(record: &Record) -> Option<Fact> {
    Some(match record.observation {
        Observation::Committed { index: 0, .. }
        | Observation::Applied { index: 0, .. }
        | Observation::SnapshotBuilt { index: 0, .. }
        | Observation::Purged { index: 0, .. } => return None,
        Observation::Appended { from, from_term, last, last_term } => {
            Fact::Appended { from: log_id(from_term, from), last: log_id(last_term, last) }
        }
        Observation::Truncated { index, term } => Fact::Truncated { last: log_id(term, index) },
        Observation::Durable { index, term, .. } => Fact::Durable { last: log_id(term, index) },
        Observation::Committed { index, term } => Fact::Committed { last: log_id(term, index) },
        Observation::Applied { index, term, digest, .. } => {
            Fact::Applied { entry: log_id(term, index), digest }
        }
        Observation::SnapshotBuilt { index, term } => {
            Fact::Snapshot { last: log_id(term, index), installed: false }
        }
        Observation::SnapshotInstalled { index, term, .. } => {
            Fact::Snapshot { last: log_id(term, index), installed: true }
        }
        Observation::Purged { index, term } => Fact::Purged { last: log_id(term, index) },
        Observation::ReadBegun => Fact::ReadBegun,
        Observation::ReadGranted { index, term } => Fact::ReadGranted { last: log_id(term, index) },
        Observation::ReadAsked => Fact::ReadAsked,
        Observation::ReadAnswered { index, term } => {
            Fact::ReadAnswered { last: log_id(term, index) }
        }
        Observation::Failed { .. } => Fact::Stopped,
        _ => return None,
    })
}

/// The applied entries that change the model's leases or compact its keys.
fn admitted(records: &[Record]) -> Vec<&Record> {
    let applied = records.iter().filter_map(|record| match &record.observation {
        Observation::Applied { index, command, .. } => Some((*index, command, record)),
        _ => None,
    });
    let mut log: BTreeMap<u64, _> =
        applied.clone().map(|(index, command, _)| (index, command)).collect();
    let mut store = Store::default();
    log.retain(|_, entry| {
        let summary = |store: &Store| (store.tables.leases.len(), store.keys.compacted());
        let before = summary(&store);
        decode(entry, Passwords::Ignore).iter().for_each(|command| store.apply(command));
        summary(&store) != before
    });
    applied.filter(|(index, ..)| log.contains_key(index)).map(|(.., record)| record).collect()
}

/// An applied entry, as first reported.
pub(super) struct Entry<'r> {
    pub time: Micros,
    pub revision: i64,
    pub command: &'r Bytes,
}

pub(super) fn entries<'r>(
    records: impl IntoIterator<Item = &'r Record>,
) -> BTreeMap<u64, Entry<'r>> {
    let mut entries = BTreeMap::new();
    for record in records {
        if let Observation::Applied { index, revision, ref command, .. } = record.observation {
            entries.entry(index).or_insert(Entry { time: micros(record.time), revision, command });
        }
    }
    entries
}

fn leases(records: &[&Record]) -> impl Iterator<Item = Event> {
    entries(records.iter().copied()).into_iter().filter_map(|(index, entry)| {
        let Entry { time, revision, command } = entry;
        let (lease, change) = lease_change(command)?;
        Some(Event::Lease(LeaseLine { time, index, revision, lease, change }))
    })
}

/// A leader that repairs a member logs the member's new generation, and then disarms the member's CORRUPT alarm.
fn repairs(records: &[Record], names: &dyn Fn(u64) -> Option<usize>) -> Vec<Event> {
    let mut published = Vec::new();
    let repair = |Entry { time, command, .. }| {
        published.extend(published_member(command));
        let ((AlarmType::Corrupt, id), false) = alarm_change(command)? else { return None };
        // The log holds a generation as the name of the inverted member ID.
        published.remove(published.iter().position(|it| *it == !id)?);
        let record = MaintenanceRecord::Disarmed { kind: AlarmKind::Corrupt, done: true };
        let member = name(id, names);
        Some(Event::Upkeep(MaintenanceLine { time, called: time, member, record }))
    };
    entries(records).into_values().filter_map(repair).collect()
}

/// Returns an event if the record applies an automatic compaction. Compactions by clients are already in the history as
/// operations.
fn compaction(record: &Record) -> Option<Event> {
    let Observation::Applied { revision: newest, command, .. } = &record.observation else {
        return None;
    };
    // The command has no effect if the revision does not exist yet.
    let revision = automatic_compaction(command).filter(|revision| revision <= newest)?;
    let (time, member) = (micros(record.time), record.member as MemberId);
    Some(Event::CompactedAt { time, member, revision })
}

/// Returns an `Applied` event with the member's new state. Restoring or installing a snapshot counts as applying all
/// entries that it covers.
fn state(record: &Record) -> Option<Event> {
    let (Observation::Applied { index, term, revision, digest, .. }
    | Observation::Restored { index, term, revision, digest }
    | Observation::SnapshotInstalled { index, term, revision, digest }) = record.observation
    else {
        return None;
    };
    let (time, member) = (micros(record.time), record.member as MemberId);
    Some(Event::Applied(Applied { time, member, index, term, revision, digest, op: None }))
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::alarm_request::AlarmAction::{Activate, Deactivate};
    use detcd_node::wal::DurableEnd;

    use super::*;
    use crate::run::test_records::{alarm, generation, record};

    fn applied(index: u64, term: u64, revision: i64) -> Observation {
        Observation::Applied { index, term, revision, digest: 9, command: Bytes::new() }
    }

    fn role(term: u64, is_leader: bool, is_candidate: bool) -> Observation {
        Observation::Role { term, leader: None, is_leader, is_candidate }
    }

    fn facts(records: &[Record]) -> Vec<Fact> {
        let events = merge(&|_| None, records, &[], Vec::new());
        let fact = |event: Event| match event {
            Event::Observed(seen) => Some(seen.fact),
            _ => None,
        };
        events.into_iter().filter_map(fact).collect()
    }

    #[test]
    fn member_reports_become_the_matching_history_facts() {
        let appended = Observation::Appended { from: 6, from_term: 1, last: 7, last_term: 2 };
        let told = [
            record(900, role(0, false, false)),
            record(980, role(1, false, false)),
            record(990, role(2, false, true)),
            record(1_000, role(2, true, false)),
            record(1_100, appended),
            record(2_000, Observation::Durable { index: 7, term: 2, reach: DurableEnd::default() }),
            record(2_010, Observation::Committed { index: 7, term: 2 }),
            record(2_020, applied(7, 2, 3)),
            record(2_030, Observation::SnapshotBuilt { index: 7, term: 2 }),
            record(2_040, Observation::Purged { index: 5, term: 1 }),
            record(2_050, Observation::Truncated { index: 7, term: 2 }),
            record(2_060, Observation::ReadBegun),
            record(2_070, Observation::ReadGranted { index: 7, term: 2 }),
            record(2_080, Observation::ReadAsked),
            record(2_090, Observation::ReadAnswered { index: 7, term: 2 }),
        ];
        let last = LogId { term: 2, index: 7 };
        let expected = vec![
            Fact::Role { role: Role::Follower, term: 1 },
            Fact::Role { role: Role::Candidate, term: 2 },
            Fact::Role { role: Role::Leader, term: 2 },
            Fact::Appended { from: LogId { term: 1, index: 6 }, last },
            Fact::Durable { last },
            Fact::Committed { last },
            Fact::Applied { entry: last, digest: 9 },
            Fact::Snapshot { last, installed: false },
            Fact::Purged { last: LogId { term: 1, index: 5 } },
            Fact::Truncated { last },
            Fact::ReadBegun,
            Fact::ReadGranted { last },
            Fact::ReadAsked,
            Fact::ReadAnswered { last },
        ];
        assert_eq!(facts(&told), expected);
    }

    #[test]
    fn a_disk_problem_precedes_the_report_that_it_affects() {
        let started = Observation::Started {
            applied: 3,
            last_log: 7,
            last_term: 2,
            torn_tail_bytes: 0,
            vote: Some(detcd_node::observer::Vote { term: 4, candidate: 9, committed: true }),
            committed: 5,
            committed_term: 1,
        };
        let mut told = [
            record(1_000, started),
            record(2_000, Observation::Durable { index: 8, term: 4, reach: DurableEnd::default() }),
        ];
        told[0].witness = Some(DiskFinding::Damaged);
        told[1].witness = Some(DiskFinding::AtRisk { file: "wal".to_owned(), from: 512 });
        let last = LogId { term: 4, index: 8 };
        let vote = Some(Vote { candidate: 9, is_committed: true });
        let last_log = LogId { term: 2, index: 7 };
        let expected = vec![
            Fact::Damaged,
            Fact::Started { term: 4, vote, last_log, applied: 3 },
            Fact::Committed { last: LogId { term: 1, index: 5 } },
            Fact::AtRisk { last, file: "wal".to_owned(), from: 512 },
            Fact::Durable { last },
        ];
        assert_eq!(facts(&told), expected);
    }

    #[test]
    fn a_restored_or_installed_state_counts_as_applied() {
        let (index, term, revision, digest) = (7, 2, 3, 9);
        let tap = |time| Applied { time, member: 1, index, term, revision, digest, op: None };
        let told = [
            record(1_000, Observation::SnapshotInstalled { index, term, revision, digest }),
            record(2_000, Observation::Restored { index, term, revision, digest }),
        ];
        let events = merge(&|_| None, &told, &[], Vec::new());
        let taps = events.into_iter().filter(|event| matches!(event, Event::Applied(_)));
        let expected = [tap(1_000), tap(2_000)].map(Event::Applied);
        assert_eq!(taps.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_repair_is_a_new_generation_and_then_a_disarm_of_that_members_corrupt_alarm() {
        let times = |generation_index, action, kind, member| {
            let change = |time, index| record(time, alarm(index, action, kind, member));
            let raised = record(5, generation(generation_index, 2));
            let told = [raised, change(10, 2), change(20, 2), change(30, 3)];
            repairs(&told, &|_| None).iter().map(Event::time).collect::<Vec<_>>()
        };
        assert_eq!(times(1, Deactivate, AlarmType::Corrupt, 2), [10]);
        assert!(times(4, Deactivate, AlarmType::Corrupt, 2).is_empty());
        assert!(times(1, Deactivate, AlarmType::Corrupt, 3).is_empty());
        assert!(times(1, Deactivate, AlarmType::Nospace, 2).is_empty());
        assert!(times(1, Activate, AlarmType::Corrupt, 2).is_empty());
    }

    #[test]
    fn the_bootstrap_entry_produces_no_fact() {
        assert_eq!(facts(&[record(5, applied(0, 0, 1))]), vec![]);
    }
}
