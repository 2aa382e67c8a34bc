//! The results of a campaign as plain data. A campaign is all runs of one invocation of a test command.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::diagnostics::Diagnostics;
use crate::ledger::Ledger;

/// The result of a run, from best to worst.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// All guarantees held, and the run contained enough operations.
    Pass,
    /// No violation was found, but the run contained too few operations or faults to count as a pass.
    #[default]
    Inconclusive,
    /// The test program itself failed, so the run says nothing about the store.
    HarnessError,
    /// A guarantee was violated.
    Violation,
}

impl Verdict {
    pub fn word(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Inconclusive => "inconclusive",
            Self::HarnessError => "harness error",
            Self::Violation => "VIOLATION",
        }
    }

    pub fn exit_code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Violation => 1,
            Self::Inconclusive => 2,
            Self::HarnessError => 3,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(self.word())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// Checked operations, including watch events.
    pub operations: u64,
    /// Writes acknowledged to a client.
    pub acknowledged: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// Members that were killed or lost power.
    pub crashes: u64,
    /// Terms in which a member became leader.
    pub elections: u64,
    /// Watches that resumed after their stream had broken.
    pub resumed_watches: u64,
    pub installed_snapshots: u64,
    pub faults: u64,
    pub watch_events: u64,
    pub changes: u64,
    pub expired_leases: u64,
    pub locks: u64,
    /// Responses to maintenance requests.
    pub upkeep: u64,
    /// Writes refused for lack of space.
    pub no_space: u64,
    /// Members that stopped or failed to start because of disk errors.
    pub stops: u64,
    /// Automatic compactions.
    pub compactions: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.operations += other.operations;
        self.acknowledged += other.acknowledged;
        self.unknown += other.unknown;
        self.crashes += other.crashes;
        self.elections += other.elections;
        self.resumed_watches += other.resumed_watches;
        self.installed_snapshots += other.installed_snapshots;
        self.faults += other.faults;
        self.watch_events += other.watch_events;
        self.changes += other.changes;
        self.expired_leases += other.expired_leases;
        self.locks += other.locks;
        self.upkeep += other.upkeep;
        self.no_space += other.no_space;
        self.stops += other.stops;
        self.compactions += other.compactions;
    }
}

/// A minimum count, for example of crashes, that a campaign must reach to pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinimumCount {
    pub name: String,
    pub reached: u64,
    pub needed: u64,
}

impl MinimumCount {
    pub fn holds(&self) -> bool {
        self.reached >= self.needed
    }
}

/// How often a campaign reached one fault kind, rare state or fault injection site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// `fault`, `state` (a rare state) or `site` (a fault in a disk call).
    pub group: String,
    pub name: String,
    pub runs: u64,
    pub times: u64,
}

/// The results of one invocation of a test command.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Campaign {
    pub title: String,
    /// The command that repeats the campaign.
    pub command: String,
    /// The commit of the working directory, if known. The program may have been built from another commit.
    pub commit: Option<String>,
    /// A fingerprint of the binary that ran the campaign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    pub verdict: Verdict,
    /// The wall-clock duration in microseconds.
    pub wall_us: u64,
    /// Number of parallel runs.
    pub jobs: usize,
    pub floors: Vec<MinimumCount>,
    #[serde(default)]
    pub coverage: Vec<Coverage>,
    pub scenarios: Vec<Scenario>,
}

impl Campaign {
    pub fn counts(&self) -> Counts {
        total(self.runs())
    }

    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.scenarios.iter().flat_map(|scenario| &scenario.runs)
    }

    pub fn simulated_us(&self) -> u64 {
        self.runs().map(|run| run.simulated_us).sum()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scenario {
    pub name: String,
    /// What the scenario tests, in one sentence.
    pub about: String,
    /// The scenario's runs, sorted by seed.
    pub runs: Vec<Run>,
}

impl Scenario {
    /// The worst verdict of the scenario's runs.
    pub fn verdict(&self) -> Verdict {
        self.runs.iter().map(|run| run.verdict).max().unwrap_or(Verdict::Inconclusive)
    }

    pub fn counts(&self) -> Counts {
        total(self.runs.iter())
    }

    /// Simulated seconds per real second of a run.
    pub fn speed(&self) -> f64 {
        let simulated: u64 = self.runs.iter().map(|run| run.simulated_us).sum();
        let wall: u64 = self.runs.iter().map(|run| run.wall_us).sum();
        if wall == 0 { 0.0 } else { simulated as f64 / wall as f64 }
    }
}

fn total<'a>(runs: impl Iterator<Item = &'a Run>) -> Counts {
    runs.fold(Counts::default(), |mut sum, run| {
        sum += run.counts;
        sum
    })
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Run {
    pub seed: u64,
    pub verdict: Verdict,
    pub counts: Counts,
    /// Simulated time in microseconds. Zero if the run tested real processes.
    pub simulated_us: u64,
    /// The wall-clock duration in microseconds, including the checkers.
    pub wall_us: u64,
    /// The hash of all simulation events. Two runs of the same seed must have the same hash.
    pub digest: String,
    /// The command that repeats the run.
    pub replay: String,
    pub findings: Vec<Finding>,
    /// Number of injected faults by kind.
    #[serde(default)]
    pub struck: BTreeMap<String, u64>,
    /// How often the run reached each rare state.
    #[serde(default)]
    pub reached: BTreeMap<String, u64>,
    /// How often scheduled steps had no effect, such as killing a member that was already down. Keyed by the kind of
    /// step, and then by the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub spared: BTreeMap<String, BTreeMap<String, u64>>,
    /// Whether a second run with the same seed produced the same events. `None` if there was no second run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<bool>,
    /// Totals of the faults that were injected into the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger: Option<Ledger>,
    /// The timeline, log and tables for the failure page. Only failed runs have them.
    pub story: Option<Diagnostics>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub checker: String,
    /// The broken rule in one sentence, if the finding is the violation of a rule.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rule: String,
    /// What happened, in one sentence with the observed values.
    pub message: String,
    /// Further lines, such as the evidence.
    pub details: Vec<String>,
    /// When the violation happened. `None` if it has no specific time, or if an older version wrote the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<When>,
}

impl Finding {
    pub fn new(checker: &str, message: String) -> Self {
        let checker = checker.to_owned();
        Self { checker, rule: String::new(), message, details: Vec::new(), when: None }
    }
}

/// Converts a time to microseconds, the unit of all records.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// The time span of a finding, in microseconds on the simulator's global clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct When {
    /// When the violation began, or when it was noticed if the beginning is unknown.
    pub began_us: u64,
    pub noticed_us: u64,
}

impl When {
    /// A violation that was noticed at once.
    pub fn at(noticed_us: u64) -> Self {
        Self { began_us: noticed_us, noticed_us }
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict;

    #[test]
    fn the_worst_verdict_is_a_violation() {
        let worst = [Verdict::HarnessError, Verdict::Violation, Verdict::Pass].into_iter().max();
        assert_eq!(worst, Some(Verdict::Violation));
    }

    #[test]
    fn exit_codes_tell_verdicts_apart() {
        let all = [Verdict::Pass, Verdict::Violation, Verdict::Inconclusive, Verdict::HarnessError];
        assert_eq!(all.map(Verdict::exit_code), [0, 1, 2, 3]);
    }
}
