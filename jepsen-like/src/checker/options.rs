//! The options of the checkers, and their report.

use serde::Serialize;

use super::{Verdict, Violation};
use crate::history::Micros;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Limits the search that assigns writes with unknown outcomes to revisions. If the search
    /// needs more steps, the result is inconclusive.
    pub search_steps_max: usize,
    /// How long watches and members may lag after all faults are healed. A missing watch event is a violation only if a
    /// client saw its revision at least this long before the end of the run.
    pub watch_grace: Micros,
    /// How many responses and watch events a run needs in order to pass. A run with fewer is inconclusive.
    pub minimum: Minimum,
    pub clocks: Clocks,
    /// Extra time that a request may take because the machines are slow, even without faults.
    pub slack: Micros,
    /// How long maintenance, such as a defragmentation, may keep slow disks busy after all faults are healed. The
    /// expiry of a lease may be late by this time.
    pub maintenance_delay: Micros,
    /// The servers' `--max-request-bytes`.
    pub request_bytes_max: usize,
    /// Whether the history is unfinished. A refusal that looks wrong may then be explained by a
    /// later event.
    pub is_beginning: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            search_steps_max: 200_000,
            watch_grace: 5_000_000,
            minimum: Minimum::default(),
            clocks: Clocks::default(),
            slack: 0,
            maintenance_delay: 0,
            request_bytes_max: 3 << 19,
            is_beginning: false,
        }
    }
}

/// Tolerances for the duration of leases: clock drift, and the extension after a leader change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Clocks {
    /// How many microseconds per second the fastest clock gains.
    pub fast_ppm: u64,
    /// How much time a new leader adds to each lease.
    pub extension: Micros,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Minimum {
    pub answers: usize,
    pub writes: usize,
    pub reads: usize,
    pub watch_events: usize,
    /// The number of clients that must have received at least one response.
    pub clients: usize,
}

impl Default for Minimum {
    fn default() -> Self {
        Self { answers: 1, writes: 1, reads: 0, watch_events: 0, clients: 1 }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Report {
    pub verdicts: Vec<(&'static str, Verdict)>,
    pub statistics: Statistics,
}

impl Report {
    pub fn violations(&self) -> impl Iterator<Item = &Violation> {
        self.verdicts.iter().filter_map(|(_, verdict)| verdict.violation())
    }

    pub fn verdict(&self, checker: &str) -> Option<&Verdict> {
        self.verdicts.iter().find(|(name, _)| *name == checker).map(|(_, verdict)| verdict)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Statistics {
    pub operations: usize,
    pub answered: usize,
    pub refused: usize,
    pub unknown: usize,
    /// Writes with an unknown outcome that took effect.
    pub unknown_applied: usize,
    pub revisions: usize,
    /// Number of revisions that were matched to their operation because a member reported applying that operation.
    pub filled_by_tap: usize,
    /// Number of revisions that were matched to their operation because a client saw the operation's unique value.
    pub filled_by_value: usize,
    /// Number of revisions whose cause was found by the backtracking search.
    pub filled_by_search: usize,
}
