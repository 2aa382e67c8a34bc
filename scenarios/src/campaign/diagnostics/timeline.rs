//! Builds the timeline of a run: findings, faults, members, clients and watches as lanes.

use std::collections::{BTreeMap, BTreeSet};

use jepsen_like::history::{ClientId, Event, Operation, Outcome, WatchRecord};
use jepsen_like::observation::{Fact, Role};
use reports::{Bar, Finding, Lane, LaneGroup, Mark, Tone, When};

use super::descriptions::{self, answer, clip, record};
use super::micros;
use crate::run::{FaultRecord, Judged, Place, Ran};

/// Lane limits that keep the timeline readable.
const CLIENT_LANES_MAX: usize = 40;
const WATCH_LANES_MAX: usize = 12;
/// The maximum length of a lane's name, in characters.
const NAME_LETTERS_MAX: usize = 21;

/// Returns the lanes from top to bottom, and a description of the omitted lanes.
pub(super) fn of(ran: &Ran, judged: &Judged, end_us: u64) -> (Vec<Lane>, Vec<String>) {
    let mut lanes: Vec<Lane> = finding_lane(&judged.findings).into_iter().collect();
    lanes.extend(fault_lanes(&ran.faults, end_us));
    lanes.extend((1..=ran.members.len()).map(|member| member_lane(member, ran, end_us)));
    let (clients, more_clients) = few(client_lanes(ran, judged), CLIENT_LANES_MAX);
    let (watches, more_watches) = few(watch_lanes(ran, judged, end_us), WATCH_LANES_MAX);
    lanes.extend(clients.into_iter().chain(watches));
    let left_out = [("lanes of clients", more_clients), ("lanes of watches", more_watches)]
        .into_iter()
        .filter(|(_, more)| *more > 0)
        .map(|(what, more)| format!("{what} ({more})"));
    (lanes, left_out.collect())
}

/// A lane that shows when each finding began and when it was noticed. `None` if no finding has a time.
fn finding_lane(findings: &[Finding]) -> Option<Lane> {
    let (mut bars, mut marks) = (Vec::new(), Vec::new());
    for Finding { checker, message, when, .. } in findings {
        let Some(When { began_us, noticed_us }) = *when else { continue };
        let (tone, title) = (Tone::Witness, clip(&format!("{checker}: {message}")));
        if began_us < noticed_us {
            let (label, title) = (checker.clone(), title.clone());
            bars.push(Bar { from_us: began_us, to_us: Some(noticed_us), tone, label, title });
        }
        marks.push(Mark { at_us: noticed_us, tone, title });
    }
    let lane = Lane { group: LaneGroup::Finding, name: "found".to_owned(), bars, marks };
    (!lane.marks.is_empty()).then_some(lane)
}

fn fault_lanes(faults: &[FaultRecord], end_us: u64) -> impl Iterator<Item = Lane> {
    let places = [(Place::Network, "network"), (Place::Disk, "disk"), (Place::Process, "process")];
    let lanes = places.map(|(place, name)| {
        let here = faults.iter().filter(|fault| fault.place == place);
        let bars = here.map(|fault| fault_bar(fault, end_us)).collect();
        Lane { group: LaneGroup::Fault, name: name.to_owned(), bars, marks: Vec::new() }
    });
    lanes.into_iter().filter(|lane| !lane.bars.is_empty())
}

fn fault_bar(fault: &FaultRecord, end_us: u64) -> Bar {
    let from_us = micros(fault.from);
    let to_us = fault.to.map_or(end_us, micros);
    let label = descriptions::fault(fault);
    let title =
        format!("{label}, {} s to {} s", reports::seconds(from_us), reports::seconds(to_us));
    Bar { from_us, to_us: Some(to_us), tone: Tone::Fault, label, title }
}

/// Builds a lane with the Raft roles that the member reported. Downtimes and pauses are drawn over the roles.
fn member_lane(member: usize, ran: &Ran, end_us: u64) -> Lane {
    let mut bars: Vec<Bar> = Vec::new();
    let mut marks = Vec::new();
    for event in &ran.history.events {
        let Event::Observed(seen) = event else { continue };
        if seen.member != member as u64 {
            continue;
        }
        match &seen.fact {
            Fact::Role { role, term } => {
                close(&mut bars, seen.time);
                bars.push(role_bar(*role, *term, seen.time));
            }
            Fact::Stopped => close(&mut bars, seen.time),
            Fact::Started { applied, last_log, .. } => {
                let title = format!("started: applied {applied}, log to {}", last_log.index);
                marks.push(Mark { at_us: seen.time, tone: Tone::Quiet, title });
            }
            Fact::Snapshot { last, .. } => {
                let title = format!("snapshot up to {}", last.index);
                marks.push(Mark { at_us: seen.time, tone: Tone::Quiet, title });
            }
            _ => {}
        }
    }
    close(&mut bars, end_us);
    let is_down =
        |fault: &&FaultRecord| fault.place == Place::Process && fault.member == Some(member);
    bars.extend(ran.faults.iter().filter(is_down).map(|fault| Bar {
        from_us: micros(fault.from),
        to_us: Some(fault.to.map_or(end_us, micros)),
        tone: Tone::Down,
        label: fault.text.clone(),
        title: fault.text.clone(),
    }));
    Lane { group: LaneGroup::Member, name: format!("member {member}"), bars, marks }
}

fn close(bars: &mut [Bar], at_us: u64) {
    if let Some(last) = bars.last_mut() {
        last.to_us.get_or_insert(at_us);
    }
}

fn role_bar(role: Role, term: u64, from_us: u64) -> Bar {
    let (tone, word) = match role {
        Role::Leader => (Tone::Leader, "leader"),
        Role::Candidate => (Tone::Candidate, "candidate"),
        Role::Follower | Role::Learner => (Tone::Follower, "follower"),
    };
    let title = format!("{word} of term {term} from {} s", reports::seconds(from_us));
    Bar { from_us, to_us: None, tone, label: format!("t{term}"), title }
}

/// Builds the timeline lanes of clients. Clients that are active one after another share a lane. One lane per client
/// would be too many, because a client is replaced by a new one after each unknown outcome.
fn client_lanes(ran: &Ran, judged: &Judged) -> Vec<Lane> {
    let witnesses: BTreeSet<u64> = judged.witnesses.iter().copied().collect();
    let is_witness = |operation: &Operation<'_>| witnesses.contains(&operation.op);
    let operations = ran.history.operations().list;
    let places = places(&operations);
    let mut lanes: BTreeMap<usize, Vec<Operation<'_>>> = BTreeMap::new();
    for operation in operations {
        lanes.entry(places[&operation.client]).or_default().push(operation);
    }
    let lane = |operations: Vec<Operation<'_>>| {
        let clients = operations.iter().map(|it| it.client).collect();
        let involved = operations.iter().filter(|it| is_witness(it)).map(|it| it.client).collect();
        let bars = operations.iter().map(|it| operation_bar(it, is_witness(it))).collect();
        Lane { group: LaneGroup::Client, name: names(&clients, &involved), bars, marks: Vec::new() }
    };
    lanes.into_values().map(lane).collect()
}

/// The lane of each client. A client occupies its lane from its first call to the end of its last operation.
fn places(operations: &[Operation<'_>]) -> BTreeMap<ClientId, usize> {
    let mut spans: BTreeMap<ClientId, (u64, u64)> = BTreeMap::new();
    for operation in operations {
        let end = operation.end.unwrap_or(u64::MAX);
        let span = spans.entry(operation.client).or_insert((operation.call, end));
        span.1 = span.1.max(end);
    }
    let mut order: Vec<(&ClientId, &(u64, u64))> = spans.iter().collect();
    order.sort_by_key(|(client, (from, _))| (*from, **client));
    let mut ends: Vec<u64> = Vec::new();
    let mut places = BTreeMap::new();
    for (client, (from, to)) in order {
        let place = ends.iter().position(|end| end <= from).unwrap_or(ends.len());
        ends.resize(ends.len().max(place + 1), 0);
        ends[place] = *to;
        places.insert(*client, place);
    }
    places
}

/// Builds a lane's name from as many client IDs as fit. Clients that are involved in the violation (`witnesses`) come
/// first.
fn names(clients: &BTreeSet<ClientId>, witnesses: &BTreeSet<ClientId>) -> String {
    let mut clients: Vec<&ClientId> = clients.iter().collect();
    clients.sort_by_key(|client| !witnesses.contains(client));
    let words: Vec<String> = clients.iter().map(ToString::to_string).collect();
    let mut shown = words.len();
    let all = |shown: usize| {
        let more = if shown < words.len() { ", .." } else { "" };
        format!("client {}{more}", words[..shown].join(", "))
    };
    while shown > 1 && all(shown).len() > NAME_LETTERS_MAX {
        shown -= 1;
    }
    all(shown)
}

/// Keeps at most `lanes_max` lanes, preferring lanes that show evidence of the violation. Also returns the number of
/// omitted lanes.
fn few(lanes: Vec<Lane>, lanes_max: usize) -> (Vec<Lane>, usize) {
    let bears_witness = |lane: &Lane| {
        lane.bars.iter().any(|bar| bar.tone == Tone::Witness)
            || lane.marks.iter().any(|mark| mark.tone == Tone::Witness)
    };
    let more = lanes.len().saturating_sub(lanes_max);
    let mut lanes: Vec<(usize, Lane)> = lanes.into_iter().enumerate().collect();
    lanes.sort_by_key(|(_, lane)| !bears_witness(lane));
    lanes.truncate(lanes_max);
    lanes.sort_by_key(|(place, _)| *place);
    (lanes.into_iter().map(|(_, lane)| lane).collect(), more)
}

fn operation_bar(operation: &Operation<'_>, is_witness: bool) -> Bar {
    let (tone, result) = match operation.outcome {
        Outcome::Ok(response) => (Tone::Good, answer(response)),
        Outcome::Fail(refusal) => (Tone::Refused, format!("refused: {:?}", refusal.kind)),
        Outcome::Info(Some(info)) => (Tone::Unknown, format!("unknown: {:?}", info.kind)),
        Outcome::Info(None) => (Tone::Unknown, "never ended".to_owned()),
    };
    let tone = if is_witness { Tone::Witness } else { tone };
    let title = format!(
        "operation {} of client {} at member {}: {} -> {}, {} s",
        operation.op,
        operation.client,
        operation.member,
        clip(&operation.request.to_string()),
        clip(&result),
        reports::seconds(operation.call)
    );
    let label = operation.op.to_string();
    Bar { from_us: operation.call, to_us: operation.end, tone, label, title }
}

fn watch_lanes(ran: &Ran, judged: &Judged, end_us: u64) -> Vec<Lane> {
    let mut lanes: BTreeMap<u64, Lane> = BTreeMap::new();
    for event in &ran.history.events {
        let Event::Watch(line) = event else { continue };
        let lane = lanes.entry(line.watch).or_insert_with(|| Lane {
            group: LaneGroup::Watch,
            name: format!("watch {}", line.watch),
            bars: Vec::new(),
            marks: Vec::new(),
        });
        let tone = match &line.record {
            _ if judged.times.contains(&line.time) => Tone::Witness,
            WatchRecord::Events { .. } => Tone::Event,
            WatchRecord::Canceled { .. } | WatchRecord::Broken { .. } => Tone::Refused,
            _ => Tone::Quiet,
        };
        let title = format!("member {}: {}", line.member, clip(&record(&line.record)));
        lane.marks.push(Mark { at_us: line.time.min(end_us), tone, title });
    }
    lanes.into_values().collect()
}

#[cfg(test)]
mod tests {
    use jepsen_like::history::{PutRequest, Request};

    use super::*;

    #[test]
    fn a_client_that_pauses_keeps_its_lane_and_one_that_is_done_leaves_it() {
        let request = Request::Put(PutRequest::default());
        let operation = |client, call, end| Operation {
            op: call,
            client,
            member: 1,
            call,
            end,
            request: &request,
            outcome: Outcome::Info(None),
        };
        let operations = [
            operation(7, 0, Some(10)),
            operation(8, 20, Some(30)),
            operation(7, 40, Some(50)),
            operation(9, 60, None),
            operation(6, 70, Some(80)),
        ];
        assert_eq!(places(&operations), [(6, 1), (7, 0), (8, 1), (9, 0)].into());
    }

    #[test]
    fn a_lane_name_lists_clients_with_evidence_first() {
        assert_eq!(names(&[3, 5].into(), &BTreeSet::new()), "client 3, 5");
        let many = (1..=30).collect();
        assert_eq!(names(&many, &[14].into()), "client 14, 1, 2, ..");
    }

    #[test]
    fn lanes_with_evidence_are_kept_first() {
        let lane = |number: u64, tone| Lane {
            group: LaneGroup::Watch,
            name: number.to_string(),
            bars: Vec::new(),
            marks: vec![Mark { at_us: 1, tone, title: String::new() }],
        };
        let all = [Tone::Event, Tone::Event, Tone::Event, Tone::Witness];
        let lanes: Vec<Lane> = (0..).zip(all).map(|(number, tone)| lane(number, tone)).collect();
        let (kept, more) = few(lanes, 2);
        assert_eq!(kept.iter().map(|lane| lane.name.as_str()).collect::<Vec<_>>(), ["0", "3"]);
        assert_eq!(more, 2);
    }
}
