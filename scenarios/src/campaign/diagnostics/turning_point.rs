//! Describes the moment at which a failure became inevitable, and the events in the members then.

use jepsen_like::history::{Event, History, Micros};
use jepsen_like::observation::Fact;
use reports::{Section, Table, seconds};

use super::descriptions::{self, clip};
use super::{micros, table_events};
use crate::turning_point::{BRANCHES, TurningPoint};

/// A random delay is drawn before the event that it delays, so the table continues this long after the moment.
const AFTERWARDS: Micros = 20_000;
const ROWS_MAX: usize = 60;

pub(crate) fn sections(found: &TurningPoint, history: &History) -> Vec<Section> {
    let rows = found.trials.iter().map(|(at, (failed, ran))| {
        vec![format!("{} s", seconds(micros(*at))), format!("{failed} of {ran}")]
    });
    let columns = vec!["other random choices from".to_owned(), "reruns that fail".to_owned()];
    let inevitable = micros(found.inevitable);
    let mut sections = vec![Section {
        title: match found.avoidable {
            Some(from) if !found.is_precise() => format!(
                "The search ended early: the failure became inevitable between {} s and {} s",
                seconds(micros(from)),
                seconds(inevitable)
            ),
            Some(_) => format!("The failure became inevitable at {} s", seconds(inevitable)),
            None => "The failure is inevitable from the start of the script".to_owned(),
        },
        note: format!("A failure counts as inevitable if {BRANCHES} of {BRANCHES} reruns have it."),
        table: Table { columns, rows: rows.collect() },
    }];
    let from = found.avoidable.filter(|_| found.is_precise());
    let events = from.map(|from| events(history, micros(from), inevitable));
    sections.extend(events.filter(|section| !section.table.rows.is_empty()));
    sections
}

fn events(history: &History, from: Micros, to: Micros) -> Section {
    let near =
        history.events.iter().filter(|event| (from..=to + AFTERWARDS).contains(&event.time()));
    let rows = near.filter_map(|event| {
        let (who, what) = describe(event)?;
        Some(vec![format!("{} s", seconds(event.time())), who, clip(&what)])
    });
    Section {
        title: "Events at that moment".to_owned(),
        note: format!("At most {ROWS_MAX} events, until {} ms later.", AFTERWARDS / 1_000),
        table: Table {
            columns: ["time", "where", "event"].map(str::to_owned).into(),
            rows: rows.take(ROWS_MAX).collect(),
        },
    }
}

fn describe(event: &Event) -> Option<(String, String)> {
    Some(match event {
        Event::Observed(seen) => (format!("member {}", seen.member), fact(&seen.fact)?),
        Event::Invoke { op, member, request, .. } => {
            (format!("operation {op}"), format!("{request} -> member {member}"))
        }
        Event::Ok { op, response, .. } => {
            (format!("operation {op}"), format!("<- {}", descriptions::answer(response).trim()))
        }
        _ => return None,
    })
}

fn fact(fact: &Fact) -> Option<String> {
    Some(match fact {
        Fact::Appended { from, last } => format!("appends {} to {}", from.index, last.index),
        Fact::Committed { last } => format!("commits up to {}", last.index),
        Fact::Applied { entry, .. } => format!("applies {}", entry.index),
        Fact::Purged { last } => format!("purges its log up to {}", last.index),
        Fact::ReadBegun => "begins a read-index round".to_owned(),
        Fact::ReadAsked => "asks for a read index".to_owned(),
        other => table_events::of_member(other, &mut 0)?.1,
    })
}
