//! Detects runs that do not end.
//!
//! A member that loops without yielding stops simulated time, and with it every deadline of the run. A thread cannot
//! be ended from outside, so the watchdog names the run and ends the process. Earlier results are already saved.
//!
//! The watchdog counts CPU time, so a run that waits for a busy machine is not stuck.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use detcd_node::runtime::Runtime;
use detcd_node::runtime::tokio::TokioRuntime;

const TICK: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// The maximum CPU time of a run.
    pub limit: Duration,
    /// Called with the name of a run that exceeds the limit, and its time so far. Reports the run and ends the process.
    pub lost: fn(&str, Duration),
}

#[derive(Debug, Default)]
struct Runs {
    /// The name and the charged time of each current run.
    running: BTreeMap<u64, (String, Duration)>,
    count: u64,
}

impl Runs {
    /// Divides the CPU time of one tick among the runs, and returns the run with the most time.
    ///
    /// A tick without any CPU time counts in full, because a deadlock uses none.
    fn charge(&mut self, cpu_time: Duration) -> Option<(String, Duration)> {
        let count = u32::try_from(self.running.len()).ok()?;
        let share = if cpu_time.is_zero() { TICK } else { cpu_time.checked_div(count)? };
        self.running.values_mut().for_each(|(_, time)| *time += share);
        self.running.values().max_by_key(|(_, time)| *time).cloned()
    }
}

/// Watches runs until it is dropped.
#[derive(Debug)]
pub(crate) struct Watchdog(Arc<Mutex<Runs>>);

/// A guard for one run. The watchdog monitors the run until the guard is dropped.
#[derive(Debug)]
pub(crate) struct RunGuard<'a> {
    runs: &'a Mutex<Runs>,
    number: u64,
}

fn lock(runs: &Mutex<Runs>) -> MutexGuard<'_, Runs> {
    runs.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cpu_time() -> Duration {
    TokioRuntime::process().map_or(Duration::ZERO, |process| process.cpu_time)
}

impl Watchdog {
    pub(crate) fn new(patience: Patience) -> Self {
        let runs = Arc::<Mutex<Runs>>::default();
        let watched = Arc::downgrade(&runs);
        thread::spawn(move || {
            let mut before = cpu_time();
            loop {
                thread::sleep(TICK);
                let Some(runs) = watched.upgrade() else { return };
                let now = cpu_time().max(before);
                let longest = lock(&runs).charge(now - before);
                before = now;
                if let Some((name, time)) = longest.filter(|(_, time)| *time >= patience.limit) {
                    return (patience.lost)(&name, time);
                }
            }
        });
        Self(runs)
    }

    pub(crate) fn begin(&self, name: String) -> RunGuard<'_> {
        let mut runs = lock(&self.0);
        runs.count += 1;
        let number = runs.count;
        runs.running.insert(number, (name, Duration::ZERO));
        RunGuard { runs: &self.0, number }
    }
}

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        lock(self.runs).running.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    static LOST: Mutex<Option<mpsc::Sender<String>>> = Mutex::new(None);

    fn lost(name: &str, _age: Duration) {
        let sender = LOST.lock().unwrap();
        sender.as_ref().expect("the test listens").send(name.to_owned()).unwrap();
    }

    #[test]
    fn a_stuck_run_is_reported_by_name() {
        let (sender, receiver) = mpsc::channel();
        *LOST.lock().unwrap() = Some(sender);
        let watchdog = Watchdog::new(Patience { limit: Duration::from_millis(1), lost });
        // The test has no upper time limit, so a slow machine cannot break it.
        let _leash = watchdog.begin("swarm seed 7".to_owned());
        assert_eq!(receiver.recv().expect("it is told"), "swarm seed 7");
    }

    #[test]
    fn runs_share_the_cpu_time_and_a_deadlock_costs_real_time() {
        let running = [1, 2].map(|seed| (seed, (format!("seed {seed}"), Duration::ZERO))).into();
        let mut runs = Runs { running, count: 2 };
        let mut charge = |millis| runs.charge(Duration::from_millis(millis)).unwrap().1;
        assert_eq!(charge(20), Duration::from_millis(10));
        assert_eq!(charge(0), Duration::from_millis(10) + TICK);
    }
}
