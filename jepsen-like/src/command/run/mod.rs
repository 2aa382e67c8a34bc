//! Runs the test as a series of rounds, each with client load and faults. After each round, all faults end, and the
//! members must serve requests and have the same data.

mod live_move;
mod restores;
mod trials;
mod undo;

use std::io;
use std::time::Duration;

use jepsen_like::workload::{Mix, Recorder, Rounds, StopSign, Tally, Workload};
use reports::{Finding, Verdict, When};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::arguments::Settings;
use super::judge::{Judged, judge};
use super::samples::Samples;
use super::signals::Signals;
use super::{complain, page, resource_limits, say};
use crate::backups::Backups;
use crate::cluster::{Cluster, Server};
use crate::faults::{Fault, Injector};
use crate::trials::{Clients, Record};
use jepsen_like::tcp::TcpWorld;

/// Number of clients, which together send the configured number of requests per second.
const CLIENTS: u32 = 8;
const TICK: Duration = Duration::from_millis(200);
const PROGRESS_EVERY: Duration = Duration::from_secs(30);
/// Number of log lines quoted when a member ends unexpectedly.
const LAST_WORDS: usize = 5;
/// Limit for the findings in the report. Further findings rarely contain new information.
const FINDINGS_MAX: usize = 50;

#[derive(Debug)]
pub(super) struct Ran {
    pub(super) findings: Vec<Finding>,
    /// One entry for each round whose history could not be checked.
    pub(super) undecided: Vec<Finding>,
    pub(super) faults: Vec<Injected>,
    pub(super) record: Record,
    pub(super) backup_statistics: Vec<(String, String)>,
    pub(super) samples: Samples,
    pub(super) length: Duration,
    pub(super) tally: Tally,
}

/// An injected fault. Its times are measured from the start of the run.
#[derive(Debug, Clone)]
pub(super) struct Injected {
    pub(super) step: usize,
    pub(super) fault: Fault,
    pub(super) from: Duration,
    /// When the fault ended; `None` while it is active.
    pub(super) to: Option<Duration>,
}

struct Run<'a> {
    settings: &'a Settings,
    signals: Signals,
    cluster: Cluster,
    injector: Injector,
    load: Option<Rounds<TcpWorld>>,
    recorder: Recorder,
    world: TcpWorld,
    backups: Option<Backups>,
    record: Record,
    /// Tasks that check finished rounds.
    judging: Vec<JoinHandle<Judged>>,
    started: Instant,
    next_word: Duration,
    findings: Vec<Finding>,
    undecided: Vec<Finding>,
    faults: Vec<Injected>,
    samples: Samples,
}

/// Runs the test and writes the report.
pub(super) async fn run(settings: &Settings) -> io::Result<Verdict> {
    let signals = Signals::listen()?;
    say(&format!(
        "{} members of {}, seed {}: {} faults in {} s",
        settings.members,
        settings.server.title(),
        settings.seed,
        settings.schedule.steps.len(),
        settings.length.as_secs()
    ));
    if let Some(veteran) = settings.veteran {
        say(&format!("member {veteran} is never restarted, to show growth"));
    }
    let clock_library = settings.clock_library.as_deref();
    let etcd = settings.move_from.as_ref();
    let founder = etcd.unwrap_or(&settings.server);
    let cluster = Cluster::start(founder, settings.members, clock_library).await?;
    std::fs::create_dir_all(&settings.report_dir)?;
    let log = settings.report_dir.join("backup.log");
    let job = || Backups::start(settings.server.binary(), &cluster.client_addresses(), &log);
    let backups = settings.backups.then(job).transpose()?;
    let world = TcpWorld::new(settings.seed, cluster.client_addresses());
    let load = Rounds::new(
        world.clone(),
        Workload {
            clients: CLIENTS as usize,
            pace: Duration::from_secs(1) * CLIENTS / settings.rate,
            watchers: 4,
            slow_watchers: 1,
            holders: 3,
            lockers: 2,
            electors: 2,
            ..Workload::default()
        },
    );
    load.recorder().avoid_bugs_of_etcd(etcd.and_then(Server::etcd_version));
    let mut run = Run {
        settings,
        signals: signals.clone(),
        recorder: load.recorder(),
        load: Some(load),
        world,
        backups,
        record: Record::default(),
        judging: Vec::new(),
        cluster,
        injector: Injector::new(settings.schedule.clone()),
        started: Instant::now(),
        next_word: PROGRESS_EVERY,
        findings: Vec::new(),
        undecided: Vec::new(),
        faults: Vec::new(),
        samples: Samples::new(settings.members, settings.length),
    };
    tokio::select! {
        ended = run.rounds() => ended?,
        () = signals.second() => {}
    }
    run.copy_logs()?;
    // `finish` drops the cluster, which kills all members and removes their data.
    let mut ran = run.finish();
    if settings.is_soak {
        let exceeded = resource_limits::judge(&ran.samples, settings.members, &settings.limits);
        ran.findings.extend(exceeded);
    }
    page::write(settings, &ran)
}

impl Run<'_> {
    /// Runs all rounds, or stops after a signal.
    async fn rounds(&mut self) -> io::Result<()> {
        let Settings { length, round, trials, .. } = *self.settings;
        let mut start = Duration::ZERO;
        for number in 0_u64.. {
            // The schedule stands still during trials, but their time counts towards the length.
            // The first two rounds do not depend on the speed of the machine.
            let spent = if trials.any() && number >= 2 { self.started.elapsed() } else { start };
            if spent >= length || self.signals.is_raised() {
                break;
            }
            let end = length.min(start + round);
            let Some(mut load) = self.load.take() else { break };
            let (ready, stop) = (StopSign::default(), StopSign::default());
            let (began, ending) = (ready.clone(), stop.clone());
            let mix = mix(number);
            let round = tokio::spawn(async move {
                let round = load.run(mix, &began, &ending).await;
                (load, round)
            });
            while !ready.is_raised() && !round.is_finished() {
                self.look()?;
                sleep(TICK).await;
            }
            let is_sound = if number == 0 && self.settings.move_from.is_some() {
                ready.is_raised() && self.live_move().await
            } else {
                !trials.any() || (ready.is_raised() && self.trials(number).await?)
            };
            if is_sound {
                self.inject(start, end).await?;
            }
            stop.raise();
            let (load, mut round) = self.attend(round).await?.map_err(io::Error::other)?;
            self.load = Some(load);
            if ready.is_raised() {
                self.restores(number, &mut round.history).await;
            }
            if is_sound && round.missed.is_empty() {
                self.undo(number).await;
            }
            let file = self.settings.report_dir.join(format!("history-{number}.jsonl"));
            self.judging.push(tokio::task::spawn_blocking(move || judge(&round, &file)));
            self.collect(false).await?;
            if !is_sound {
                break;
            }
            start = end;
        }
        self.collect(true).await
    }

    fn clients(&self) -> Clients {
        Clients { world: self.world.clone(), recorder: self.recorder.clone() }
    }

    /// Looks after the members until `work` ends.
    async fn attend<T>(&mut self, work: impl Future<Output = T>) -> io::Result<T> {
        let mut work = std::pin::pin!(work);
        loop {
            self.look()?;
            if let Ok(result) = tokio::time::timeout(TICK, &mut work).await {
                return Ok(result);
            }
        }
    }

    /// Collects the findings of the rounds that the checkers have finished. If `is_end` is true, also waits for the
    /// rounds that are still being checked.
    async fn collect(&mut self, is_end: bool) -> io::Result<()> {
        let judging = std::mem::take(&mut self.judging);
        for round in judging {
            if !is_end && !round.is_finished() {
                self.judging.push(round);
                continue;
            }
            let Judged { findings, undecided } = round.await.map_err(io::Error::other)?;
            findings.into_iter().for_each(|finding| self.add(finding));
            self.undecided.extend(undecided);
            self.undecided.truncate(FINDINGS_MAX);
        }
        Ok(())
    }

    /// Injects the faults of one round and heals them all at its end.
    async fn inject(&mut self, start: Duration, end: Duration) -> io::Result<()> {
        let begun = Instant::now();
        loop {
            let now = start + begun.elapsed();
            if now >= end || self.signals.is_raised() {
                break;
            }
            self.look()?;
            let next = self.injector.next().filter(|next| *next < end).unwrap_or(end);
            if next > now {
                sleep(TICK.min(next - now)).await;
                continue;
            }
            let Some(moment) = self.injector.advance(&mut self.cluster).await? else { continue };
            let now = self.started.elapsed();
            if moment.begins {
                let fault = self.injector.fault(moment.step).clone();
                self.faults.push(Injected { step: moment.step, fault, from: now, to: None });
            } else if let Some(it) = self.faults.iter_mut().rfind(|it| it.step == moment.step) {
                it.to.get_or_insert(now);
            }
        }
        self.injector.heal(&mut self.cluster).await?;
        let now = self.started.elapsed();
        self.faults.iter_mut().for_each(|injected| {
            injected.to.get_or_insert(now);
        });
        Ok(())
    }

    /// Reports members that ended unexpectedly, restarts members, takes samples and prints the progress.
    fn look(&mut self) -> io::Result<()> {
        for (member, incident) in self.cluster.take_incidents() {
            if !incident.is_excused() {
                let rule =
                    "A member with a working disk runs until SIGTERM, and then ends in time.";
                let finding = self.finding("process", rule, format!("member {member} {incident}"));
                let details = self.cluster.member(member).last_words(LAST_WORDS);
                self.add(Finding { details, ..finding });
            }
            if !self.injector.holds_down(member) {
                self.cluster.start_member(member)?;
            }
        }
        let now = self.started.elapsed();
        if let Some(backups) = &mut self.backups {
            let seen = self.recorder.knowledge(|known| known.revision);
            backups.observe(now, seen, self.injector.has_active_fault());
        }
        let operations = self.recorder.tally().operations;
        if now >= self.samples.next() {
            self.samples.take(&mut self.cluster, now, operations);
        }
        if now >= self.next_word {
            self.next_word += PROGRESS_EVERY;
            say(&format!(
                "{} s: {} requests, {} faults, {} findings",
                now.as_secs(),
                reports::grouped(operations),
                self.faults.len() + self.record.trials.len(),
                self.findings.len()
            ));
        }
        Ok(())
    }

    /// A finding at the current time.
    fn finding(&self, checker: &str, rule: &str, message: String) -> Finding {
        let when = Some(When::at(reports::micros(self.started.elapsed())));
        Finding { rule: rule.to_owned(), when, ..Finding::new(checker, message) }
    }

    fn add(&mut self, finding: Finding) {
        let at = finding.when.map_or(0, |when| when.noticed_us);
        complain(&format!("{} s: {}: {}", at / 1_000_000, finding.checker, finding.message));
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        }
    }

    fn copy_logs(&mut self) -> io::Result<()> {
        let folder = &self.settings.report_dir;
        for number in self.cluster.numbers() {
            let name = format!("member-{number}.log");
            self.cluster.member(number).copy_log(&folder.join(name))?;
        }
        Ok(())
    }

    fn finish(self) -> Ran {
        Ran {
            findings: self.findings,
            undecided: self.undecided,
            faults: self.faults,
            samples: self.samples,
            record: self.record,
            backup_statistics: self.backups.iter().flat_map(Backups::statistics).collect(),
            length: self.started.elapsed(),
            tally: self.recorder.tally(),
        }
    }
}

/// Rounds use different mixes of requests, because each mix finds different bugs.
fn mix(round: u64) -> Mix {
    let mixes = Mix::NAMED;
    mixes[usize::try_from(round).unwrap_or_default() % mixes.len()].1
}
