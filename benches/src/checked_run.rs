//! Measures complete simulation runs: a cluster without faults, with clients, watchers and all checkers.

use std::fmt;
use std::time::{Duration, Instant};

use scenarios::plan::Plan;
use scenarios::{run, script};

use crate::process::cpu_time;

/// Approximate requests per simulated second of one client, which waits for each answer.
const CLIENT_RATE: u64 = 20;
/// A client's pause between requests. Pause plus response time is about 50 ms, which gives `CLIENT_RATE`.
const PACE: &str = "45ms";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Judged {
    pub seed: u64,
    pub members: usize,
    /// Approximate requests per simulated second.
    pub rate: u64,
    pub seconds: u64,
}

#[derive(Debug, Clone)]
pub struct Speed {
    pub judged: Judged,
    /// The verdict of the checkers. It must be a pass, because the run has no faults.
    pub verdict: reports::Verdict,
    /// The number of checked operations, including those that the harness sends at the end of the run.
    pub operations: u64,
    pub simulated: Duration,
    pub run: Duration,
    pub checkers: Duration,
    /// CPU time of this process, which other programs affect less than wall time. Zero if unknown.
    pub cpu: Duration,
}

impl fmt::Display for Speed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Judged { seed, members, rate, seconds } = self.judged;
        let simulated = self.simulated.as_secs_f64().max(1e-9);
        let wall = (self.run + self.checkers).as_secs_f64().max(1e-9);
        write!(
            out,
            "judged --members {members} --rate {rate} --seconds {seconds} --seed {seed}: {:.0} simulated s per wall s, \
             {:.0} per s of CPU, {:.0} operations per s of load ({}; {simulated:.1} simulated s, \
             run in {:.2} s, checked in {:.2} s)",
            simulated / wall,
            simulated / self.cpu.as_secs_f64().max(1e-9),
            self.rate(),
            self.verdict.word(),
            self.run.as_secs_f64(),
            self.checkers.as_secs_f64(),
        )
    }
}

impl Speed {
    /// Operations per simulated second of load; excludes the time before and after the load.
    pub fn rate(&self) -> f64 {
        self.operations as f64 / self.judged.seconds as f64
    }
}

pub fn measure(judged: Judged) -> Speed {
    let Judged { seed, seconds, .. } = judged;
    let calm = plan(judged, seconds);
    // A warm-up run keeps one-time initialization, such as the tables of openraft's histograms, out of the measurement.
    // A campaign also pays for it only once per process.
    run::simulate(&plan(judged, 1), seed, &run::Options::default());
    let cpu = || cpu_time(&[std::process::id()]).unwrap_or_default();
    let (begin, cpu_before) = (Instant::now(), cpu());
    let ran = run::simulate(&calm, seed, &run::Options::default());
    let run_wall = begin.elapsed();
    let verdict = run::judge(&calm, &ran);
    let checkers = begin.elapsed().saturating_sub(run_wall);
    Speed {
        judged,
        verdict: verdict.verdict,
        operations: verdict.checked - ran.counts.watch_events,
        simulated: ran.simulated,
        run: run_wall,
        checkers,
        cpu: cpu().saturating_sub(cpu_before),
    }
}

/// The plan of a run without faults.
fn plan(judged: Judged, seconds: u64) -> Plan {
    let Judged { members, rate, .. } = judged;
    let clients = rate.div_ceil(CLIENT_RATE).max(1);
    let text = format!(
        "# A calm cluster.\nmembers {members}\nclients {clients}\nwatchers 1\npace {PACE}\nduration {seconds}s\n"
    );
    script::parse("calm", &text).expect("it is a script")
}
