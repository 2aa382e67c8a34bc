//! Counts how often runs reach rare states. Over a campaign, the counts show which situations the seeds covered.
//! FoundationDB's code probes and Antithesis's "sometimes" assertions serve the same purpose.
//!
//! A rare state is neither right nor wrong. But if a large campaign never reaches one of them, the scenarios have a
//! gap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::history::{Event, LeaseChange, MemberId, RefusalKind, WatchId, WatchRecord};
use sim::cluster::Record;

use super::faults::fault_log::{FaultRecord, Place};

/// How often each rare state was reached, and how often each disk call had a fault. The keys are descriptions.
pub type Reached = BTreeMap<String, u64>;

/// All rare states, so that a report can name those that were never reached.
pub const RARE_STATES: [&str; 22] = [
    TWO_LEADERS,
    CAME_BACK_TO_LEAD,
    NO_LEADER_IN_TERM,
    ELECTED_IN_CHANGE,
    CHANGE_TAKEN_OVER,
    TAIL_CUT,
    TORN_TAIL,
    REPLAYED,
    NOTHING_TO_REPLAY,
    SNAPSHOT_OVER_STATE,
    SNAPSHOT_TO_NEWCOMER,
    ALL_DOWN,
    ANSWERED_UNDER_NETWORK_FAULT,
    UNKNOWN_TOOK_EFFECT,
    UNKNOWN_DID_NOT,
    COMPACTED_READ,
    FUTURE_READ,
    LEASE_NOT_FOUND,
    WATCH_COMPACTED,
    WATCH_MOVED,
    WATCH_IN_FRAGMENTS,
    LEASE_ENDED_AFTER_ELECTION,
];

const TWO_LEADERS: &str = "two members considered themselves leader at the same time";
const CAME_BACK_TO_LEAD: &str = "a leader restarted and won the next election";
const NO_LEADER_IN_TERM: &str = "an election ended without a leader";
const ELECTED_IN_CHANGE: &str = "a leader was elected during joint consensus";
const CHANGE_TAKEN_OVER: &str = "a membership change was completed by another leader";
const TAIL_CUT: &str = "conflicting entries were truncated from a log";
const TORN_TAIL: &str = "a torn tail was found in a log";
const REPLAYED: &str = "a restart replayed entries that were missing from the database";
const NOTHING_TO_REPLAY: &str = "a restart had no entries to replay";
const SNAPSHOT_OVER_STATE: &str = "a snapshot replaced a member's existing state";
const SNAPSHOT_TO_NEWCOMER: &str = "a member installed a snapshot before it had applied any entry";
const ALL_DOWN: &str = "all members were down at once";
const ANSWERED_UNDER_NETWORK_FAULT: &str = "an operation was answered under a network fault";
pub(super) const UNKNOWN_TOOK_EFFECT: &str = "a write of unknown outcome took effect";
pub(super) const UNKNOWN_DID_NOT: &str = "a write of unknown outcome did not take effect";
const COMPACTED_READ: &str = "a revision was refused as compacted";
const FUTURE_READ: &str = "a request for a future revision was refused";
const LEASE_NOT_FOUND: &str = "a request named a lease that did not exist";
const WATCH_COMPACTED: &str = "a watch was ended by a compaction";
const WATCH_MOVED: &str = "a watch resumed on another member";
const WATCH_IN_FRAGMENTS: &str = "a watch response was fragmented";
const LEASE_ENDED_AFTER_ELECTION: &str = "a lease expired within two seconds of an election";

/// A lease that expires within this time after an election counts for [`LEASE_ENDED_AFTER_ELECTION`].
const AFTER_ELECTION: Duration = Duration::from_secs(2);

/// Counts the rare states that a run reached.
pub(super) fn look(records: &[Record], faults: &[FaultRecord], events: &[Event]) -> Reached {
    let mut looking = RareStateScan { downs: downs(faults), ..RareStateScan::default() };
    for record in records {
        looking.told(record);
    }
    looking.all_down();
    let network: Vec<_> = faults.iter().filter(|fault| fault.place == Place::Network).collect();
    for event in events {
        looking.seen(event, &network);
    }
    let voted = looking.terms.values().filter(|term| term.voted && !term.led).count();
    looking.add(NO_LEADER_IN_TERM, voted as u64);
    looking.reached
}

/// Whether any member voted in a term, and whether a leader was elected in it.
#[derive(Debug, Default)]
struct Term {
    voted: bool,
    led: bool,
}

/// A period in which a member's process did not exist. `to` is `None` if the process never restarted.
#[derive(Debug, Clone, Copy)]
struct Down {
    member: usize,
    from: Duration,
    to: Option<Duration>,
}

impl Down {
    fn lasts(&self, at: Duration) -> bool {
        self.from <= at && self.to.is_none_or(|to| to > at)
    }
}

/// The periods in which members' processes did not exist. Pauses do not count: a paused process still exists, and may
/// still believe that it is the leader.
fn downs(faults: &[FaultRecord]) -> Vec<Down> {
    let down = |fault: &FaultRecord| {
        fault.ended().map(|member| Down { member, from: fault.from, to: fault.to })
    };
    faults.iter().filter_map(down).collect()
}

#[derive(Debug, Default)]
struct RareStateScan {
    reached: Reached,
    downs: Vec<Down>,
    terms: BTreeMap<u64, Term>,
    /// Members that believe they are the leader.
    leading: BTreeSet<usize>,
    /// The last elected leader, and the number of its process start (incarnation).
    last_leader: Option<(usize, u64)>,
    /// When leaders were elected, in chronological order.
    elections: Vec<Duration>,
    durable: BTreeMap<usize, u64>,
    began: BTreeSet<usize>,
    /// The members in joint consensus. Each value says who was leader when that member entered joint consensus.
    joint: BTreeMap<usize, Option<usize>>,
    places: BTreeMap<WatchId, MemberId>,
}

impl RareStateScan {
    fn add(&mut self, probe: &'static str, times: u64) {
        if times > 0 {
            *self.reached.entry(probe.to_owned()).or_default() += times;
        }
    }

    fn once(&mut self, probe: &'static str) {
        self.add(probe, 1);
    }

    fn told(&mut self, record: &Record) {
        let member = record.member;
        match &record.observation {
            Observation::Started { applied, last_log, torn_tail_bytes, .. } => {
                self.leading.remove(&member);
                self.durable.insert(member, *last_log);
                self.began.extend((*applied > 0).then_some(member));
                if *torn_tail_bytes > 0 {
                    self.once(TORN_TAIL);
                }
                match (*applied > 0, applied < last_log) {
                    (true, true) => self.once(REPLAYED),
                    (true, false) => self.once(NOTHING_TO_REPLAY),
                    (false, _) => {}
                }
            }
            Observation::Role { term, is_leader, .. } => self.role(record, *term, *is_leader),
            Observation::Voted { term, .. } => self.terms.entry(*term).or_default().voted = true,
            Observation::Durable { index, .. } | Observation::Truncated { index, .. } => {
                if self.durable.insert(member, *index).is_some_and(|before| before > *index) {
                    self.once(TAIL_CUT);
                }
            }
            Observation::Applied { .. } => _ = self.began.insert(member),
            Observation::SnapshotInstalled { .. } => {
                let is_new = self.began.insert(member);
                self.once(if is_new { SNAPSHOT_TO_NEWCOMER } else { SNAPSHOT_OVER_STATE });
            }
            Observation::Membership { voters, .. } => {
                let leader = self.last_leader.map(|(leader, _)| leader);
                if voters.len() > 1 {
                    // A restarted member reports the joint membership again. Only its first report shows which leader
                    // began the change.
                    self.joint.entry(member).or_insert(leader);
                } else if let Some(began_by) = self.joint.remove(&member)
                    && began_by != leader
                {
                    self.once(CHANGE_TAKEN_OVER);
                }
            }
            Observation::Failed { .. } => _ = self.leading.remove(&member),
            Observation::Restored { .. }
            | Observation::SnapshotBuilt { .. }
            | Observation::Purged { .. }
            | Observation::Appended { .. }
            | Observation::Committed { .. }
            | Observation::Acknowledged { .. }
            | Observation::ReadBegun
            | Observation::ReadGranted { .. }
            | Observation::ReadAsked
            | Observation::ReadAnswered { .. } => {}
        }
    }

    fn role(&mut self, record: &Record, term: u64, is_leader: bool) {
        let (member, incarnation) = (record.member, record.incarnation);
        if !is_leader {
            self.leading.remove(&member);
            return;
        }
        let downs = &self.downs;
        self.leading
            .retain(|other| !downs.iter().any(|it| it.member == *other && it.lasts(record.time)));
        let was_known = std::mem::replace(&mut self.terms.entry(term).or_default().led, true);
        if self.leading.insert(member) && self.leading.len() > 1 {
            self.once(TWO_LEADERS);
        }
        if was_known {
            return;
        }
        self.elections.push(record.time);
        if self.joint.contains_key(&member) {
            self.once(ELECTED_IN_CHANGE);
        }
        if let Some((before, life)) = self.last_leader.replace((member, incarnation))
            && before == member
            && life != incarnation
        {
            self.once(CAME_BACK_TO_LEAD);
        }
    }

    /// Counts how often all members were down at the same time.
    fn all_down(&mut self) {
        let members = self.durable.len();
        let is_total = |at: Duration| {
            let down: BTreeSet<usize> =
                self.downs.iter().filter(|it| it.lasts(at)).map(|it| it.member).collect();
            members > 1 && down.len() == members
        };
        let times = self.downs.iter().filter(|it| is_total(it.from)).count();
        self.add(ALL_DOWN, times as u64);
    }

    fn seen(&mut self, event: &Event, network: &[&FaultRecord]) {
        match event {
            Event::Ok { time, .. } => {
                let at = Duration::from_micros(*time);
                let lasts =
                    |fault: &&FaultRecord| fault.from <= at && fault.to.is_none_or(|to| to > at);
                if network.iter().any(lasts) {
                    self.once(ANSWERED_UNDER_NETWORK_FAULT);
                }
            }
            Event::Fail { error, .. } => match error.kind {
                RefusalKind::Compacted => self.once(COMPACTED_READ),
                RefusalKind::FutureRevision => self.once(FUTURE_READ),
                RefusalKind::LeaseNotFound => self.once(LEASE_NOT_FOUND),
                _ => {}
            },
            Event::Lease(line) => {
                let expired = line.change == LeaseChange::Expired;
                let at = Duration::from_micros(line.time);
                let is_near = self.elected_before(at).is_some_and(|ago| ago < AFTER_ELECTION);
                if expired && is_near {
                    self.once(LEASE_ENDED_AFTER_ELECTION);
                }
            }
            Event::Watch(line) => {
                match &line.record {
                    WatchRecord::Canceled { compact_revision, .. } if *compact_revision > 0 => {
                        self.once(WATCH_COMPACTED);
                    }
                    WatchRecord::Events { fragment: true, .. } => self.once(WATCH_IN_FRAGMENTS),
                    _ => {}
                }
                let before = self.places.insert(line.watch, line.member);
                if before.is_some_and(|before| before != line.member) {
                    self.once(WATCH_MOVED);
                }
            }
            _ => {}
        }
    }

    /// The time between the last election and `at`. `None` if there was no election before `at`.
    fn elected_before(&self, at: Duration) -> Option<Duration> {
        let after = self.elections.partition_point(|election| *election <= at);
        let last = self.elections[..after].last()?;
        Some(at - *last)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use detcd_node::wal::DurableEnd;

    use super::*;
    use crate::run::Outage;
    use crate::run::test_records::{self, leads, started};

    fn record(at_ms: u64, member: usize, incarnation: u64, observation: Observation) -> Record {
        Record { member, incarnation, ..test_records::record(1_000 * at_ms, observation) }
    }

    fn names(reached: &Reached) -> Vec<&str> {
        reached.keys().map(String::as_str).collect()
    }

    #[test]
    fn rare_states_have_unique_names() {
        assert_eq!(BTreeSet::from(RARE_STATES).len(), RARE_STATES.len());
    }

    #[test]
    fn a_run_without_faults_reaches_no_rare_state() {
        let durable = Observation::Durable { index: 3, term: 1, reach: DurableEnd::default() };
        let records = [
            record(0, 1, 0, started([0; 3], 0)),
            record(1, 1, 0, Observation::Voted { term: 1, candidate: 1 }),
            record(2, 1, 0, leads(1, true)),
            record(3, 1, 0, durable),
        ];
        assert_eq!(look(&records, &[], &[]), Reached::new());
    }

    #[test]
    fn rare_states_are_recognised_in_member_reports() {
        let records = [
            record(0, 1, 0, leads(1, true)),
            record(5, 1, 1, started([4, 0, 9], 12)),
            record(6, 1, 1, leads(2, true)),
            record(7, 2, 0, Observation::Voted { term: 3, candidate: 2 }),
            record(8, 2, 0, leads(4, true)),
            record(9, 1, 1, Observation::Truncated { index: 8, term: 1 }),
        ];
        let reached = look(&records, &[], &[]);
        let mut expected =
            vec![TWO_LEADERS, CAME_BACK_TO_LEAD, NO_LEADER_IN_TERM, TAIL_CUT, TORN_TAIL, REPLAYED];
        expected.sort_unstable();
        assert_eq!(names(&reached), expected);
    }

    #[test]
    fn a_paused_leader_counts_as_a_second_leader_but_a_killed_one_does_not() {
        let records = [record(0, 1, 0, leads(1, true)), record(9, 2, 0, leads(2, true))];
        let fault = |outage| FaultRecord {
            from: Duration::from_millis(5),
            to: None,
            place: Place::Process,
            member: Some(1),
            outage: Some(outage),
            text: String::new(),
        };
        let both = |outage| look(&records, &[fault(outage)], &[]).contains_key(TWO_LEADERS);
        assert!(both(Outage::Paused));
        assert!(!both(Outage::Killed));
    }

    #[test]
    fn a_membership_change_completed_by_another_leader_is_counted() {
        let membership = |sets: usize| Observation::Membership {
            index: 5,
            voters: vec![vec![1, 2, 3]; sets],
            learners: vec![],
        };
        let change = |completed_by| {
            let records = [
                record(0, 1, 0, leads(1, true)),
                record(1, 3, 0, membership(2)),
                record(2, completed_by, 0, leads(2, true)),
                record(3, 3, 0, membership(1)),
            ];
            look(&records, &[], &[]).contains_key(CHANGE_TAKEN_OVER)
        };
        assert!(change(2));
        assert!(!change(1));
    }

    #[test]
    fn an_outage_of_all_members_is_counted_once() {
        let fault = |member, from, to| FaultRecord {
            from: Duration::from_millis(from),
            to: Some(Duration::from_millis(to)),
            place: Place::Process,
            member: Some(member),
            outage: Some(Outage::Killed),
            text: "killed".to_owned(),
        };
        let records = [record(0, 1, 0, started([0; 3], 0)), record(0, 2, 0, started([0; 3], 0))];
        let faults = [fault(1, 5, 9), fault(2, 7, 8), fault(2, 20, 30)];
        assert_eq!(look(&records, &faults, &[]).get(ALL_DOWN), Some(&1));
    }
}
