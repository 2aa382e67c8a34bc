//! Turns a run into the record from which `reports` writes its pages.

use std::collections::BTreeMap;
use std::time::Duration;

use client_faults::{CallRecord, FaultRecord};
use reports::{
    Bar, Counts, Diagnostics, Lane, LaneGroup, Mark, Plot, PlotRow, Run, Section, Table, Timeline,
    Tone, micros,
};

use super::trial::Trial;
use crate::kubernetes::Object;

const RECIPES: &str = include_str!("../../../../docs/test/client-checks.md");

/// The table of events has this many calls before the finding, and as many after it.
const CALLS_AROUND: usize = 10;
const OUTPUT_LINES: usize = 40;
const FOCUS_US: u64 = 2_000_000;

impl Trial {
    pub(super) fn record(&self) -> Run {
        let (operations, acknowledged) =
            (self.journal.call_count, self.journal.acknowledged_writes);
        let roles = |role| self.roles.iter().flatten().filter(|it| it.1 == role).count() as u64;
        let (crashes, elections, faults) =
            (roles(Tone::Down), roles(Tone::Leader), self.faults().count() as u64);
        let mut run = Run {
            seed: self.seed,
            verdict: self.verdict,
            counts: Counts {
                operations,
                acknowledged,
                crashes,
                elections,
                faults,
                ..Counts::default()
            },
            wall_us: micros(self.lasted),
            findings: self.findings.clone(),
            ..Run::default()
        };
        for (step, outcome) in &self.steps {
            let verb = step.verb.to_owned();
            match outcome {
                Ok(()) => *run.struck.entry(verb).or_default() += 1,
                Err(reason) => {
                    *run.spared.entry(verb).or_default().entry(reason.clone()).or_default() += 1
                }
            }
        }
        run
    }

    pub(super) fn diagnostics(&self, script: String) -> Diagnostics {
        let (finding, end_us) = (&self.findings[0], micros(self.lasted));
        let found_us = finding.when.map_or(end_us, |when| when.noticed_us);
        let mark = Mark { at_us: found_us, tone: Tone::Witness, title: finding.message.clone() };
        let mut lanes = vec![Lane { marks: vec![mark], ..lane(LaneGroup::Finding, "finding") }];
        let faults = self.faults().map(|it| bar(it.from, it.to, Tone::Fault, &it.text, &it.text));
        lanes.push(Lane { bars: faults.collect(), ..lane(LaneGroup::Fault, "faults") });
        lanes.extend((1..).zip(&self.roles).map(|(number, roles)| self.member_lane(number, roles)));
        lanes.extend(self.call_lanes());
        let rows: Vec<_> =
            self.last_output(OUTPUT_LINES).iter().map(|it| vec![it.clone()]).collect();
        let output = (!rows.is_empty()).then(|| Section {
            title: "Output of the command".to_owned(),
            note: "--verbose prints all output.".to_owned(),
            table: Table { columns: vec!["last lines".to_owned()], rows },
        });
        let omitted = self.journal.call_count - self.journal.calls().count() as u64;
        let mut diagnostics = Diagnostics {
            timeline: Timeline { end_us, lanes },
            focus: Some((found_us.saturating_sub(FOCUS_US), (found_us + FOCUS_US).min(end_us))),
            plot: self.plot(found_us),
            sections: recipe(&finding.checker).into_iter().chain(output).collect(),
            left_out: Vec::from_iter(
                (omitted > 0).then(|| format!("{omitted} calls in the middle of the run")),
            ),
            script,
            ..Diagnostics::default()
        };
        diagnostics.trim();
        diagnostics
    }

    pub(super) fn last_output(&self, lines: usize) -> &[String] {
        &self.output[self.output.len().saturating_sub(lines)..]
    }

    fn faults(&self) -> impl Iterator<Item = &FaultRecord> {
        self.journal.faults().filter(|fault| fault.had_effect)
    }

    fn member_lane(&self, number: usize, roles: &[(Duration, Tone)]) -> Lane {
        let ends = roles.iter().skip(1).map(|(from, _)| *from).chain([self.lasted]);
        let spans = roles.iter().zip(ends).filter(|((from, _), to)| from < to);
        let bars =
            spans.map(|((from, role), to)| bar(*from, Some(to), *role, role.class(), role.class()));
        Lane { bars: bars.collect(), ..lane(LaneGroup::Member, &format!("member {number}")) }
    }

    /// One lane for each kind of call.
    fn call_lanes(&self) -> impl Iterator<Item = Lane> {
        let mut lanes = BTreeMap::new();
        for (kind, call) in self.calls() {
            let lane = lanes.entry(kind).or_insert_with(|| lane(LaneGroup::Client, kind));
            lane.bars.push(bar(
                call.from,
                Some(call.to),
                call.tone,
                &call.request,
                &describe(&call),
            ));
        }
        lanes.into_values()
    }

    /// The calls with the names of their lanes. Of kube-apiserver, only the calls for objects of the tests remain.
    fn calls(&self) -> impl DoubleEndedIterator<Item = (&str, CallRecord)> {
        self.journal.calls().filter_map(|call| {
            let verb = call.request.split(' ').next()?;
            if self.kubernetes.is_none() {
                return Some((verb, call.clone()));
            }
            let Object { resource, name, is_write } = Object::of(&call.request)?;
            let is_idle = call.result.ends_with("events: 0")
                || (name.ends_with('*') && call.tone != Tone::Event);
            let request = format!("{} {resource} {name}", if is_write { "write" } else { verb });
            (!is_idle).then(|| (resource, CallRecord { request, ..call.clone() }))
        })
    }

    /// Whether the call lost its reply, or concerns a key, a range or a lease that the finding names.
    fn is_decisive(&self, call: &CallRecord) -> bool {
        let mut named = self.findings[0].message.split([' ', ',']);
        let object = call.request.split_once(' ').map(|(_, object)| object);
        call.result.contains(", but applied: ") || named.any(|word| Some(word) == object)
    }

    fn plot(&self, found_us: u64) -> Plot {
        let actors = ["faults", "program", "finding"].map(str::to_owned).to_vec();
        let row = |at_us, column: usize, text| {
            let mut cells = vec![String::new(); actors.len()];
            cells[column] = text;
            PlotRow { at_us, is_witness: column == 2, cells }
        };
        let calls = || self.calls().map(|(_, call)| call);
        let is_before = |call: &CallRecord| micros(call.to) <= found_us;
        let mut decisive = 0;
        let before = calls().rev().filter(is_before).enumerate().filter(|(distance, call)| {
            let is_shown = self.is_decisive(call) && decisive < CALLS_AROUND;
            decisive += usize::from(is_shown);
            is_shown || *distance < CALLS_AROUND
        });
        let after = calls().filter(|it| !is_before(it)).take(CALLS_AROUND);
        let of_call = |call: CallRecord| PlotRow {
            is_witness: self.is_decisive(&call),
            ..row(micros(call.to), 1, describe(&call))
        };
        let mut rows: Vec<_> = before.map(|(_, call)| call).chain(after).map(of_call).collect();
        rows.extend(self.faults().map(|it| row(micros(it.from), 0, it.text.clone())));
        rows.push(row(found_us, 2, self.findings[0].message.clone()));
        rows.sort_by_key(|row| row.at_us);
        Plot { actors, rows, left_out: 0 }
    }
}

/// The manual's section on a check.
fn recipe(check: &str) -> Option<Section> {
    let section = RECIPES.split_once(&format!("\n## {check}\n"))?.1.split("\n## ").next()?;
    let lines = section.lines().filter(|line| !line.is_empty() && !line.starts_with("```"));
    let rows = lines.map(|line| vec![line.replace('\t', "\u{a0}\u{a0}\u{a0}\u{a0}")]).collect();
    Some(Section {
        title: "Recipe".to_owned(),
        note: format!("From docs/test/client-checks.md#{check} in detcd's manual."),
        table: Table { columns: vec![check.to_owned()], rows },
    })
}

fn describe(call: &CallRecord) -> String {
    format!("{} → {} (member {})", call.request, call.result, call.ends.member)
}

fn lane(group: LaneGroup, name: &str) -> Lane {
    Lane { group, name: name.to_owned(), bars: Vec::new(), marks: Vec::new() }
}

fn bar(from: Duration, to: Option<Duration>, tone: Tone, label: &str, title: &str) -> Bar {
    Bar {
        from_us: micros(from),
        to_us: to.map(micros),
        tone,
        label: label.to_owned(),
        title: title.to_owned(),
    }
}
