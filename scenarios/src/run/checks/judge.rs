//! Decides the verdict of a run from the problems found during the run, the history checkers, and the minimum counts.

use std::collections::BTreeSet;
use std::time::Duration;

use jepsen_like::checker::strict_serializability::count;
use jepsen_like::checker::{self, Clocks, Report, Violation};
use jepsen_like::history::{Event, Micros, OpId};
use jepsen_like::{finding, sort_time};
use reports::{Finding, Verdict, micros};

use crate::plan::Plan;
use crate::run::Ran;
use crate::run::rare_states::{Reached, UNKNOWN_DID_NOT, UNKNOWN_TOOK_EFFECT};
use crate::step::{Action, StepKind};
use crate::swarm;

#[derive(Debug, Clone)]
pub struct Judged {
    pub verdict: Verdict,
    pub findings: Vec<Finding>,
    /// Operations that are evidence of the first finding.
    pub witnesses: Vec<OpId>,
    /// The timestamps of other events that are evidence of the first finding.
    pub times: Vec<Micros>,
    /// The number of operations and watch events that were checked.
    pub checked: u64,
    /// How often each rare state was reached and each disk call had a fault.
    pub reached: Reached,
    /// Statistics for the run's report page, as pairs of name and value.
    pub statistics: Vec<(String, String)>,
}

/// Judges a run of a plan.
///
/// # Panics
///
/// If the history does not show the violation that ended the run.
pub fn judge(plan: &Plan, ran: &Ran) -> Judged {
    let report = match plan.has_accidents() {
        // The run has checked each of its histories.
        true => Report { verdicts: Vec::new(), statistics: count(&ran.history.operations()) },
        false => checker::check(&ran.history, &options(plan)),
    };
    let violations: Vec<Violation> = if ran.is_cut_off && !plan.has_accidents() {
        checker::check_cut_off(&ran.history, &options(plan))
    } else {
        report.violations().cloned().collect()
    };
    let mut found: Vec<_> = ran.findings.iter().map(|it| (it.clone(), None)).collect();
    found.extend(violations.iter().map(|it| (finding(it, &ran.history), Some(it))));
    // If a violation ended the run, the final check must find it too, or the harness has a bug. Only the checkers'
    // names are compared, because each checker reports only its first violation, and simultaneous violations may change
    // order.
    let is_shown =
        |stopped: &Violation| report.violations().any(|found| found.checker == stopped.checker);
    assert!(
        ran.stopped.as_ref().is_none_or(is_shown),
        "the run was ended by {:?}, which its history does not show",
        ran.stopped
    );
    found.sort_by_key(|(finding, _)| sort_time(finding));
    let first = found.first().and_then(|(_, violation)| *violation);
    let mut findings: Vec<Finding> = found.into_iter().map(|(finding, _)| finding).collect();
    let mut verdict = if findings.is_empty() { Verdict::Pass } else { Verdict::Violation };
    if verdict == Verdict::Pass {
        findings = doubts(plan, ran, &report);
        verdict = if findings.is_empty() { Verdict::Pass } else { Verdict::Inconclusive };
    }
    Judged {
        verdict,
        findings,
        witnesses: first.map(|first| first.operations.clone()).unwrap_or_default(),
        times: first.map(|first| first.times.clone()).unwrap_or_default(),
        checked: report.statistics.operations as u64 + ran.counts.watch_events,
        reached: reached(ran, &report),
        statistics: statistics(ran, &report),
    }
}

/// Derives the checkers' options, such as clock tolerances, from the plan.
pub fn options(plan: &Plan) -> checker::Options {
    let clocks = Clocks {
        fast_ppm: plan.fastest_drift_ppm(),
        extension: micros(plan.cluster.election_timeout),
    };
    let slack = micros(plan.cluster.speeds.slack());
    let usual = checker::Options::default();
    let request_bytes_max = match plan.cluster.max_request_bytes {
        0 => usual.request_bytes_max,
        bytes => bytes,
    };
    let watch_grace = usual.watch_grace + slack;
    let maintenance_delay = micros(maintenance_delay(plan));
    checker::Options { clocks, slack, watch_grace, maintenance_delay, request_bytes_max, ..usual }
}

/// How long defragmentations and tiny limits may delay the syncs of the log after all faults are healed.
///
/// A simulated disk serves all calls of one blocking task before later calls, so a sync of the log can wait for most
/// syncs of a defragmentation. A member may have two defragmentations to finish: the running one, and one more that
/// answers all waiting requests. With tiny limits, revocations cannot share a sync.
fn maintenance_delay(plan: &Plan) -> Duration {
    /// The number of syncs that the defragmentation of a small database takes.
    const SYNCS: u32 = 18;
    let of_defragmentations = if plan.defragments() { 2 * SYNCS } else { 0 };
    plan.cluster.speeds.syncs(of_defragmentations + plan.cluster.sizes.extra_syncs())
}

fn reached(ran: &Ran, report: &Report) -> Reached {
    let mut reached = ran.reached.clone();
    let counted = &report.statistics;
    let not_applied = counted.unknown.saturating_sub(counted.unknown_applied);
    for (probe, times) in
        [(UNKNOWN_TOOK_EFFECT, counted.unknown_applied), (UNKNOWN_DID_NOT, not_applied)]
    {
        if times > 0 {
            reached.insert(probe.to_owned(), times as u64);
        }
    }
    reached
}

/// The reasons why a run without violations is inconclusive.
pub fn doubts(plan: &Plan, ran: &Ran, report: &Report) -> Vec<Finding> {
    // The faults of a random run may block all requests. So checkers that saw too little do not make such a run
    // inconclusive; only the campaign as a whole must show enough activity.
    // Without an order of the writes, however, most checkers have not run.
    let mut doubts: Vec<Finding> = report
        .verdicts
        .iter()
        .filter(|(name, _)| !is_random(plan) || *name == "strict_serializability")
        .filter_map(|(name, verdict)| match verdict {
            checker::Verdict::Inconclusive { reason } => Some(Finding::new(name, reason.clone())),
            checker::Verdict::Pass | checker::Verdict::Violation(_) => None,
        })
        .collect();
    doubts.extend(idle(plan, ran).map(|message| Finding::new("run validity", message)));
    let mistake = plan.cluster.mistake.map(|it| (it.description(), "mistake", it.name()));
    let actors = plan.cluster.actors().map(|it| (it.description(), "actors", it.name()));
    let missed = mistake
        .into_iter()
        .chain(actors)
        .filter(|(description, ..)| !is_random(plan) && !ran.reached.contains_key(description));
    for (_, setting, name) in missed {
        let message = format!("too little happened: the cluster did not suit `{setting} {name}`");
        doubts.push(Finding::new("run validity", message));
    }
    for minimum in &plan.floors {
        let reached = minimum.counter.of(&ran.counts);
        if reached < minimum.at_least {
            let message = format!(
                "too little happened: {reached} {}, at least {} are needed",
                minimum.counter.title(),
                minimum.at_least
            );
            doubts.push(Finding::new("run validity", message));
        }
    }
    doubts
}

fn is_random(plan: &Plan) -> bool {
    plan.name == swarm::NAME
}

/// Returns a message for each kind of step that makes the run inconclusive because it had no effect.
fn idle<'a>(plan: &'a Plan, ran: &'a Ran) -> impl Iterator<Item = String> + 'a {
    let actions = plan.steps.iter().map(|step| &step.action);
    let kinds: BTreeSet<StepKind> =
        actions.filter(|action| is_idle(action, plan, ran)).map(Action::kind).collect();
    kinds.into_iter().map(|kind| {
        let reasons = ran.spared.get(&kind).into_iter().flatten();
        let reasons: Vec<&str> = reasons.map(|(reason, _)| reason.as_str()).collect();
        let why = if reasons.is_empty() { "reason unknown" } else { &reasons.join("; ") };
        let which = if ran.struck.contains_key(&kind) { "a step " } else { "" };
        format!("too little happened: {which}`{kind}` had no effect: {why}")
    })
}

fn is_idle(action: &Action, plan: &Plan, ran: &Ran) -> bool {
    let kind = action.kind();
    let has_struck = ran.struck.contains_key(&kind);
    match action {
        // A random plan may skip any step, but the reason for a skipped fault must be known.
        _ if is_random(plan) => action.hurts() && !has_struck && !ran.spared.contains_key(&kind),
        _ if ran.unmatched.contains(&kind) => true,
        _ if action.hurts() => !has_struck,
        // After a fault, it may depend on the seed whether a member is down.
        Action::Restart(_) => {
            ran.spared.contains_key(&kind) && !plan.steps.iter().any(|step| step.action.hurts())
        }
        // A script may expect the refusal of a request, so sending the request is enough.
        _ => action.is_told_later() && !has_struck && !ran.attempted.contains(&kind),
    }
}

/// Steps that were not executed, with the reasons.
fn spared(ran: &Ran) -> impl Iterator<Item = (String, String)> {
    ran.spared.iter().map(|(kind, reasons)| {
        let words: Vec<String> = reasons
            .iter()
            .map(|(reason, times)| format!("{reason} ({})", reports::grouped(*times)))
            .collect();
        (format!("did nothing: {kind}"), words.join("; "))
    })
}

fn statistics(ran: &Ran, report: &Report) -> Vec<(String, String)> {
    let counted = &report.statistics;
    let leaders = ran.history.events.iter().filter(|event| matches!(event, Event::Leader(_)));
    let numbers: [(&str, u64); 16] = [
        ("operations", counted.operations as u64),
        ("answered", counted.answered as u64),
        ("refused", counted.refused as u64),
        ("unknown", counted.unknown as u64),
        ("unknown writes that took effect", counted.unknown_applied as u64),
        ("revisions", counted.revisions as u64),
        ("watch events", ran.counts.watch_events),
        ("resumed watches", ran.counts.resumed_watches),
        ("faults", ran.counts.faults),
        ("crashes", ran.counts.crashes),
        ("elections", ran.counts.elections),
        ("installed snapshots", ran.counts.installed_snapshots),
        ("expired leases", ran.counts.expired_leases),
        ("locks", ran.counts.locks),
        ("leaders reported to election observers", leaders.count() as u64),
        ("answered maintenance requests", ran.counts.upkeep),
    ];
    let word = |verdict: &checker::Verdict| match verdict {
        checker::Verdict::Pass => "pass".to_owned(),
        checker::Verdict::Violation(violation) => violation.guarantee.to_owned(),
        checker::Verdict::Inconclusive { reason } => format!("inconclusive: {reason}"),
    };
    let numbers = numbers.map(|(name, value)| (name.to_owned(), reports::grouped(value)));
    let verdicts =
        report.verdicts.iter().map(|(name, verdict)| (format!("checker {name}"), word(verdict)));
    let stopped =
        ran.stopped.iter().map(|by| ("ended early by".to_owned(), by.guarantee.to_owned()));
    numbers.into_iter().chain(verdicts).chain(stopped).chain(spared(ran)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::parse;

    #[test]
    fn only_a_defragmentation_or_tiny_limits_on_slow_disks_may_delay_an_expiry() {
        for (script, seconds) in [
            ("fsync 500ms\nat 1s defragment 1", 18),
            ("fsync 500ms\nat 1s hash 1", 0),
            ("at 1s defragment 1", 0),
            ("fsync 500ms\npending-bytes 500", 500),
            ("pending-bytes 500", 0),
        ] {
            let plan = parse("test", &format!("# A test.\n{script}")).expect("it is a script");
            assert_eq!(options(&plan).maintenance_delay, seconds * 1_000_000, "{script}");
        }
    }
}
