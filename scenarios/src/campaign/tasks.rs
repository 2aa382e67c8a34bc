//! Lists the runs of a campaign in the order in which they start, and ends the list at the time limit.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use reports::Shard;

use super::Planner;

#[derive(Debug, Clone)]
pub struct Batch {
    pub subject: Planner,
    pub seeds: Range<u64>,
    /// The limit in real time. `None` means that all seeds are run.
    pub until: Option<Until>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Until {
    /// The deadline. A run starts only if it can end by then, assuming that it takes as long as the longest run so far.
    /// `None` means that runs start until the campaign is stopped.
    pub end: Option<Instant>,
    /// The minimum number of seeds. They run even after the deadline.
    pub at_least: u64,
}

#[derive(Debug, Default)]
pub(super) struct LongestRun(AtomicU64);

impl LongestRun {
    pub(super) fn add(&self, time: Duration) {
        self.0.fetch_max(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

impl Batch {
    pub fn all(planner: Planner, seeds: Range<u64>) -> Self {
        Self { subject: planner, seeds, until: None }
    }

    /// Whether this batch is a script that may be skipped when the time is up.
    pub(super) fn may_omit_a_script(&self) -> bool {
        self.samples_a_script() && self.until.is_some_and(|until| until.at_least == 0)
    }

    /// Whether the campaign needs any conclusive run of a script, and not that of a certain seed.
    pub(super) fn samples_a_script(&self) -> bool {
        matches!(self.subject, Planner::Script(_)) && self.until.is_some()
    }

    /// The minimum number of seeds to run, summed over all shards.
    fn least(&self) -> u64 {
        let all = self.seeds.end - self.seeds.start;
        self.until.map_or(all, |until| until.at_least.min(all))
    }

    /// Whether the seed at offset `place` should run: it is within the minimum, or can finish before the deadline.
    fn is_due(&self, place: u64, longest: &LongestRun) -> bool {
        let end = self.until.and_then(|until| until.end);
        place < self.least() || end.is_none_or(|end| Instant::now() + longest.get() < end)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Task {
    /// The index of the task's batch.
    pub(super) batch: usize,
    pub(super) seed: u64,
}

/// The runs of one shard, batch by batch in the order of their seeds.
pub(super) fn tasks(
    batches: &[Batch],
    shard: Shard,
    longest: &LongestRun,
) -> impl Iterator<Item = Task> {
    batches.iter().enumerate().flat_map(move |(number, batch)| {
        // Seeds are sharded by their offset within the batch, so the assignment does not depend on earlier batches.
        let begin = batch.seeds.start;
        let seeds = batch.seeds.clone();
        seeds
            .skip(shard.index as usize)
            .step_by(shard.of as usize)
            .take_while(move |seed| batch.is_due(seed - begin, longest))
            .inspect(move |seed| debug_assert!(shard.has(seed - begin)))
            .map(move |seed| Task { batch: number, seed })
    })
}

/// The number of runs of one shard. `None` if the number depends on a time limit.
pub(super) fn count(batches: &[Batch], shard: Shard) -> Option<u64> {
    batches.iter().all(|batch| batch.until.is_none()).then(|| least(batches, shard))
}

pub(super) fn end(batches: &[Batch]) -> Option<Instant> {
    batches.iter().filter_map(|batch| batch.until?.end).max()
}

/// The minimum number of runs of one shard.
pub(super) fn least(batches: &[Batch], shard: Shard) -> u64 {
    let mine = |seeds: u64| seeds.saturating_sub(shard.index.into()).div_ceil(shard.of.into());
    batches.iter().map(|batch| mine(batch.least())).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(seeds: Range<u64>) -> Batch {
        Batch::all(Planner::Swarm, seeds)
    }

    fn due(batches: &[Batch], shard: Shard) -> Vec<Task> {
        tasks(batches, shard, &LongestRun::default()).collect()
    }

    #[test]
    fn shards_share_out_every_seed_once() {
        let batches = [batch(3..20), batch(0..1), batch(100..104)];
        let whole = due(&batches, Shard::WHOLE);
        assert_eq!(whole.len(), 22);
        for of in 1..25 {
            let mut together = Vec::new();
            for index in 0..of {
                let shard = Shard::new(index, of).unwrap();
                let mine = due(&batches, shard);
                assert_eq!(count(&batches, shard), Some(mine.len() as u64), "{index}/{of}");
                together.extend(mine);
            }
            together.sort_by_key(|task| (task.batch, task.seed));
            assert_eq!(together, whole, "{of} shards");
        }
    }

    #[test]
    fn only_the_minimum_number_of_seeds_starts_after_the_deadline() {
        let late = |at_least| {
            let until = Some(Until { end: Some(Instant::now()), at_least });
            [batch(0..2), Batch { until, ..batch(0..u64::MAX) }]
        };
        assert_eq!(due(&late(0), Shard::WHOLE).len(), 2);
        assert_eq!(count(&late(0), Shard::WHOLE), None);
        // The first `at_least` seeds run even after the deadline, with any number of shards.
        for of in [1, 2, 5] {
            let shards = (0..of).map(|index| Shard::new(index, of).unwrap());
            let due = shards.map(|shard| {
                let mine = due(&late(7), shard).len() as u64;
                assert_eq!(least(&late(7), shard), mine);
                mine
            });
            assert_eq!(due.sum::<u64>(), 9);
        }
    }

    #[test]
    fn no_run_begins_that_would_probably_end_too_late() {
        let hour = Duration::from_secs(3_600);
        let until = Some(Until { end: Some(Instant::now() + hour), at_least: 0 });
        let batches = [Batch { until, ..batch(0..9) }];
        let longest = LongestRun::default();
        let mut tasks = tasks(&batches, Shard::WHOLE, &longest);
        assert!(tasks.next().is_some());
        longest.add(2 * hour);
        longest.add(Duration::from_secs(1));
        assert_eq!(tasks.next(), None);
    }
}
