//! Prints results and progress. Write errors, such as a closed pipe, are ignored.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use reports::{Campaign, Run, Scenario, Verdict, grouped, seconds, spared_steps};

use crate::campaign::{Listener, Progress};

/// Prints a line of the result. A closed pipe is not an error.
pub(super) fn say(line: &str) {
    let mut out = io::stdout().lock();
    drop(writeln!(out, "{line}").and_then(|()| out.flush()));
}

pub(super) fn complain(line: &str) {
    drop(writeln!(io::stderr().lock(), "{line}"));
}

/// The interval between progress lines if there is no terminal.
const STATUS_EVERY: Duration = Duration::from_secs(15);

/// Prints finished scenarios and the progress.
pub(super) struct Screen {
    /// Whether standard error is a terminal. If so, the progress line is updated after every run.
    shows_progress: bool,
    /// The time of the last progress line.
    told: Instant,
    /// Whether failures are printed immediately, not only at the end.
    tells_failures: bool,
    begin: Instant,
}

impl Screen {
    /// A screen that prints failures only at the end, with the summary.
    pub(super) fn new() -> Self {
        let shows_progress = io::stderr().is_terminal();
        let begin = Instant::now();
        Self { shows_progress, told: begin, tells_failures: false, begin }
    }

    /// A screen that prints each failure immediately.
    pub(super) fn telling() -> Self {
        Self { tells_failures: true, ..Self::new() }
    }

    fn clear(&self) {
        if self.shows_progress {
            drop(write!(io::stderr().lock(), "\r\x1b[K"));
        }
    }

    fn tell(&mut self, progress: Progress) {
        let status = status(progress, self.begin.elapsed());
        if self.shows_progress {
            let mut out = io::stderr().lock();
            drop(write!(out, "\r{status}\x1b[K").and_then(|()| out.flush()));
        } else if self.told.elapsed() >= STATUS_EVERY {
            self.told = Instant::now();
            complain(&status);
        }
    }
}

fn status(progress: Progress, elapsed: Duration) -> String {
    let Progress { done, all, time_left, failed, simulated_us } = progress;
    let runs = match all {
        Some(all) => format!("{} of {} runs", grouped(done), grouped(all)),
        None => format!("{} runs", grouped(done)),
    };
    let failed = if failed == 0 { String::new() } else { format!(", {failed} did not pass") };
    let estimate = |all: u64| elapsed.mul_f64(all.saturating_sub(done) as f64 / done as f64);
    let left = time_left.or_else(|| all.filter(|_| done > 0).map(estimate));
    let left = left.map_or(String::new(), |left| format!(", about {} s left", left.as_secs()));
    let speed = simulated_us as f64 / elapsed.as_micros().max(1) as f64;
    format!("{runs}{failed}, {} s{left}, {speed:.0} sim s/s", elapsed.as_secs())
}

impl Listener for Screen {
    fn run_done(&mut self, scenario: &str, run: &Run, progress: Progress) {
        if self.tells_failures && run.verdict != Verdict::Pass {
            self.clear();
            failure(scenario, run);
        }
        self.tell(progress);
    }

    fn scenario_done(&mut self, scenario: &Scenario) {
        if !scenario.runs.is_empty() {
            self.clear();
            say(&scenario_line(scenario));
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.clear();
    }
}

fn scenario_line(scenario: &Scenario) -> String {
    let counts = scenario.counts();
    format!(
        "{:<24} {:<13} {:>4} seeds {:>6} sim s/s {:>9} ops checked",
        scenario.name,
        scenario.verdict(),
        scenario.runs.len(),
        format!("{:.0}", scenario.speed()),
        grouped(counts.operations)
    )
}

/// Which real time the summary shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Times {
    /// The time from the start to the end of the campaign.
    Campaign,
    /// The sum of the times of all runs. Used if the campaign's own duration is unknown because its process was killed.
    Runs,
}

pub(super) fn summary(campaign: &Campaign, times: Times) {
    let (of, on) = match times {
        Times::Campaign => ("", format!("on {} threads", campaign.jobs)),
        Times::Runs => (" of the runs themselves", "and thread".to_owned()),
    };
    say(&format!(
        "\n{}: {} runs, {} simulated seconds in {} s{of} ({} per second {on}), {} operations checked",
        campaign.title,
        grouped(campaign.runs().count() as u64),
        grouped(campaign.simulated_us() / 1_000_000),
        seconds(campaign.wall_us),
        grouped(campaign.simulated_us() / campaign.wall_us.max(1)),
        grouped(campaign.counts().operations)
    ));
    let width = campaign.floors.iter().map(|minimum| minimum.name.len()).fold(22, usize::max);
    for minimum in &campaign.floors {
        let mark = if minimum.holds() { "" } else { "  TOO FEW" };
        say(&format!(
            "  {:<width$} {:>10}   at least {:>8}{mark}",
            minimum.name,
            grouped(minimum.reached),
            grouped(minimum.needed)
        ));
    }
    skipped_line(campaign).iter().for_each(|line| say(line));
    spared_line(campaign).iter().for_each(|line| say(line));
}

/// The maximum number of skipped scenarios that the summary names.
const SKIPPED_MAX: usize = 8;

/// Lists the scenarios that were not run. `None` if all were run.
fn skipped_line(campaign: &Campaign) -> Option<String> {
    let skipped = campaign.scenarios.iter().filter(|scenario| scenario.runs.is_empty());
    let names: Vec<&str> = skipped.map(|scenario| scenario.name.as_str()).collect();
    let rest = names.len().saturating_sub(SKIPPED_MAX);
    let more = if rest == 0 { String::new() } else { format!(" and {rest} more") };
    let shown = names[..names.len() - rest].join(", ");
    (!names.is_empty()).then(|| format!("  {} scenarios were not run: {shown}{more}", names.len()))
}

/// Describes how many steps had no effect, and the most frequent reason. The report page lists all reasons.
fn spared_line(campaign: &Campaign) -> Option<String> {
    let all = spared_steps(campaign);
    let most = all.iter().max_by_key(|steps| steps.times)?;
    Some(format!(
        "  {} steps did nothing, most often {}: {} ({} times)",
        grouped(all.iter().map(|steps| steps.times).sum()),
        most.kind,
        most.reason,
        grouped(most.times)
    ))
}

fn failure(scenario: &str, run: &Run) {
    say(&format!("\n{scenario} seed {}: {}", run.seed, run.verdict));
    for finding in reports::shown_findings(run) {
        say(&format!("  {}: {}", finding.checker, finding.message));
        if !finding.rule.is_empty() {
            say(&format!("  broken rule: {}", finding.rule));
        }
    }
    if let Some(note) = reports::omitted_findings(run) {
        say(&format!("  {note}"));
    }
    say(&format!("  replay: {}", run.replay));
}

/// The maximum number of failed runs that are listed.
const FAILURES_MAX: usize = 20;

/// Prints each run that did not pass and the command that repeats it.
pub(super) fn failures(campaign: &Campaign) {
    let failed: Vec<(&Scenario, &Run)> = campaign
        .scenarios
        .iter()
        .flat_map(|scenario| scenario.runs.iter().map(move |run| (scenario, run)))
        .filter(|(_, run)| run.verdict != Verdict::Pass)
        .collect();
    for (scenario, run) in failed.iter().take(FAILURES_MAX) {
        failure(&scenario.name, run);
    }
    if failed.len() > FAILURES_MAX {
        say(&format!("\n{} further runs did not pass", failed.len() - FAILURES_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_shows_the_remaining_time_if_known() {
        let progress = |all, seconds: Option<u64>| Progress {
            done: 1_000,
            all,
            time_left: seconds.map(Duration::from_secs),
            failed: 2,
            simulated_us: 500_000_000,
        };
        let status = |all, left| status(progress(all, left), Duration::from_secs(10));
        let begin = "runs, 2 did not pass, 10 s";
        assert_eq!(status(None, None), format!("1,000 {begin}, 50 sim s/s"));
        assert_eq!(status(None, Some(45)), format!("1,000 {begin}, about 45 s left, 50 sim s/s"));
        assert_eq!(
            status(Some(9_000), None),
            format!("1,000 of 9,000 {begin}, about 80 s left, 50 sim s/s")
        );
    }
}
