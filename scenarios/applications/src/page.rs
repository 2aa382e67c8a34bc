//! Writes the report page of a failed run. It is the page that `cargo sim` writes, plus the events and faults of the
//! programs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use reports::{
    Bar, Campaign, Lane, LaneGroup, Mark, Plot, PlotRow, Run, Scenario, Tone, Verdict, micros,
    seconds,
};
use scenarios::campaign::{self, Details};
use scenarios::run::Judged;

use crate::failure::{self, Failure, FailureKind};
use crate::journal::{Event, Problem};
use crate::run::Record;
use crate::simulation::Settings;

const CLUSTER: &str = "cluster";
/// The page lists this many events of programs, and a few of the cluster. A restart loop would otherwise fill the table.
const PAGE_EVENTS: usize = 22;
const PAGE_CLUSTER_EVENTS: usize = 8;
const TERMINAL_EVENTS: usize = 12;
/// How long before the failure the detailed timeline begins. It covers several seconds, because the cause is often an
/// expired lease.
const FOCUS_US: u64 = 8_000_000;

/// Writes the report page of a failed run, and returns the description of the failure.
pub(crate) fn report(
    settings: &Settings,
    seed: u64,
    mut record: Record,
    took: Duration,
) -> Failure {
    let Problem { kind, finding, violation } =
        record.problem.take().expect("only failed runs are reported");
    let found_us = finding.when.map_or(micros(record.cluster.simulated), |when| when.noticed_us);
    let events = events_until(&record, found_us);
    let mut failure = Failure::new(kind, Some(seed), finding.message.clone());
    failure.script.clone_from(&record.script.text);
    let (of_cluster, of_programs): (Vec<_>, Vec<_>) =
        events.into_iter().partition(|it| it.program == CLUSTER);
    failure.details = lines(last(&of_programs, TERMINAL_EVENTS));
    failure.details.extend(finding.details.iter().cloned());

    let lanes: Vec<Lane> = settings.programs.iter().map(|name| lane(name, &record)).collect();
    let is_inconclusive = kind == FailureKind::Inconclusive;
    let (witnesses, times) = violation.map(|it| (it.operations, it.times)).unwrap_or_default();
    let calls = if record.is_complete { "all" } else { "some" };
    let judged = Judged {
        verdict: if is_inconclusive { Verdict::Inconclusive } else { Verdict::Violation },
        findings: vec![finding],
        witnesses,
        times,
        checked: 0,
        reached: BTreeMap::new(),
        statistics: vec![("recorded calls".to_owned(), calls.to_owned())],
    };
    let Record { script, cluster, .. } = record;
    let mut run = campaign::record(&script.cluster, seed, cluster, judged, &Details::default());
    (run.replay, run.wall_us) = (failure::replay(seed), micros(took));
    if let Some(diagnostics) = &mut run.story {
        diagnostics.script = script.text;
        diagnostics.timeline.lanes.extend(lanes);
        if kind != FailureKind::Cluster {
            diagnostics.focus =
                Some((found_us.saturating_sub(FOCUS_US), diagnostics.timeline.end_us));
            let mut events =
                [last(&of_cluster, PAGE_CLUSTER_EVENTS), last(&of_programs, PAGE_EVENTS)].concat();
            events.sort_by_key(|event| event.at_us);
            diagnostics.plot = plot(&events, found_us, &failure.message);
            diagnostics.log.clear();
            diagnostics.sections.clear();
        }
        diagnostics.trim();
    }

    remove(settings);
    let folder = folder(settings);
    let page = folder.join(reports::failure_name(&settings.name, seed)).with_extension("html");
    match reports::write(&folder, &campaign_of(settings, run)) {
        Ok(_) => failure.page = Some(page),
        Err(error) => failure.details.push(format!("cannot write {}: {error}", page.display())),
    }
    failure
}

/// Removes the pages of an earlier failure.
pub(crate) fn remove(settings: &Settings) {
    _ = fs::remove_dir_all(folder(settings));
}

fn folder(settings: &Settings) -> PathBuf {
    // Finds Cargo's target folder, which contains `CACHEDIR.TAG`, among the parents of the executable. A relative path
    // would miss it, because a test runs in the folder of its package.
    let program = env::current_exe().unwrap_or_default();
    let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").exists());
    target.unwrap_or("target".as_ref()).join("sim-reports/applications").join(&settings.name)
}

/// Returns the programs' events and the start and end of each fault, up to `until_us` and sorted by time.
fn events_until(record: &Record, until_us: u64) -> Vec<Event> {
    let of_programs =
        record.faults.iter().map(|it| (it.program.as_str(), it.text.to_owned(), it.from, it.to));
    let of_cluster = record.cluster.faults.iter().map(|it| {
        let text = match (it.member, &it.outage) {
            (Some(member), Some(outage)) => format!("member {member} {outage}"),
            _ => it.text.clone(),
        };
        (CLUSTER, text, it.from, it.to)
    });
    let mut events = Vec::new();
    for (who, text, from, to) in of_programs.chain(of_cluster) {
        let event = |at, text| Event { at_us: micros(at), program: who.to_owned(), text };
        events.push(event(from, format!("fault: {text}")));
        if let Some(to) = to.filter(|to| *to > from) {
            let lasted = seconds(micros(to - from));
            events.push(event(to, format!("fault ends after {lasted} s: {text}")));
        }
    }
    events.extend(record.events.iter().cloned());
    events.retain(|event| event.at_us <= until_us);
    events.sort_by_key(|event| event.at_us);
    events
}

fn last(events: &[Event], count: usize) -> &[Event] {
    &events[events.len().saturating_sub(count)..]
}

fn lines(events: &[Event]) -> Vec<String> {
    let width = events.iter().map(|event| event.program.len()).max().unwrap_or(0);
    let line =
        |it: &Event| format!("{:>7} s  {:width$}  {}", seconds(it.at_us), it.program, it.text);
    events.iter().map(line).collect()
}

fn plot(events: &[Event], found_us: u64, finding: &str) -> Plot {
    let mut actors: Vec<String> = events.iter().map(|event| event.program.clone()).collect();
    actors.sort();
    actors.dedup();
    let row = |at_us, column: Option<usize>, text: &str| {
        let mut cells = vec![String::new(); actors.len() + 1];
        cells[column.unwrap_or(actors.len())].push_str(text);
        PlotRow { at_us, is_witness: column.is_none(), cells }
    };
    let rows =
        events.iter().map(|it| row(it.at_us, actors.binary_search(&it.program).ok(), &it.text));
    let rows = rows.chain([row(found_us, None, finding)]).collect();
    actors.push("found".to_owned());
    Plot { actors, rows, left_out: 0 }
}

fn lane(program: &str, record: &Record) -> Lane {
    let end = record.cluster.simulated;
    let bars = record.faults.iter().filter(|it| it.program == program).map(|fault| Bar {
        from_us: micros(fault.from),
        to_us: Some(micros(fault.to.map_or(end, |to| to.min(end)))),
        tone: Tone::Fault,
        label: fault.text.to_owned(),
        title: fault.text.to_owned(),
    });
    let events = record.events.iter().filter(|it| it.program == program);
    let marks =
        events.map(|it| Mark { at_us: it.at_us, tone: Tone::Quiet, title: it.text.clone() });
    let (bars, marks) = (bars.collect(), marks.collect());
    Lane { group: LaneGroup::Client, name: program.to_owned(), bars, marks }
}

fn campaign_of(settings: &Settings, run: Run) -> Campaign {
    let Settings { name, members, programs, .. } = settings;
    let about = format!("Members: {members}. Programs: {}.", programs.join(", "));
    Campaign {
        title: name.clone(),
        command: run.replay.clone(),
        verdict: run.verdict,
        wall_us: run.wall_us,
        jobs: 1,
        scenarios: vec![Scenario { name: name.clone(), about, runs: vec![run] }],
        ..Campaign::default()
    }
}
