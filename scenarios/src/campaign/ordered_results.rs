//! Collects the results of parallel runs and restores their order.

use std::collections::BTreeMap;
use std::time::Instant;

use reports::{Run, Scenario, Verdict};

use super::tasks::{Task, count, end};
use super::{DiagnosticsQuota, Listener, Progress, Settings};

pub(super) struct OrderedResults {
    scenarios: Vec<Scenario>,
    /// Runs that finished out of order, by task number. They wait here until all earlier runs have finished.
    early: BTreeMap<usize, (Task, Run)>,
    next: usize,
    diagnostics: DiagnosticsQuota,
    /// The number of scenarios that were reported to the listener as done.
    told: usize,
    /// When the campaign's time is up, in real time. `None` means no limit.
    end: Option<Instant>,
    progress: Progress,
}

impl OrderedResults {
    pub(super) fn new(settings: &Settings) -> Self {
        let scenario = |batch: &super::Batch| Scenario {
            name: batch.subject.name().to_owned(),
            about: batch.subject.about().to_owned(),
            runs: Vec::new(),
        };
        Self {
            scenarios: settings.batches.iter().map(scenario).collect(),
            early: BTreeMap::new(),
            next: 0,
            diagnostics: DiagnosticsQuota::default(),
            told: 0,
            end: end(&settings.batches),
            progress: Progress {
                done: 0,
                all: count(&settings.batches, settings.shard),
                time_left: None,
                failed: 0,
                simulated_us: 0,
            },
        }
    }

    pub(super) fn add(
        &mut self,
        number: usize,
        task: Task,
        mut run: Run,
        listener: &mut impl Listener,
    ) {
        self.progress.done += 1;
        self.progress.time_left = self.end.map(|end| end.saturating_duration_since(Instant::now()));
        self.progress.failed += u64::from(run.verdict != Verdict::Pass);
        self.progress.simulated_us += run.simulated_us;
        // Only the first runs to finish keep their diagnostics, because they
        // are large.
        if run.story.is_some() && !self.diagnostics.admits(task.batch) {
            run.story = None;
        }
        listener.run_done(&self.scenarios[task.batch].name, &run, self.progress);
        self.early.insert(number, (task, run));
        while let Some((task, run)) = self.early.remove(&self.next) {
            self.next += 1;
            self.tell_before(task.batch, listener);
            self.scenarios[task.batch].runs.push(run);
        }
    }

    pub(super) fn finish(mut self, listener: &mut impl Listener) -> Vec<Scenario> {
        self.tell_before(self.scenarios.len(), listener);
        self.scenarios
    }

    /// Reports the batches before `batch` as done.
    fn tell_before(&mut self, batch: usize, listener: &mut impl Listener) {
        for scenario in &self.scenarios[self.told..batch] {
            listener.scenario_done(scenario);
        }
        self.told = self.told.max(batch);
    }
}

#[cfg(test)]
mod tests {
    use reports::{Diagnostics, Shard};

    use super::*;
    use crate::campaign::{Batch, Details, Planner};

    /// A listener that collects the seeds of the runs that kept their `diagnostics`.
    #[derive(Default)]
    struct Listening(Vec<u64>);

    impl Listener for Listening {
        fn run_done(&mut self, _: &str, run: &Run, _: Progress) {
            self.0.extend(run.story.is_some().then_some(run.seed));
        }
        fn scenario_done(&mut self, _: &Scenario) {}
    }

    fn failed(seed: u64) -> Run {
        let (verdict, story) = (Verdict::Violation, Some(Diagnostics::default()));
        Run { seed, verdict, simulated_us: 1, wall_us: 1, story, ..Run::default() }
    }

    #[test]
    fn results_are_ordered_and_only_the_first_finished_failures_keep_details() {
        let settings = Settings {
            title: String::new(),
            command: String::new(),
            batches: vec![Batch::all(Planner::Swarm, 0..8)],
            shard: Shard::WHOLE,
            jobs: 1,
            stops_at_first: false,
            reruns: false,
            patience: None,
            stop: Default::default(),
            details: Details::default(),
        };
        let (mut gathered, mut listening) = (OrderedResults::new(&settings), Listening::default());
        for seed in [3, 1, 0, 2, 7, 6, 5, 4] {
            let number = usize::try_from(seed).unwrap();
            gathered.add(number, Task { batch: 0, seed }, failed(seed), &mut listening);
        }
        let scenarios = gathered.finish(&mut listening);
        let seeds = |with: fn(&Run) -> bool| {
            let runs = scenarios[0].runs.iter().filter(|run| with(run));
            runs.map(|run| run.seed).collect::<Vec<_>>()
        };
        assert_eq!(listening.0, [3, 1, 0, 2, 7]);
        assert_eq!(seeds(|run| run.story.is_some()), [0, 1, 2, 3, 7]);
        assert_eq!(seeds(|_| true), (0..8).collect::<Vec<_>>());
    }
}
