//! Measures the time from a client's first sight of a revision until the job's files reach that revision.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use crate::percentiles::describe;

#[derive(Debug, Default)]
pub(super) struct Lag {
    waiting: VecDeque<(i64, Duration)>,
    seen: i64,
    last_fault: Option<Duration>,
    calm: Vec<Duration>,
    disturbed: Vec<Duration>,
}

impl Lag {
    pub(super) fn observe(&mut self, now: Duration, seen: i64, stored: i64, has_fault: bool) {
        if seen > self.seen {
            self.seen = seen;
            self.waiting.push_back((seen, now));
        }
        if has_fault {
            self.last_fault = Some(now);
        }
        let done = self.waiting.partition_point(|(revision, _)| *revision <= stored);
        for (_, since) in self.waiting.drain(..done) {
            let lags =
                if self.last_fault >= Some(since) { &mut self.disturbed } else { &mut self.calm };
            lags.push(now - since);
        }
    }

    pub(super) fn statistics(&self) -> [(String, String); 2] {
        [("between", &self.calm), ("during", &self.disturbed)]
            .map(|(when, lags)| (format!("backup lag {when} scheduled faults"), describe(lags)))
    }
}

/// Reads the names of the files, because `detcd backup list` is too slow to run several times per second.
pub(super) fn stored_revision(location: &Path) -> i64 {
    let mut chains = names(location, ".changes");
    chains.sort();
    // A chain grows until a successor has caught up, and several successors may fail.
    let files = chains.iter().rev().take(5).flat_map(|chain| names(&location.join(chain), ".v1"));
    files.filter_map(|name| name.split('_').nth(1)?.parse().ok()).max().unwrap_or(0)
}

fn names(folder: &Path, suffix: &str) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| name.ends_with(suffix) && !name.starts_with('.')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_counts_for_the_revisions_that_wait() {
        let (mut lag, seconds) = (Lag::default(), Duration::from_secs);
        for (now, seen, stored) in [(0, 5, 0), (1, 5, 0), (2, 8, 0), (4, 8, 5), (5, 8, 9)] {
            lag.observe(seconds(now), seen, stored, now == 1);
        }
        assert_eq!((lag.disturbed, lag.calm), (vec![seconds(4)], vec![seconds(3)]));
    }
}
