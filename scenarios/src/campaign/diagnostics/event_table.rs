//! Builds the event table of a run: the evidence (the operations and events that prove a violation), and what happened
//! to the members meanwhile.
//!
//! The number of rows is limited. Events are selected by `Importance`, evidence first. Among equally important
//! events, those closest in time to the evidence are selected first.

use std::collections::{BTreeMap, BTreeSet};

use jepsen_like::history::Micros;
use reports::{Plot, PlotRow, seconds};

use super::descriptions::{self, clip};
use super::micros;
use super::roles::Roles;
use super::table_events::{self, Actor, Importance, Moment};
use crate::run::{FaultRecord, Judged, Ran};

/// The usual maximum number of rows. A longer table would be hard to read.
const ROWS_MAX: usize = 30;
/// The maximum number of rows if the events that prove the violation need more than `ROWS_MAX`.
const WITNESS_ROWS_MAX: usize = 60;
/// The maximum number of rows for each of the two lowest levels, `Importance::Beside` and `Importance::Tick`.
const TICKS_MAX: usize = 6;
/// How long before the first evidence of the violation the table may start. The table's header shows the state at the
/// first row.
const LEAD: Micros = 2_000_000;
/// After the last evidence of the violation, the time window for including events (`Importance::reach`) shrinks by this
/// factor.
const AFTERWARDS: Micros = 10;
/// The maximum length of a cell that combines simultaneous events.
const CELL_BYTES_MAX: usize = 200;
/// The maximum number of columns for clients and watches. If the evidence involves more of them, they share one column.
const WITNESS_COLUMNS_MAX: usize = 3;

/// Builds the event table of a failed run. If no particular events prove the failure, the table shows the events near
/// the time `end`.
pub(super) fn of(ran: &Ran, judged: &Judged, end: Micros) -> Plot {
    let mut moments = table_events::of(ran, judged);
    let mut anchors: Vec<Micros> =
        moments.iter().filter(|moment| moment.is_witness()).map(|moment| moment.at).collect();
    if anchors.is_empty() {
        anchors.push(end);
    }
    anchors.sort_unstable();
    share_column(&mut moments);
    let actors = actors(&moments, ran.members.len());
    let (rows, left_out) = rows(&moments, &anchors, &actors);
    let begin = rows.first().map_or(0, |row| row.at_us);
    let roles = Roles::of(&ran.history);
    let heads = actors.iter().map(|actor| match actor {
        Actor::Member(member) => roles.name(*member, begin),
        Actor::Faults => faults(&ran.faults, begin),
        _ => actor.to_string(),
    });
    Plot { actors: heads.collect(), rows, left_out }
}

/// Merges clients and watches into one column if there are too many.
fn share_column(moments: &mut [Moment]) {
    let witnesses: BTreeSet<Actor> =
        moments.iter().map(|moment| moment.actor).filter(Actor::is_user).collect();
    if witnesses.len() <= WITNESS_COLUMNS_MAX {
        return;
    }
    for moment in moments.iter_mut().filter(|moment| moment.actor.is_user()) {
        moment.text = format!("{}: {}", moment.actor, moment.text);
        moment.actor = Actor::Users;
    }
}

/// Returns the columns of the table: one for each member, one for faults, and one for every other source of `moments`.
fn actors(moments: &[Moment], members: usize) -> Vec<Actor> {
    let mut actors: BTreeSet<Actor> = moments.iter().map(|moment| moment.actor).collect();
    actors.extend((1..=members as u64).map(Actor::Member));
    actors.insert(Actor::Faults);
    actors.into_iter().collect()
}

/// Selects the rows near `anchors`, the sorted times of the violation's evidence. Also returns how many important
/// events did not fit.
fn rows(moments: &[Moment], anchors: &[Micros], actors: &[Actor]) -> (Vec<PlotRow>, u64) {
    let mut near: Vec<(Importance, Micros, usize)> = Vec::new();
    let start = anchors.first().map_or(0, |first| first.saturating_sub(LEAD));
    for (place, moment) in moments.iter().enumerate().filter(|(_, moment)| moment.at >= start) {
        let distance = moment.distance(anchors);
        // Events after the last evidence cannot have caused the violation. The table shows them only within a shorter
        // time, as consequences.
        let is_late = anchors.last().is_some_and(|last| moment.at > *last);
        let reach = moment.weight.reach() / if is_late { AFTERWARDS } else { 1 };
        if distance <= reach {
            near.push((moment.weight, distance, place));
        }
    }
    near.sort_unstable();
    let (mut rows, mut left_out) = (Vec::new(), 0);
    let mut lesser: BTreeMap<Importance, usize> = BTreeMap::new();
    for (weight, _, place) in near {
        let moment = &moments[place];
        let room = if moment.is_witness() { WITNESS_ROWS_MAX } else { ROWS_MAX };
        if weight >= Importance::Beside {
            let count = lesser.entry(weight).or_default();
            *count += 1;
            if *count <= TICKS_MAX {
                put(&mut rows, moment, actors, room);
            }
        } else if !put(&mut rows, moment, actors, room) {
            left_out += 1;
        }
    }
    rows.sort_by_key(|row| row.at_us);
    (joined(rows), left_out)
}

/// Merges consecutive rows that are in the same millisecond and fill the same single column. Rows with evidence of the
/// violation are never merged.
fn joined(rows: Vec<PlotRow>) -> Vec<PlotRow> {
    let only = |row: &PlotRow| {
        let mut filled = (0..row.cells.len()).filter(|column| !row.cells[*column].is_empty());
        filled.next().filter(|_| filled.next().is_none() && !row.is_witness)
    };
    let mut joined: Vec<PlotRow> = Vec::new();
    for row in rows {
        match (joined.last_mut(), only(&row)) {
            (Some(last), Some(column))
                if only(last) == Some(column) && last.at_us / 1_000 == row.at_us / 1_000 =>
            {
                last.cells[column].push_str("; ");
                last.cells[column].push_str(&row.cells[column]);
            }
            _ => joined.push(row),
        }
    }
    joined
}

/// Adds the event to the row of its time, or to a new row. Returns false if there is no room for a new row.
fn put(rows: &mut Vec<PlotRow>, moment: &Moment, actors: &[Actor], room: usize) -> bool {
    let Ok(column) = actors.binary_search(&moment.actor) else { return false };
    let is_free = |row: &&mut PlotRow| {
        row.at_us == moment.at && row.cells[column].len() + moment.text.len() <= CELL_BYTES_MAX
    };
    if let Some(row) = rows.iter_mut().find(is_free) {
        let cell = &mut row.cells[column];
        cell.push_str(if cell.is_empty() { "" } else { "; " });
        cell.push_str(&moment.text);
        row.is_witness |= moment.is_witness();
        return true;
    }
    if rows.len() >= room {
        return false;
    }
    let mut cells = vec![String::new(); actors.len()];
    cells[column].clone_from(&moment.text);
    rows.push(PlotRow { at_us: moment.at, is_witness: moment.is_witness(), cells });
    true
}

/// The header of the column for faults. It names the faults that began before the first row and were still active.
fn faults(faults: &[FaultRecord], begin: Micros) -> String {
    let active: Vec<String> = faults
        .iter()
        .filter(|fault| micros(fault.from) < begin && fault.to.is_none_or(|to| micros(to) >= begin))
        .map(|fault| {
            format!("{} since {} s", descriptions::fault(fault), seconds(micros(fault.from)))
        })
        .collect();
    match &active[..] {
        [] => Actor::Faults.to_string(),
        _ => clip(&format!("{} ({})", Actor::Faults, active.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(at: Micros, actor: Actor, weight: Importance) -> Moment {
        Moment::new(at, actor, weight, format!("{weight:?} {at}"))
    }

    fn plot(moments: &[Moment]) -> (Vec<PlotRow>, u64) {
        let anchors: Vec<Micros> =
            moments.iter().filter(|moment| moment.is_witness()).map(|moment| moment.at).collect();
        rows(moments, &anchors, &actors(moments, 3))
    }

    #[test]
    fn evidence_gets_rows_before_all_other_events() {
        let mut moments: Vec<Moment> =
            (0..500).map(|at| moment(at, Actor::Faults, Importance::Turn)).collect();
        moments.extend((1_000..1_040).map(|at| moment(at, Actor::Client(7), Importance::Witness)));
        let (rows, left_out) = plot(&moments);
        assert_eq!(rows.len(), 40);
        assert!(rows.iter().all(|row| row.is_witness));
        assert_eq!(left_out, 500);
    }

    #[test]
    fn remaining_rows_are_chosen_by_weight_and_then_by_distance() {
        let mut moments = vec![moment(1_000_000, Actor::Client(7), Importance::Witness)];
        moments.push(moment(900_000, Actor::Faults, Importance::Turn));
        let ticks = (0..400).map(|at| moment(999_000 + at, Actor::Member(1), Importance::Tick));
        moments.extend(ticks);
        let (rows, left_out) = plot(&moments);
        let times: Vec<Micros> = rows.iter().map(|row| row.at_us).collect();
        assert_eq!(times, [900_000, 999_394, 1_000_000]);
        let ticks: Vec<String> = (999_394..999_400).map(|at| format!("Tick {at}")).collect();
        assert_eq!(rows[1].cells[1], ticks.join("; "), "within a millisecond");
        assert_eq!(left_out, 0, "routine events do not count as omitted");
    }

    #[test]
    fn simultaneous_events_share_a_row() {
        let mut moments = vec![
            moment(5, Actor::Client(7), Importance::Witness),
            moment(5, Actor::Faults, Importance::Turn),
            moment(5, Actor::Faults, Importance::Turn),
        ];
        let (rows, _) = plot(&moments);
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0].cells, ["Witness 5", "", "", "", "Turn 5; Turn 5"]);
        moments[1].text = "long".repeat(60);
        assert_eq!(plot(&moments).0.len(), 2, "a text too long for the cell gets its own row");
    }

    #[test]
    fn a_long_fault_gets_a_row_if_evidence_falls_within_it() {
        let fault =
            Moment { until: 90_000_000, ..moment(11_000_000, Actor::Faults, Importance::Turn) };
        let witness = |at| moment(at, Actor::Client(7), Importance::Witness);
        let count = |first| plot(&[witness(first), fault.clone(), witness(80_000_000)]).0.len();
        assert_eq!(count(1_000_000), 3);
        // A fault that began long before the first evidence has no row. The header names it instead.
        assert_eq!(count(79_000_000), 2);
    }

    #[test]
    fn the_header_names_faults_that_began_before_the_table() {
        let second = std::time::Duration::from_secs(1);
        let fault = |from: u32, to: Option<u32>| FaultRecord {
            from: second * from,
            to: to.map(|to| second * to),
            place: crate::run::Place::Network,
            member: None,
            outage: None,
            text: format!("cut {from}"),
        };
        let all = [fault(1, Some(2)), fault(2, Some(9)), fault(3, None), fault(6, None)];
        assert_eq!(faults(&all, 5_000_000), "faults (cut 2 since 2.000 s, cut 3 since 3.000 s)");
        assert_eq!(faults(&all, 500_000), "faults");
    }

    #[test]
    fn events_after_the_evidence_have_a_shorter_time_window() {
        let at = |at| {
            let witness = moment(10_000_000, Actor::Client(7), Importance::Witness);
            plot(&[witness, moment(at, Actor::Member(1), Importance::Turn)]).0.len()
        };
        assert_eq!([8_000_000, 10_200_000, 12_000_000].map(at), [2, 2, 1]);
    }

    #[test]
    fn many_witnesses_share_a_column() {
        let mut few: Vec<Moment> = (1..=3)
            .map(|client| moment(client, Actor::Client(client), Importance::Witness))
            .collect();
        share_column(&mut few);
        assert_eq!(actors(&few, 2).len(), 3 + 2 + 1);
        few.push(moment(4, Actor::Watch(1), Importance::Witness));
        share_column(&mut few);
        assert_eq!(actors(&few, 2).len(), 1 + 2 + 1);
        assert_eq!(few[3].text, "watch 1: Witness 4");
    }
}
