//! The background task that commits staged changes (applied, but so far only in memory) to the database.

use std::sync::Arc;
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{Instant, WatchReceiver};

use super::catch_panic::blocking;
use super::database::Status;
use super::delta::Delta;
use super::error::Error;
use super::last_applied::LastApplied;
use super::queue::Flush;
use super::shared::{Receiver, Shared};

/// A commit waits this long for space. A snapshot or a rewrite may have filled the disk, and then removes its files.
const FULL_DISK_PATIENCE: Duration = Duration::from_secs(5);
const FULL_DISK_PAUSE: Duration = Duration::from_millis(100);
/// After a commit that took this long, the next one waits as long, unless it is urgent. Otherwise the database would
/// keep a slow disk busy, and delay every sync of the log.
const SLOW_COMMIT: Duration = Duration::from_secs(1);

/// Commits staged changes when they are due and their log entries are durable. There is only one commit at a time.
pub(super) struct Flusher<R: Runtime> {
    shared: Arc<Shared<R>>,
    /// The last durable index of the log.
    log_durable: Receiver<R, Option<u64>>,
    rests_until: Option<R::Instant>,
}

/// What the flusher does next.
enum Step<I> {
    Commit(Flush),
    /// Wait until the log is durable up to this index.
    AwaitLog(u64),
    /// Wait until this time, or until more changes are staged.
    AwaitTime(I),
    /// Wait until changes are staged.
    AwaitWork,
    Exit,
}

impl<R: Runtime> Flusher<R> {
    pub(super) fn new(shared: Arc<Shared<R>>, log_durable: Receiver<R, Option<u64>>) -> Self {
        Self { shared, log_durable, rests_until: None }
    }

    pub(super) async fn run(mut self) {
        if let Err(error) = self.run_until_error().await {
            self.shared.fail(&error);
        }
    }

    async fn run_until_error(&mut self) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        loop {
            // Hold this lock from taking changes off the queue until they are committed, so that a snapshot
            // installation or defragmentation cannot replace the database in between.
            let turn = shared.turn.lock().await;
            let step = self.step();
            if let Step::Commit(flush) = step {
                let begin = R::Instant::now();
                self.commit(flush).await?;
                self.rests_until =
                    (begin.elapsed() >= SLOW_COMMIT).then(|| R::Instant::now() + SLOW_COMMIT);
                continue;
            }
            drop(turn);
            match step {
                Step::Commit(_) | Step::Exit => return Ok(()),
                Step::AwaitWork => shared.wake.notified().await,
                Step::AwaitTime(due_at) => tokio::select! {
                    biased;
                    () = shared.wake.notified() => {}
                    () = R::sleep_until(due_at) => {}
                },
                Step::AwaitLog(wanted) => self.await_log(wanted).await?,
            }
        }
    }

    fn step(&self) -> Step<R::Instant> {
        if self.shared.check().is_err() {
            return Step::Exit;
        }
        let covered = *self.log_durable.borrow_watched();
        let options = &self.shared.options;
        let mut state = self.shared.state();
        let stopping = state.stopping;
        let Some(due_at) = state.queue.due_at() else {
            return if stopping { Step::Exit } else { Step::AwaitWork };
        };
        let due_at = self.rests_until.map_or(due_at, |end| end.max(due_at));
        if !stopping && !state.queue.is_urgent(options) && R::Instant::now() < due_at {
            return Step::AwaitTime(due_at);
        }
        let wanted = state.queue.first_index();
        match (state.queue.take(covered, options.flush_interval), wanted) {
            (Some(flush), _) => Step::Commit(flush),
            (None, Some(wanted)) if !stopping => Step::AwaitLog(wanted),
            (None, _) => Step::Exit,
        }
    }

    async fn await_log(&mut self, wanted: u64) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = self.shared.wake.notified() => Ok(()),
            changed = self.log_durable.changed() => changed.map_err(|_| Error::LogClosed { wanted }),
        }
    }

    async fn commit(&self, flush: Flush) -> Result<(), Error> {
        let (sequence, last_applied) = (flush.sequence, flush.last_applied.clone());
        let (delta, begin) = (Arc::new(flush.into_delta()), R::Instant::now());
        let status = loop {
            match self.attempt(Arc::clone(&delta), last_applied.clone()).await {
                Err(Error::Full { .. })
                    if begin.elapsed() < FULL_DISK_PATIENCE
                        && self.shared.check_running().is_ok() => {}
                Err(error) if error.repairable().is_some() => {
                    self.shared.repair(error).await?;
                    continue;
                }
                result => break result?,
            }
            self.shared.bases.clear();
            R::sleep(FULL_DISK_PAUSE).await;
        };
        self.shared.settle(sequence, last_applied, &delta, status);
        Ok(())
    }

    async fn attempt(&self, delta: Arc<Delta>, last_applied: LastApplied) -> Result<Status, Error> {
        let (database, commits) = (self.shared.database()?, self.shared.meter.commits.clone());
        blocking::<R, _>(move || {
            let begin = R::Instant::now();
            database.commit(&delta, &last_applied)?;
            commits.observe(begin.elapsed().as_secs_f64());
            database.status()
        })
        .await
    }
}
