//! Runs one seed of one scenario and records the result.

use std::collections::BTreeMap;
use std::fs;
use std::io::BufWriter;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use jepsen_like::history::{Event, History, Writer};
use reports::{Counts, Diagnostics, Finding, Run, Verdict, failure_name};

use super::Planner;
use super::diagnostics;
use super::fault_assumptions::ledger;
use crate::panics::{Judged, MEMBER_PANIC, Slot, is_of_member};
use crate::plan::Plan;
use crate::run::{self, Ran};
use crate::shrink::Failure;
use crate::step::StepKind;

/// Which details of a run are kept.
#[derive(Debug, Clone, Default)]
pub struct Details {
    /// The log filter during the run, in the syntax of `RUST_LOG`.
    pub log: Option<String>,
    /// Whether passing runs also keep their diagnostics (the timeline, tables and log for a report page).
    pub keeps_passes: bool,
    /// The folder for the histories of runs that did not pass. `None` means that no history is saved.
    pub histories: Option<PathBuf>,
    /// If set, a run saves no history. It still removes the history of its earlier failure.
    pub is_folder_full: bool,
}

/// The command that starts this program with its current build profile, so that a replay needs no other build.
pub fn invocation() -> &'static str {
    if cfg!(debug_assertions) { "cargo sim" } else { "cargo sim --release" }
}

pub(super) fn profile() -> &'static str {
    if cfg!(debug_assertions) { "dev" } else { "release" }
}

/// Runs and judges one seed. A panic in a member's code is a violation, and any other panic is an error of the
/// harness.
pub fn run_one(planner: &Planner, seed: u64, details: &Details) -> Run {
    run_and_locate(planner, seed, details).0
}

/// Like [`run_one`], but also returns how far the run got until its first finding.
pub fn run_and_locate(planner: &Planner, seed: u64, details: &Details) -> (Run, Failure) {
    let plan = planner.plan(seed);
    let mut failure = Failure { noticed: plan.duration, operations: 0 };
    let mut run = guarded(&plan, seed, |slot| {
        let log = details.log.clone();
        let options = run::Options {
            is_recorded: false,
            log,
            panics: Some(slot.clone()),
            ..Default::default()
        };
        let ran = run::simulate(&plan, seed, &options);
        let judged = run::judge(&plan, &ran);
        failure = locate(&plan, &ran, &judged);
        record(&plan, seed, ran, judged, details)
    });
    run.replay = format!("{} -- run {} --seed {seed}", invocation(), planner.name());
    if run.verdict == Verdict::Violation
        && let Some(diagnostics) = &mut run.story
    {
        let name = planner.name().replace('\'', r"'\''");
        diagnostics.shrink_command = Some(format!("{} -- shrink '{name}:{seed}'", invocation()));
    }
    (run, failure)
}

/// Like [`run_and_locate`], but builds no diagnostics.
pub fn probe(plan: &Plan, seed: u64) -> (Run, Failure) {
    probe_history(plan, seed, |_| ())
}

/// Like [`probe`], and passes the history to `look` unless the run panicked.
pub(crate) fn probe_history(plan: &Plan, seed: u64, look: impl FnOnce(&History)) -> (Run, Failure) {
    let mut failure = Failure { noticed: plan.duration, operations: 0 };
    let run = guarded(plan, seed, |slot| {
        let options = run::Options { panics: Some(slot.clone()), ..Default::default() };
        let ran = run::simulate(plan, seed, &options);
        let judged = run::judge(plan, &ran);
        failure = locate(plan, &ran, &judged);
        look(&ran.history);
        summary(seed, ran, judged)
    });
    (run, failure)
}

/// Like [`probe`], with other random choices from the moment of `branch` on.
pub(crate) fn probe_branch(plan: &Plan, seed: u64, branch: run::Branch) -> Run {
    guarded(plan, seed, |slot| {
        let options =
            run::Options { panics: Some(slot.clone()), branch: Some(branch), ..Default::default() };
        let ran = run::simulate(plan, seed, &options);
        let judged = run::judge(plan, &ran);
        summary(seed, ran, judged)
    })
}

fn locate(plan: &Plan, ran: &Ran, judged: &run::Judged) -> Failure {
    let when = judged.findings.first().and_then(|finding| finding.when);
    let end = when.map_or(u64::MAX, |when| when.noticed_us);
    let calls = ran.history.events.iter().filter(|event| matches!(event, Event::Invoke { .. }));
    let noticed = Duration::from_micros(end).min(plan.duration);
    Failure {
        noticed,
        operations: calls.filter(|call| Duration::from_micros(call.time()) <= noticed).count(),
    }
}

/// Returns the result of `work`. If `work` panics, the result is a failed run that describes the panic.
fn guarded(plan: &Plan, seed: u64, work: impl FnOnce(&Slot) -> Run) -> Run {
    let start = Instant::now();
    let slot = Slot::default();
    slot.enter();
    let attempt = panic::catch_unwind(AssertUnwindSafe(|| work(&slot)));
    Slot::leave();
    let wall_us = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
    let run = attempt.unwrap_or_else(|_| panicked(plan, seed, &slot));
    Run { wall_us, ..run }
}

pub fn record(plan: &Plan, seed: u64, ran: Ran, mut judged: run::Judged, details: &Details) -> Run {
    let passed = judged.verdict == Verdict::Pass;
    let ledger = ledger(plan, &ran);
    let diagnostics =
        (!passed || details.keeps_passes).then(|| diagnostics::tell(plan, &ran, &judged, &ledger));
    if let Some(folder) = &details.histories
        && let Err(error) = replace_history(
            folder,
            &plan.name,
            seed,
            (!passed && !details.is_folder_full).then_some(&ran.history),
        )
    {
        let message = format!("the history could not be written: {error}");
        judged.findings.push(Finding::new("report", message));
    }
    Run { ledger: Some(ledger), story: diagnostics, ..summary(seed, ran, judged) }
}

fn summary(seed: u64, ran: Ran, judged: run::Judged) -> Run {
    Run {
        seed,
        verdict: judged.verdict,
        counts: Counts { operations: judged.checked, ..ran.counts },
        simulated_us: u64::try_from(ran.simulated.as_micros()).unwrap_or(u64::MAX),
        wall_us: 0,
        digest: ran.digest.to_string(),
        replay: String::new(),
        findings: judged.findings,
        struck: named(ran.struck),
        reached: judged.reached,
        spared: named(ran.spared),
        repeats: None,
        ledger: None,
        story: None,
    }
}

/// Replaces each step kind by its name, so that saved reports stay readable if a kind is renamed or removed.
fn named<T>(by_kind: BTreeMap<StepKind, T>) -> BTreeMap<String, T> {
    by_kind.into_iter().map(|(kind, value)| (kind.name().to_owned(), value)).collect()
}

/// Saves the history of a failed run. With `None`, removes the history of an earlier failure.
fn replace_history(
    folder: &Path,
    name: &str,
    seed: u64,
    history: Option<&History>,
) -> std::io::Result<()> {
    let path = folder.join(format!("{}.jsonl", failure_name(name, seed)));
    let Some(history) = history else {
        return if path.exists() { fs::remove_file(path) } else { Ok(()) };
    };
    fs::create_dir_all(folder)?;
    let mut writer = Writer::new(BufWriter::new(fs::File::create(path)?));
    writer.write_all(history)?;
    writer.finish().map(drop)
}

/// Builds the result of a run that a panic aborted. The panic usually comes from the harness, because the run catches
/// panics of members. But the cleanup after a member's panic may panic again.
fn panicked(plan: &Plan, seed: u64, slot: &Slot) -> Run {
    let Judged { is_finding, message } = slot.judged().unwrap_or_else(|| {
        let message = slot.first().unwrap_or_else(|| "an unrecorded panic".to_owned());
        Judged { is_finding: is_of_member(&message), message }
    });
    let (verdict, checker) = if is_finding {
        (Verdict::Violation, MEMBER_PANIC)
    } else {
        (Verdict::HarnessError, "panic")
    };
    Run {
        seed,
        verdict,
        findings: vec![Finding::new(checker, message)],
        story: Some(Diagnostics {
            script: plan.to_string(),
            profile: Some(profile().to_owned()),
            ..Diagnostics::default()
        }),
        ..Run::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm;

    #[test]
    fn h6_a_checker_that_breaks_is_neither_a_pass_nor_a_finding() {
        let run = guarded(&swarm::plan(7), 7, |_| panic!("the checker has a bug"));
        assert_eq!(run.verdict, Verdict::HarnessError);
        assert_eq!(run.verdict.exit_code(), 3);
        assert_eq!(run.findings.len(), 1);
        assert!(run.findings[0].message.starts_with("the checker has a bug ("));
        assert!(run.findings[0].message.contains("single_run.rs:"), "it names the place");
    }

    #[test]
    fn a_panic_is_classified_by_location_unless_the_run_classified_it() {
        let fails = |judged: Option<Judged>| {
            let slot = Slot::default();
            judged.into_iter().for_each(|judged| slot.judge(judged));
            let text = "(store/member/wal/src/lib.rs:7:9)".to_owned();
            panicked(&swarm::plan(7), 7, &slot.with_first(format!("no such entry {text}")))
        };
        let run = fails(None);
        assert_eq!(
            (run.verdict, run.findings[0].checker.as_str()),
            (Verdict::Violation, MEMBER_PANIC)
        );
        let judged = |is_finding| Some(Judged { is_finding, message: "so it was".to_owned() });
        assert_eq!(fails(judged(true)).findings[0].message, "so it was");
        assert_eq!(fails(judged(false)).verdict, Verdict::HarnessError);
    }
}
