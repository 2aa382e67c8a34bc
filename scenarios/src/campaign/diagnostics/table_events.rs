//! Selects the events that may appear in the event table, and rates their importance.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use jepsen_like::history::{
    ClientId, Event, LeaseChange, LeaseLine, MemberId, Micros, OpId, Operation, Outcome, WatchId,
    WatchRecord,
};
use jepsen_like::observation::{Fact, Role};
use reports::{Finding, When};

use super::descriptions::{self, clip};
use super::roles::{Roles, word};
use super::{leases, micros};
use crate::run::{FaultRecord, Judged, Ran};

/// The columns of the table from left to right.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Actor {
    Client(ClientId),
    Watch(WatchId),
    /// A client that observes an election.
    Stream(WatchId),
    /// All clients, watches and observers in one column.
    Users,
    /// Entries of the replicated log.
    Log,
    Member(MemberId),
    Faults,
    /// Findings that refer to no client operation, such as a missed deadline.
    Run,
}

impl Actor {
    pub(super) fn is_user(&self) -> bool {
        matches!(self, Self::Client(_) | Self::Watch(_) | Self::Stream(_))
    }
}

impl Display for Actor {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(client) => write!(out, "client {client}"),
            Self::Watch(watch) => write!(out, "watch {watch}"),
            Self::Stream(stream) => write!(out, "observer {stream}"),
            Self::Users => out.write_str("clients"),
            Self::Log => out.write_str("log"),
            Self::Member(member) => write!(out, "member {member}"),
            Self::Faults => out.write_str("faults"),
            Self::Run => out.write_str("found"),
        }
    }
}

/// The importance of an event, from most to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Importance {
    /// An event that proves the violation.
    Witness,
    /// A fault, an election or a crash.
    Turn,
    /// A member applies an operation that proves the violation, or a member or watch has a notable event, such as a
    /// vote.
    Detail,
    /// An operation that does not prove the violation, but whose client is involved in the violation.
    Beside,
    /// Routine events.
    Tick,
}

impl Importance {
    /// How close to the violation's evidence an event of this weight must be to appear in the table, in microseconds.
    pub(super) fn reach(self) -> Micros {
        match self {
            Self::Witness => Micros::MAX,
            Self::Turn => 3_000_000,
            Self::Detail => 1_000_000,
            Self::Beside => 60_000,
            Self::Tick => 100_000,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Moment {
    pub(super) at: Micros,
    /// When the effect of the event ends, such as the end of a fault. Equal to `at` if the event has no lasting effect.
    pub(super) until: Micros,
    pub(super) actor: Actor,
    pub(super) weight: Importance,
    pub(super) text: String,
}

impl Moment {
    /// An event without a lasting effect.
    pub(super) fn new(at: Micros, actor: Actor, weight: Importance, text: String) -> Self {
        Self { at, until: at, actor, weight, text }
    }

    pub(super) fn is_witness(&self) -> bool {
        self.weight == Importance::Witness
    }

    /// The time between this event (`at..=until`) and the nearest timestamp in `anchors`, which must be sorted. 0 if an
    /// anchor falls within the event.
    pub(super) fn distance(&self, anchors: &[Micros]) -> Micros {
        let next = anchors.partition_point(|anchor| *anchor < self.at);
        let after = anchors.get(next).map(|anchor| anchor.saturating_sub(self.until));
        let before = next.checked_sub(1).map(|before| self.at - anchors[before]);
        after.into_iter().chain(before).min().unwrap_or(Micros::MAX)
    }
}

struct Evidence {
    operations: BTreeSet<OpId>,
    /// The timestamps of the events that prove the violation, except the starts and ends of `operations`.
    times: BTreeSet<Micros>,
    watches: BTreeSet<WatchId>,
    streams: BTreeSet<WatchId>,
}

impl Evidence {
    fn of(ran: &Ran, judged: &Judged, operations: &[Operation<'_>]) -> Self {
        let mut times: BTreeSet<Micros> = judged.times.iter().copied().collect();
        for time in operations.iter().flat_map(|operation| [Some(operation.call), operation.end]) {
            time.map(|time| times.remove(&time));
        }
        let (mut watches, mut streams) = (BTreeSet::new(), BTreeSet::new());
        for event in ran.history.events.iter().filter(|event| times.contains(&event.time())) {
            match event {
                Event::Watch(line) => watches.insert(line.watch),
                Event::Leader(line) => streams.insert(line.stream),
                _ => false,
            };
        }
        let operations = operations.iter().map(|operation| operation.op).collect();
        Self { operations, times, watches, streams }
    }
}

/// Returns all candidates for the rows of the table, unsorted.
pub(super) fn of(ran: &Ran, judged: &Judged) -> Vec<Moment> {
    let all = ran.history.operations();
    let is_witness = |operation: &&Operation<'_>| judged.witnesses.contains(&operation.op);
    let operations: Vec<Operation<'_>> = all.list.iter().filter(is_witness).copied().collect();
    let evidence = Evidence::of(ran, judged, &operations);
    let clients: BTreeSet<ClientId> = operations.iter().map(|operation| operation.client).collect();
    let of_clients = all.list.iter().filter(|operation| clients.contains(&operation.client));
    let weight = |operation: &Operation<'_>| {
        let is_witness = evidence.operations.contains(&operation.op);
        if is_witness { Importance::Witness } else { Importance::Beside }
    };
    let roles = Roles::of(&ran.history);
    let mut moments: Vec<Moment> =
        of_clients.flat_map(|it| of_operation(it, weight(it), &roles)).collect();
    let changes = leases::changes(&ran.history, &operations, &evidence.times);
    moments.extend(changes.iter().flat_map(of_lease));
    let end = micros(ran.simulated);
    moments.extend(ran.faults.iter().flat_map(|fault| of_fault(fault, end)));
    let first = judged.findings.first().filter(|first| ran.findings.contains(first));
    moments.extend(first.into_iter().flat_map(of_finding));
    let mut durable = BTreeMap::new();
    let mut leads = BTreeMap::new();
    for event in &ran.history.events {
        lead(&mut leads, event, &mut moments);
        let told = match event {
            Event::Observed(seen) => of_member(&seen.fact, durable.entry(seen.member).or_default())
                .map(|(weight, text)| (Actor::Member(seen.member), weight, text)),
            event => of_event(event, &evidence),
        };
        if let Some((actor, weight, text)) = told {
            let at = event.time();
            let weight = if evidence.times.contains(&at) { Importance::Witness } else { weight };
            moments.push(Moment::new(at, actor, weight, clip(&text)));
        }
    }
    leads.values().for_each(|place: &usize| moments[*place].until = end);
    moments
}

/// Makes each election in `moments` last until its leadership ends: if `event` ends a leadership, sets that election's
/// `until`. `leads` maps each current leader to the index of its election in `moments`. The caller must add `event` to
/// `moments` right after this call.
fn lead(leads: &mut BTreeMap<MemberId, usize>, event: &Event, moments: &mut [Moment]) {
    let Event::Observed(seen) = event else { return };
    let begins = match seen.fact {
        Fact::Role { role, .. } => role == Role::Leader,
        Fact::Started { .. } | Fact::Stopped => false,
        _ => return,
    };
    if let Some(place) = leads.remove(&seen.member) {
        moments[place].until = seen.time;
    }
    if begins {
        leads.insert(seen.member, moments.len());
    }
}

fn of_operation(
    operation: &Operation<'_>,
    weight: Importance,
    roles: &Roles,
) -> impl Iterator<Item = Moment> + use<> {
    let Operation { op, client, member, call, end, request, outcome } = operation;
    let moment = |at, text| Moment::new(at, Actor::Client(*client), weight, text);
    let answer = match outcome {
        Outcome::Ok(response) => descriptions::answer(response),
        Outcome::Fail(refusal) => format!("refused: {:?} {}", refusal.kind, refusal.text),
        Outcome::Info(Some(info)) => format!("unknown: {:?} {}", info.kind, info.text),
        Outcome::Info(None) => "never ended".to_owned(),
    };
    let request = clip(&request.to_string());
    let member = roles.name(*member, *call);
    let begin = moment(*call, format!("{request} -> {member} (operation {op})"));
    let end = end.map(|end| moment(end, format!("<- {} (operation {op})", clip(answer.trim()))));
    std::iter::once(begin).chain(end)
}

/// Returns table events for the proposal and the application of a lease change. Both get the highest weight, so that
/// they are shown even if they are far in time from the violation.
fn of_lease(change: &leases::Change<'_>) -> impl Iterator<Item = Moment> + use<> {
    let LeaseLine { time, index, lease, .. } = *change.applied;
    let how = match change.applied.change {
        LeaseChange::Granted => "granted",
        LeaseChange::Revoked => "revoked",
        LeaseChange::Expired => "expired",
    };
    let moment = |at, actor, text| Moment::new(at, actor, Importance::Witness, text);
    let applied = moment(time, Actor::Log, format!("entry {index}: lease {lease} {how}"));
    let proposed = change.proposed.map(|(member, at)| {
        let text = format!("proposes entry {index}: lease {lease} {how}");
        moment(at, Actor::Member(member), text)
    });
    proposed.into_iter().chain([applied])
}

fn of_fault(fault: &FaultRecord, run_end: Micros) -> impl Iterator<Item = Moment> {
    let who = if fault.outage.is_some() { "member " } else { "" };
    let label = format!("{who}{}", clip(&descriptions::fault(fault)));
    let from = micros(fault.from);
    let to = fault.to.map(micros);
    let moment = |at, text| Moment::new(at, Actor::Faults, Importance::Turn, text);
    // A kill or power loss gets no end event, because the member's own `Started` event already shows the restart.
    let over = to.filter(|to| fault.ended().is_none() && *to > from);
    let begins = if over.is_some() { format!("begin: {label}") } else { label.clone() };
    let begin = Moment { until: to.unwrap_or(run_end), ..moment(from, begins) };
    let end = over.map(|to| moment(to, format!("end: {label}")));
    std::iter::once(begin).chain(end)
}

/// Returns the events for a finding that refers to no client operation: when the problem began, and when it was
/// noticed.
fn of_finding(finding: &Finding) -> impl Iterator<Item = Moment> {
    let moment = |at, text: String| Moment::new(at, Actor::Run, Importance::Witness, clip(&text));
    let checker = &finding.checker;
    let moments = finding.when.map(|When { began_us, noticed_us }| {
        let noticed = moment(noticed_us, format!("{checker}: {}", finding.message));
        let began = moment(began_us, format!("from here on: {checker}"));
        std::iter::once(began).filter(move |_| began_us < noticed_us).chain([noticed])
    });
    moments.into_iter().flatten()
}

/// Describes a fact that a member reported. `durable` is the last log index that the member reported as durable. `None`
/// if the fact needs no row.
pub(super) fn of_member(fact: &Fact, durable: &mut u64) -> Option<(Importance, String)> {
    Some(match fact {
        Fact::Role { role, term } => (Importance::Turn, format!("{} of term {term}", word(*role))),
        Fact::Started { term, last_log, applied, .. } => {
            *durable = last_log.index;
            let text =
                format!("starts in term {term}: log to {}, applied {applied}", last_log.index);
            (Importance::Turn, text)
        }
        Fact::Stopped => (Importance::Turn, "stops".to_owned()),
        Fact::Snapshot { last, installed: true } => {
            (Importance::Detail, format!("installs a snapshot up to {}", last.index))
        }
        Fact::Snapshot { last, installed: false } => {
            (Importance::Detail, format!("has a snapshot up to {}", last.index))
        }
        Fact::Voted { term, candidate } => {
            (Importance::Detail, format!("votes for {candidate} in term {term}"))
        }
        Fact::Truncated { last } => {
            (Importance::Detail, format!("cuts its log after {}", last.index))
        }
        Fact::Membership { index, voters, .. } => {
            (Importance::Detail, format!("voters are {voters:?} from {index} on"))
        }
        Fact::Durable { last } if last.index > *durable => {
            *durable = last.index;
            (Importance::Tick, format!("durable to {}", last.index))
        }
        Fact::Damaged => (Importance::Turn, "has a damaged or replaced disk".to_owned()),
        Fact::AtRisk { last, file, from } => {
            let text = format!(
                "reports its log durable to {}, but {file} is not durable from byte {from} on",
                last.index
            );
            (Importance::Turn, text)
        }
        Fact::Acknowledged { term, leader } => {
            (Importance::Detail, format!("stores {leader} as the leader of term {term}"))
        }
        Fact::ReadGranted { last } => {
            (Importance::Tick, format!("grants read index {}", last.index))
        }
        Fact::ReadAnswered { last } => {
            (Importance::Tick, format!("receives read index {}", last.index))
        }
        Fact::Durable { .. }
        | Fact::ReadBegun
        | Fact::ReadAsked
        | Fact::Appended { .. }
        | Fact::Committed { .. }
        | Fact::Applied { .. }
        | Fact::Purged { .. } => return None,
    })
}

/// Describes an event other than `Event::Observed`. `None` if the event concerns neither the evidence nor the members.
fn of_event(event: &Event, evidence: &Evidence) -> Option<(Actor, Importance, String)> {
    Some(match event {
        Event::Watch(line) if evidence.watches.contains(&line.watch) => {
            let weight = match line.record {
                WatchRecord::Events { .. } | WatchRecord::Progress { .. } => Importance::Tick,
                _ => Importance::Detail,
            };
            let text = format!("member {}: {}", line.member, descriptions::record(&line.record));
            (Actor::Watch(line.watch), weight, text)
        }
        Event::Leader(line) if evidence.streams.contains(&line.stream) => {
            let text = format!("member {}: {} leads {}", line.member, line.key, line.election);
            (Actor::Stream(line.stream), Importance::Detail, text)
        }
        Event::Applied(applied) => {
            let (index, revision) = (applied.index, applied.revision);
            let (weight, op) = match applied.op.filter(|op| evidence.operations.contains(op)) {
                Some(op) => (Importance::Detail, format!(" (operation {op})")),
                None => (Importance::Tick, String::new()),
            };
            let text = format!("applies {index}: revision {revision}{op}");
            (Actor::Member(applied.member), weight, text)
        }
        Event::CompactedAt { member, revision, .. } => {
            (Actor::Member(*member), Importance::Detail, format!("compacts up to {revision}"))
        }
        Event::Upkeep(line) => {
            (Actor::Member(line.member), Importance::Detail, descriptions::upkeep(&line.record))
        }
        Event::Healed { .. } => {
            (Actor::Faults, Importance::Turn, "everything is healed".to_owned())
        }
        Event::Began { .. }
        | Event::Watch(_)
        | Event::Leader(_)
        | Event::Lease(_)
        | Event::Access(_)
        | Event::Observed(_)
        | Event::Invoke { .. }
        | Event::Ok { .. }
        | Event::Fail { .. }
        | Event::Info { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use jepsen_like::observation::Observation;

    use super::*;
    use crate::run::{Outage, Place};

    #[test]
    fn distance_is_measured_to_the_nearest_anchor() {
        let moment = |at, until| Moment {
            until,
            ..Moment::new(at, Actor::Faults, Importance::Turn, String::new())
        };
        let anchors = [100, 200];
        assert_eq!(moment(90, 90).distance(&anchors), 10);
        assert_eq!(moment(120, 120).distance(&anchors), 20);
        assert_eq!(moment(190, 250).distance(&anchors), 0);
        assert_eq!(moment(260, 900).distance(&anchors), 60);
        assert_eq!(moment(1, 1).distance(&[]), Micros::MAX);
    }

    #[test]
    fn an_election_event_lasts_until_the_leadership_ends() {
        let (mut leads, mut moments) = (BTreeMap::new(), Vec::new());
        for (time, role) in [(1, Role::Leader), (5, Role::Follower), (9, Role::Leader)] {
            let fact = Fact::Role { role, term: time };
            let event = Event::Observed(Observation { time, member: 2, fact });
            lead(&mut leads, &event, &mut moments);
            moments.push(Moment::new(time, Actor::Member(2), Importance::Turn, String::new()));
        }
        assert_eq!(moments.iter().map(|moment| moment.until).collect::<Vec<_>>(), [5, 5, 9]);
        assert_eq!(leads, [(2, 2)].into());
    }

    #[test]
    fn a_pause_has_an_end_event_but_a_kill_does_not() {
        let fault = |outage, text: &str| FaultRecord {
            from: std::time::Duration::from_secs(1),
            to: Some(std::time::Duration::from_secs(2)),
            place: Place::Process,
            member: Some(3),
            outage: Some(outage),
            text: text.to_owned(),
        };
        let words = |outage, text| -> Vec<String> {
            of_fault(&fault(outage, text), 9_000_000).map(|moment| moment.text).collect()
        };
        assert_eq!(words(Outage::Killed, "killed"), ["member 3 killed"]);
        let paused = words(Outage::Paused, "paused");
        assert_eq!(paused, ["begin: member 3 paused", "end: member 3 paused"]);
    }
}
