//! Shows the state and the log of the member that a finding concerns.

use jepsen_like::history::{Event, History, MemberId, Micros};
use jepsen_like::observation::Fact;
use reports::{Section, Table, When, seconds};

use super::descriptions::{clip, line};
use super::{member_table, micros, table_events};
use crate::run::{Judged, Ran};

/// The time from the finding to the second state.
const AFTER_US: Micros = 150_000;
const LINES_BEFORE: usize = 40;
const LINES_AFTER: usize = 10;

pub(super) fn of(ran: &Ran, judged: &Judged, when: When) -> [Section; 2] {
    let (member, reason) = choose(ran, judged, when.noticed_us);
    [
        Section {
            title: format!("Member {member} before and after the finding"),
            note: reason.to_owned(),
            table: states(ran, member, when),
        },
        Section {
            title: format!("Log of member {member}"),
            note: "The requests that it received and its Raft events around the finding."
                .to_owned(),
            table: log(&ran.history, member, when.noticed_us),
        },
    ]
}

fn choose(ran: &Ran, judged: &Judged, noticed: Micros) -> (MemberId, &'static str) {
    let named = judged.findings.first().and_then(|finding| named_member(&finding.message));
    if let Some(member) = named.filter(|it| (1..=ran.members.len() as MemberId).contains(it)) {
        return (member, "The finding names this member.");
    }
    let operations = ran.history.operations().list;
    match operations.iter().rfind(|it| it.call <= noticed && judged.witnesses.contains(&it.op)) {
        Some(operation) => (operation.member, "This member received a request in the evidence."),
        None => (1, "The finding names no single member, so this is the first one."),
    }
}

fn named_member(message: &str) -> Option<MemberId> {
    let mut rests = message.split("member ").skip(1);
    rests.find_map(|rest| rest.split(|it: char| !it.is_alphanumeric()).next()?.parse().ok())
}

fn states(ran: &Ran, member: MemberId, when: When) -> Table {
    let from = when.began_us.saturating_sub(1);
    let to = (when.noticed_us + AFTER_US).min(micros(ran.simulated));
    let [before, after] = [from, to].map(|at| member_table::table_at(ran, at));
    let number = member.to_string();
    let cell = |table: &Table, name: &String| {
        let column = table.columns.iter().position(|column| column == name);
        let row = table.rows.iter().find(|row| row.first() == Some(&number));
        row.zip(column).map(|(row, column)| row[column].clone()).unwrap_or_default()
    };
    let only_before = before.columns.iter().filter(|name| !after.columns.contains(name));
    let names = after.columns.iter().skip(1).chain(only_before);
    let rows = names.map(|name| vec![name.clone(), cell(&before, name), cell(&after, name)]);
    let columns = vec![
        "state".to_owned(),
        format!("before {} s", seconds(when.began_us)),
        format!("at {} s", seconds(to)),
    ];
    Table { columns, rows: rows.collect() }
}

fn log(history: &History, member: MemberId, noticed: Micros) -> Table {
    let row = |event: &Event| Some(vec![seconds(event.time()), clip(&describe(event, member)?)]);
    let before = history.events.iter().rev().filter(|event| event.time() <= noticed);
    let after = history.events.iter().filter(|event| event.time() > noticed);
    let mut rows: Vec<Vec<String>> = before.filter_map(row).take(LINES_BEFORE).collect();
    rows.reverse();
    rows.push(vec![seconds(noticed), "*** the finding ***".to_owned()]);
    rows.extend(after.filter_map(row).take(LINES_AFTER));
    Table { columns: vec!["s".to_owned(), "event".to_owned()], rows }
}

fn describe(event: &Event, only: MemberId) -> Option<String> {
    match event {
        Event::Invoke { member, .. } | Event::CompactedAt { member, .. } if *member == only => {
            line(event)
        }
        Event::Applied(entry) if entry.member == only => {
            let op = entry.op.map(|op| format!(" (operation {op})")).unwrap_or_default();
            let (index, term, revision) = (entry.index, entry.term, entry.revision);
            Some(format!("applies {index} of term {term}: revision {revision}{op}"))
        }
        Event::Observed(seen) if seen.member == only => match &seen.fact {
            Fact::Appended { from, last } => {
                Some(format!("appends {} to {} of term {}", from.index, last.index, last.term))
            }
            Fact::Committed { last } => Some(format!("committed to {}", last.index)),
            Fact::Purged { last } => Some(format!("purges its log up to {}", last.index)),
            fact => table_events::of_member(fact, &mut 0).map(|(_, text)| text),
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use reports::Finding;

    use super::*;
    use crate::campaign::diagnostics::tests::run;

    #[test]
    fn the_named_member_is_shown_before_and_after_the_finding() {
        let (_, ran, mut judged) = run("clients 1\nduration 2s\nat 1s kill 2");
        judged.findings =
            vec![Finding::new("test", "a member failed: member 2, not member 3".to_owned())];
        let [state, log] = of(&ran, &judged, When::at(micros(ran.faults[0].from)));
        assert_eq!(log.title, "Log of member 2");
        let role = &state.table.rows[0];
        assert!(role[0] == "role" && role[1] != "down" && role[2] == "down", "{role:?}");
        let events: Vec<&str> = log.table.rows.iter().map(|row| row[1].as_str()).collect();
        let finding = events.iter().position(|event| event.contains("the finding")).unwrap();
        assert!(events[..finding].contains(&"stops"), "{events:?}");
        assert!(events.iter().any(|event| event.starts_with("applies")), "{events:?}");
        assert!(!events.iter().any(|event| event.contains("member 1")), "{events:?}");
    }
}
