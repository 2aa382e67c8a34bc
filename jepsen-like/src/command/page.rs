//! Creates the report page of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use jepsen_like::sort_time;
use reports::{
    Bar, Campaign, Counts, Diagnostics, Finding, Lane, LaneGroup, Mark, Scenario, Timeline, Tone,
    Verdict, grouped, micros,
};

use super::arguments::Settings;
use super::known_etcd_bugs;
use super::run::{Injected, Ran};
use super::say;
use crate::faults::Fault;

/// Minimum number of acknowledged writes for a pass.
const ACKNOWLEDGED_MIN: u64 = 100;
/// The file that holds the full fault schedule; the report shows only its beginning.
const SCRIPT: &str = "faults.txt";

/// Writes the report, and prints the first finding and the report's path.
pub(super) fn write(settings: &Settings, ran: &Ran) -> io::Result<Verdict> {
    let campaign = record(settings, ran);
    let written = reports::write(&settings.report_dir, &campaign)?;
    std::fs::write(settings.report_dir.join(SCRIPT), &settings.script)?;
    if settings.trials.any() || settings.backups || settings.move_from.is_some() {
        for (name, value) in statistics(ran) {
            say(&format!("{name}: {value}"));
        }
    }
    for run in campaign.runs() {
        print_findings(run);
    }
    let operations = grouped(ran.tally.operations);
    say(&format!("{}: {operations} requests; {}", campaign.verdict, written.index.display()));
    Ok(campaign.verdict)
}

/// Prints the first finding, and each known bug that could have caused any of the findings.
fn print_findings(run: &reports::Run) {
    let Some(first) = run.findings.first() else { return };
    say(&format!("{}: {}", first.checker, first.message));
    if let Some(note) = reports::omitted_findings(run) {
        say(&note);
    }
    let details = run.findings.iter().flat_map(|finding| &finding.details);
    let known: BTreeSet<&String> =
        details.filter(|line| line.starts_with(known_etcd_bugs::PREFIX)).collect();
    for line in known {
        say(line);
    }
}

fn record(settings: &Settings, ran: &Ran) -> Campaign {
    let mut findings = ran.findings.clone();
    let kills = ran.faults.iter().filter(|it| matches!(it.fault, Fault::Kill(_)));
    let conditions = known_etcd_bugs::Conditions {
        release: settings.server.etcd_release(),
        members: settings.members,
        first_kill_us: kills.map(|kill| micros(kill.from)).min(),
    };
    known_etcd_bugs::name(&mut findings, conditions);
    findings.sort_by_key(sort_time);
    let mut verdict = if findings.is_empty() { Verdict::Pass } else { Verdict::Violation };
    if verdict == Verdict::Pass && ran.tally.acknowledged < ACKNOWLEDGED_MIN {
        let message = format!(
            "too little happened: {} acknowledged writes, at least {ACKNOWLEDGED_MIN} are needed",
            ran.tally.acknowledged
        );
        findings.push(Finding::new("run validity", message));
        verdict = Verdict::Inconclusive;
    }
    if verdict == Verdict::Pass && !ran.undecided.is_empty() {
        findings.extend_from_slice(&ran.undecided);
        verdict = Verdict::Inconclusive;
    }
    let command = command(settings);
    let struck = struck(ran);
    let kills = ["kill", "kill-all"].iter().filter_map(|kind| struck.get(*kind)).sum();
    let title = if settings.is_soak { "Soak test" } else { "Real cluster under faults" };
    let run = reports::Run {
        seed: settings.seed,
        verdict,
        counts: Counts {
            operations: ran.tally.operations,
            acknowledged: ran.tally.acknowledged,
            unknown: ran.tally.unknown,
            crashes: kills,
            faults: struck.values().sum(),
            ..Counts::default()
        },
        wall_us: micros(ran.length),
        replay: command.clone(),
        findings,
        story: Some(diagnostics(settings, ran)),
        struck,
        ..reports::Run::default()
    };
    let server = settings.server.title();
    let mut about = format!("{} processes of {server} on one machine", settings.members);
    if let Some(etcd) = &settings.move_from {
        about.push_str(&format!(", started on {}", etcd.title()));
    }
    if ran.length < settings.length {
        let (ran, planned) = (ran.length.as_secs(), settings.length.as_secs());
        about.push_str(&format!(", interrupted after {ran} s of {planned} s"));
    }
    Campaign {
        title: title.to_owned(),
        command,
        verdict,
        wall_us: micros(ran.length),
        jobs: 1,
        scenarios: vec![Scenario { name: "real-cluster".to_owned(), about, runs: vec![run] }],
        ..Campaign::default()
    }
}

/// How often each kind of fault was injected.
fn struck(ran: &Ran) -> BTreeMap<String, u64> {
    let mut struck = BTreeMap::new();
    let scheduled = ran.faults.iter().map(|injected| injected.fault.kind());
    for kind in scheduled.chain(ran.record.trials.iter().map(|trial| trial.kind)) {
        *struck.entry(kind.to_owned()).or_default() += 1;
    }
    struck
}

fn statistics(ran: &Ran) -> Vec<(String, String)> {
    let counts = struck(ran).into_iter().map(|(kind, count)| (kind, grouped(count)));
    counts.chain(ran.record.statistics()).chain(ran.backup_statistics.clone()).collect()
}

/// The command that repeats the test.
fn command(settings: &Settings) -> String {
    let kind = if settings.is_soak { "soak" } else { "run" };
    let mut command = format!(
        "cargo run -p jepsen-like -- {kind} --server {} --members {} --for {}s --round {}s --rate {} --seed {}",
        quoted(&settings.server.binary().to_string_lossy()),
        settings.members,
        settings.length.as_secs(),
        settings.round.as_secs(),
        settings.rate,
        settings.seed
    );
    if settings.is_soak {
        command.push_str(&format!(" {}", settings.limits.flags()));
    }
    for flag in settings.trials.flags().chain(settings.backups.then_some("--backups")) {
        command.push_str(&format!(" {flag}"));
    }
    if let Some(etcd) = &settings.move_from {
        command.push_str(&format!(" --move-from {}", quoted(&etcd.binary().to_string_lossy())));
    }
    for flag in settings.server.flags() {
        command.push_str(&format!(" --server-flag={}", quoted(flag)));
    }
    if let Some(file) = &settings.faults {
        command.push_str(&format!(" --faults {}", quoted(&file.to_string_lossy())));
    }
    command
}

/// Quotes the text as one shell argument, if necessary.
fn quoted(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./=:,".contains(letter);
    match text.chars().all(is_plain) && !text.is_empty() {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

fn diagnostics(settings: &Settings, ran: &Ran) -> Diagnostics {
    let end_us = micros(ran.length);
    let mut lanes = vec![Lane {
        group: LaneGroup::Finding,
        name: "findings".to_owned(),
        bars: Vec::new(),
        marks: ran.findings.iter().filter_map(mark).collect(),
    }];
    let links = ran.faults.iter().filter(|it| it.fault.member().is_none());
    lanes.push(lane(LaneGroup::Fault, "cluster".to_owned(), links));
    for number in 1..=settings.members {
        let own = ran.faults.iter().filter(|it| it.fault.member() == Some(number));
        let trials = ran.record.trials.iter().filter(|it| it.member == number);
        let marks = trials
            .map(|it| Mark { at_us: micros(it.at), tone: Tone::Fault, title: it.kind.to_owned() })
            .collect();
        lanes.push(Lane { marks, ..lane(LaneGroup::Member, format!("member {number}"), own) });
    }
    Diagnostics {
        timeline: Timeline { end_us, lanes },
        statistics: statistics(ran),
        charts: ran.samples.charts(&settings.limits),
        script: settings.script.clone(),
        ..Diagnostics::default()
    }
}

fn mark(finding: &Finding) -> Option<Mark> {
    let at_us = finding.when?.noticed_us;
    Some(Mark { at_us, tone: Tone::Witness, title: finding.message.clone() })
}

fn lane<'a>(group: LaneGroup, name: String, faults: impl Iterator<Item = &'a Injected>) -> Lane {
    let bar = |injected: &Injected| Bar {
        from_us: micros(injected.from),
        to_us: injected.to.map(micros),
        tone: match injected.fault {
            Fault::Kill(_) | Fault::Terminate(_) | Fault::Pause(_) => Tone::Down,
            _ => Tone::Fault,
        },
        label: injected.fault.kind().to_owned(),
        title: injected.fault.to_string(),
    };
    Lane { group, name, bars: faults.map(bar).collect(), marks: Vec::new() }
}
