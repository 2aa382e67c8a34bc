//! Sends overlapping requests to a write-ahead log, and crashes it. Recovery must find all acknowledged requests.
//! It may also find later requests, but only in their order.

use std::sync::Arc;
use std::time::Duration;

use detcd_node::wal::{self, Identity, Options};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::Timing;
use tokio::sync::oneshot;

use super::lives::{Bench, in_time, local, verify, working};
use super::log_model::{Content, Request, after};
use crate::run::operator::drills::lab::{Experiment, Lab, in_background, settings, wait};
use crate::run::operator::mistakes::Checked;
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment =
    Experiment { name: "logs", settings: |_| settings(1, |_| {}), perform: |lab| local(run(lab)) };

pub(super) type Log = wal::Log<SimRuntime>;

pub(super) const IDENTITY: Identity = Identity { cluster_id: 1, member_id: 2 };
const LIVES: usize = 40;
const STEPS_MAX: u64 = 30;
/// In this time, a log writes its whole queue and removes its unused files.
const REST_MILLIS: u64 = 500;

struct Examiner {
    bench: Bench,
    /// The recovered state, and the later ones.
    states: Vec<Content>,
    /// The place in `states` of the last acknowledged request.
    acknowledged: Shared<usize>,
    /// The first error of a valid request.
    error: Shared<Result<(), String>>,
}

async fn run(mut lab: Lab) -> Checked {
    let mut examiner = Examiner {
        bench: Bench::new(&mut lab, Timing::default()),
        states: vec![Content::default()],
        acknowledged: Shared::new(0),
        error: Shared::new(Ok(())),
    };
    for _ in 0..LIVES {
        let result = in_time(examiner.live()).await;
        examiner.bench.excuse(result)?;
        examiner.bench.crash();
        // A write that ended just before the crash is still acknowledged, so the drill waits for that.
        wait(REST_MILLIS).await;
        *examiner.error.lock() = Ok(());
    }
    examiner.recover().await.map(drop)
}

/// Queues the request at once. The future ends when the request is durable, except for a commit.
pub(super) fn submit(log: &Log, request: Request) -> BoxFuture<'static, Result<(), String>> {
    let log = log.clone();
    let submitting = async move {
        let result = match request {
            Request::Append(entries) => {
                let (done, outcome) = oneshot::channel();
                log.append(entries, |result| _ = done.send(result.map_err(|it| it.to_string())));
                return outcome.await.unwrap_or_else(|_| Err("no outcome".to_owned()));
            }
            Request::Truncate(last) => log.truncate_after(last).await,
            Request::Purge(upto) => log.purge(upto).await,
            Request::Install(upto) => log.install(upto).await,
            Request::Vote(vote) => log.save_vote(vote).await,
            Request::Commit(position) => {
                log.save_committed(Some(position));
                Ok(())
            }
        };
        result.map_err(|error| error.to_string())
    };
    let mut outcome = submitting.boxed();
    (&mut outcome).now_or_never().map_or(outcome, |result| ready(result).boxed())
}

impl Examiner {
    fn model(&self) -> Content {
        self.states.last().cloned().unwrap_or_default()
    }

    async fn live(&mut self) -> Checked {
        self.bench.risk_fault(4);
        let log = self.recover().await?;
        for _ in 0..self.bench.dice.between(0..=STEPS_MAX) {
            self.bench.risk_fault(STEPS_MAX);
            match self.bench.dice.weighted(&[12, 2, 4, 4, 1]) {
                0 => self.send_valid(&log),
                1 => self.send_invalid(&log).await?,
                2 => self.read(&log).await?,
                3 => SimRuntime::sleep(Duration::from_micros(self.bench.dice.below(2_000))).await,
                _ => self.rest(&log).await?,
            }
            self.check_ends(&log).await?;
            log.room().await;
        }
        if self.bench.dice.percent(25) {
            log.stop().await;
            working("a stop", log.failed().now_or_never().map_or(Ok(()), Err))?;
            *self.acknowledged.lock() = self.states.len() - 1;
            let late = log.save_vote("late".into()).await;
            verify(late.is_err(), || "a stopped log accepts a vote".to_owned())?;
        }
        Ok(())
    }

    async fn recover(&mut self) -> Checked<Log> {
        let Bench { disk, dice, .. } = &mut self.bench;
        let options = Options {
            segment_bytes_max: *dice.pick(&[0, 800, 1_500, 4_096, 1 << 16]),
            cache_bytes_max: *dice.pick(&[0, 500, 1 << 20]),
            batch_bytes_max: *dice.pick(&[0, 500, 1 << 20]),
            queue_bytes_max: *dice.pick(&[1, 2_000, 1 << 20]),
        };
        let opened = Log::open(Arc::new(disk.mount()), IDENTITY, options).await;
        let (log, wal::Recovered { vote, committed, purged, last, .. }) =
            working("recovery", opened)?;
        let entries = working("a read", log.read(after(purged)..u64::MAX, usize::MAX).await)?;
        let found = Content { entries, purged, vote, committed };

        // A commit index may be written later than the requests after it, unless they are acknowledged.
        let possible = &self.states[*self.acknowledged.lock()..];
        let is_possible = possible.iter().any(|it| it.committed == committed)
            && possible.iter().any(|it| Content { committed, ..it.clone() } == found);
        verify(is_possible && last == found.last(), || {
            let outline = |Content { entries, purged, vote, committed }: &Content| {
                let (last, vote) =
                    (entries.last().map(|it| it.position), vote.as_ref().map(|it| it.len()));
                format!(
                    "{purged:?} purged, {committed:?} committed, {last:?} last, a vote of {vote:?} bytes"
                )
            };
            format!("recovery finds {}, after {}", outline(&found), outline(&possible[0]))
        })?;
        (self.states, self.acknowledged) = (vec![found], Shared::new(0));
        Ok(log)
    }

    fn send_valid(&mut self, log: &Log) {
        let model = self.model();
        let Some(request) = model.draw_valid(&mut self.bench.dice) else { return };
        self.states.extend(model.steps(&request));
        let place = (!matches!(request, Request::Commit(_))).then_some(self.states.len() - 1);
        let (outcome, acknowledged, error) =
            (submit(log, request), self.acknowledged.clone(), self.error.clone());
        in_background(outcome.map(move |result| match result {
            Ok(()) => {
                let mut last = acknowledged.lock();
                *last = last.max(place.unwrap_or(0));
            }
            Err(reason) => *error.lock() = Err(reason),
        }));
    }

    async fn send_invalid(&mut self, log: &Log) -> Checked {
        let Some(request) = self.model().draw_invalid(&mut self.bench.dice) else { return Ok(()) };
        let is_refused = submit(log, request.clone()).await.is_err();
        verify(is_refused, || format!("the log accepts {request:?}"))
    }

    async fn read(&mut self, log: &Log) -> Checked {
        let (model, dice) = (self.model(), &mut self.bench.dice);
        let first = after(model.purged);
        let from = dice.between(first.saturating_sub(1)..=after(model.last()) + 1);
        let (to, bytes_max) = (from + dice.between(1..=12), *dice.pick(&[0, 300, usize::MAX]));
        let read = log.read(from..to, bytes_max).await;
        if from < first {
            return verify(read.is_err(), || format!("the purged entry {from} can be read"));
        }
        let read = working("a read", read)?;
        verify(read == model.read(from, to, bytes_max), || {
            format!("a read of {from}..{to} within {bytes_max} bytes gives {read:?}")
        })
    }

    /// Checks what the log says about its ends, and about its durable part.
    async fn check_ends(&mut self, log: &Log) -> Checked {
        // This read fails if the log has failed. Such a log ignores requests, so it differs from the model.
        working("a request", log.read(u64::MAX - 1..u64::MAX, 0).await)?;
        working("a request", self.error.lock().clone())?;
        let (model, ends) = (self.model(), (log.purged(), log.last()));
        verify(ends == (model.purged, model.last()), || format!("the log has the ends {ends:?}"))?;
        let end = log.reached().now();
        let exposed = self.bench.disk.at_risk(&end.file, end.bytes);
        let is_removed = !self.bench.disk.names().iter().any(|name| **name == *end.file);
        verify(exposed.is_none() || is_removed, || {
            format!("the log is not durable up to {end:?}")
        })?;

        // The next recovery must find the entries that the log calls durable.
        let promised = model.entries.iter().rfind(|it| Some(it.position.index) <= log.durable());
        if let Some(entry) = promised {
            let place = self.states.iter().rposition(|it| !it.entries.contains(entry));
            let mut acknowledged = self.acknowledged.lock();
            *acknowledged = acknowledged.max(place.map_or(0, |place| place + 1));
        }
        Ok(())
    }

    /// An idle log is durable. Without entries, it keeps only one file.
    async fn rest(&mut self, log: &Log) -> Checked {
        wait(REST_MILLIS).await;
        self.check_ends(log).await?;
        let (model, mut files) = (self.model(), self.bench.disk.names());
        files.retain(|name| name != wal::TORN_TAIL);
        let durable = log.durable();
        verify(durable == model.last().map(|it| it.index), || {
            format!("an idle log is durable up to {durable:?} of {:?}", model.last())
        })?;
        let needs_one = model.entries.is_empty();
        verify(files.len() == log.segments() && (files.len() == 1 || !needs_one), || {
            format!("a log with {} entries keeps {files:?}", model.entries.len())
        })
    }
}
