//! Saves snapshots on a schedule, and moves the recording of changes from each one to the next.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, select};

use super::recorder::{Progress, Recorder};
use super::{Catalog, Chain, ChangeSite, FileName, Time};
use crate::backup::now;
use crate::job::{RETRY_PAUSE, period_end};
use crate::{Backup, Job};

const POLL: Duration = Duration::from_millis(200);
const REMOVAL_POLL: Duration = Duration::from_secs(10);
const RESUME_PAUSE: Duration = Duration::from_secs(1);
/// A new chain starts anyway if the old one makes no progress for this long.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The pause before a snapshot that a gap makes necessary. It doubles with each snapshot of the period, so that frequent
/// gaps cannot fill the location.
const GAP_PAUSE: Duration = Duration::from_secs(1);

impl Job {
    /// Like [`Self::run`], but also stores the changes between the snapshots. Returns only if the job has no schedule.
    pub async fn run_with_changes<R: Runtime>(&self, site: &impl ChangeSite) -> Result<(), String> {
        let period = self.every.ok_or("storing changes needs a schedule")?;
        let mut recorder = None;
        loop {
            let (recording, has_ended, is_closing, runtime) = Default::default();
            let shift = Shift::<R, _> {
                job: self,
                site,
                period,
                recording,
                has_ended,
                is_closing,
                runtime,
            };
            let both = select(shift.record(recorder).boxed(), shift.successor().boxed());
            let Either::Right((next, _)) = both.await;
            recorder = Some(next);
        }
    }
}

/// The time in which one chain grows. It ends only when the next chain has caught up, so the two overlap.
struct Shift<'a, R, S> {
    job: &'a Job,
    site: &'a S,
    period: Duration,
    recording: OnceLock<(Backup, Progress)>,
    /// Whether there is no chain that can be continued.
    has_ended: AtomicBool,
    /// Whether the next chain is about to take over.
    is_closing: AtomicBool,
    runtime: PhantomData<R>,
}

impl<R: Runtime, S: ChangeSite> Shift<'_, R, S> {
    async fn record(&self, mut recorder: Option<Recorder>) -> Infallible {
        let mut pause = RESUME_PAUSE;
        while recorder.is_none() {
            match self.resume().await {
                Ok(None) => break,
                Ok(resumed) => recorder = resumed,
                Err(problem) => {
                    self.retry_after(&problem, pause).await;
                    pause = (pause * 2).min(RETRY_PAUSE);
                }
            }
        }
        if let Some(mut recorder) = recorder {
            let backup = recorder.backup.clone();
            self.recording.get_or_init(|| (backup.clone(), recorder.progress.clone()));
            self.site.say(&format!("storing the changes after {backup}"));
            let reason =
                select(self.grow(&mut recorder).boxed(), self.await_removal(&backup).boxed())
                    .await
                    .factor_first()
                    .0;
            self.report_gap(&format!(
                "the changes end at revision {}: {reason}",
                recorder.last.revision
            ));
        }
        self.has_ended.store(true, Relaxed);
        std::future::pending().await
    }

    /// Returns why the chain cannot be continued.
    async fn grow(&self, recorder: &mut Recorder) -> String {
        loop {
            let must_mark = self.is_closing.load(Relaxed);
            if let Err(reason) = recorder.advance::<R>(self.site, must_mark).await {
                return reason;
            }
        }
    }

    /// Another job's retention may remove the snapshot, without which the changes are useless.
    async fn await_removal(&self, backup: &Backup) -> String {
        loop {
            R::sleep(REMOVAL_POLL).await;
            if let Ok(backups) = self.site.list().await
                && !backups.contains(backup)
            {
                return format!("{backup} was removed, so its changes are lost");
            }
        }
    }

    async fn resume(&self) -> Result<Option<Recorder>, String> {
        let backups = self.backups().await?;
        let mut furthest: Option<(Chain, FileName)> = None;
        for backup in backups.iter().rev() {
            let chain = Chain::new(backup.clone(), self.site.list_changes(backup).await?);
            let Some(&last) = chain.files.last() else { continue };
            let has_taken_over = chain.marks().next().is_some();
            if furthest.as_ref().is_none_or(|(_, later)| last.revision >= later.revision) {
                furthest = Some((chain, last));
            }
            if has_taken_over {
                break;
            }
        }
        let Some((chain, last)) = furthest else {
            if let Some(newest) = backups.last() {
                self.report_gap(&format!("no changes are stored after {newest}"));
            }
            return Ok(None);
        };
        let content = self.site.read_changes(&chain.backup, last).await?;
        let changes = chain.cut().map_or_else(|| last.decode(&chain.backup, content), Err);
        let changes = changes.inspect_err(|damage| self.report_gap(damage)).ok();
        Ok(changes.map(|changes| Recorder::after(chain.backup, last, changes.state)))
    }

    async fn successor(&self) -> Recorder {
        let mut pause = RESUME_PAUSE;
        loop {
            match self.save_when_due().await {
                Ok(mut next) => {
                    self.is_closing.store(true, Relaxed);
                    self.await_overlap(next.last.revision, next.backup.time.into()).await;
                    if self.catches_up(&mut next).await {
                        return next;
                    }
                    self.is_closing.store(false, Relaxed);
                }
                Err(problem) => {
                    self.retry_after(&problem, self.period.min(pause)).await;
                    pause = (pause * 2).min(RETRY_PAUSE);
                }
            }
        }
    }

    async fn save_when_due(&self) -> Result<Recorder, String> {
        let backups = self.backups().await?;
        if let Some(newest) = backups.last() {
            // Retention must know which chain grows.
            let has_resumed = || self.recording.get().is_some() || self.has_ended.load(Relaxed);
            while self.is_current(newest) && !has_resumed() {
                R::sleep(POLL).await;
            }
            if has_resumed()
                && let Err(problem) = self.limited(Box::pin(self.remove_expired(&backups))).await
            {
                self.site.warn(&problem);
            }
            let count = backups.iter().filter(|it| self.is_current(it)).count();
            let pause = GAP_PAUSE * 2_u32.saturating_pow(count as u32);
            let has_paused = || newest.age(now::<R>()).is_none_or(|age| age >= pause);
            while self.is_current(newest) && !(self.has_ended.load(Relaxed) && has_paused()) {
                R::sleep(POLL).await;
            }
        }
        self.limited(Box::pin(self.save())).await
    }

    async fn save(&self) -> Result<Recorder, String> {
        let (scratch, requested) = (self.site.scratch()?, Time::now::<R>());
        let (backup, revision) = self.job.receive::<R, _>(self.site, &scratch).await?;
        let summary = self.site.summarize(&scratch).await?;
        self.site.store(&scratch, &backup).await?;
        self.site.say(&format!("saved and verified {backup}, revision {revision}"));
        Ok(Recorder::begin(backup, requested, summary))
    }

    /// Waits until the old chain has reached the new snapshot.
    async fn await_overlap(&self, revision: i64, time: Time) {
        let (mut seen, mut stalled) = (None, Duration::ZERO);
        while !self.has_ended.load(Relaxed) && stalled < STALL_MAX {
            let stored = self.recording.get().map(|(_, progress)| progress.get());
            if stored.is_some_and(|stored| stored.revision >= revision && stored.time >= time) {
                return;
            }
            stalled = if stored == seen { stalled + POLL } else { Duration::ZERO };
            seen = stored;
            R::sleep(POLL).await;
        }
        if stalled >= STALL_MAX {
            self.site.warn(&format!("a gap may remain: the stored changes do not reach {time}"));
        }
    }

    /// Gives up when the next snapshot is due, because trouble with the changes must not stop the snapshots.
    async fn catches_up(&self, next: &mut Recorder) -> bool {
        // Without an old chain, the new one takes over in any state.
        while !self.has_ended.load(Relaxed) {
            if let Err(reason) = next.advance::<R>(self.site, true).await {
                self.site
                    .warn(&format!("cannot store the changes after {}: {reason}", next.backup));
                break;
            }
            // A failed write of the mark may still arrive, and a restart would then continue this chain.
            if next.last.is_mark() || !self.is_current(&next.backup) {
                break;
            }
        }
        next.last.is_mark() || self.has_ended.load(Relaxed)
    }

    async fn remove_expired(&self, backups: &[Backup]) -> Result<(), String> {
        // Each period counts once, so that the snapshots after gaps displace no older backups.
        let mut counted = backups.to_vec();
        counted.dedup_by_key(|backup| period_end(backup.time, self.period));
        let Some(newest) = counted.pop() else { return Ok(()) };
        let Some(last) = self.job.retention.expired(counted, &newest).pop() else { return Ok(()) };
        let expired = &backups[..backups.partition_point(|backup| *backup <= last)];
        let needed = self.still_needed(expired).await?;
        let mut outcome = Ok(());
        for old in expired {
            let is_growing = self.recording.get().is_some_and(|(backup, _)| backup == old);
            if !needed.contains(old) && !is_growing {
                let removed = self.site.remove(old).await;
                outcome =
                    outcome.and(removed.inspect(|()| self.site.say(&format!("removed {old}"))));
            }
        }
        outcome
    }

    /// The oldest moments that must stay are in the chains of expired snapshots.
    async fn still_needed(&self, expired: &[Backup]) -> Result<Vec<Backup>, String> {
        let oldest = Time::from(now::<R>() - self.job.retention.keep_for.unwrap_or_default());
        let mut chains = Vec::new();
        for backup in expired {
            chains.push(Chain::new(backup.clone(), self.site.list_changes(backup).await?));
        }
        Ok(Catalog(chains).needed_since(oldest))
    }

    /// The job's backups, oldest first, without those from a clock that was set ahead.
    async fn backups(&self) -> Result<Vec<Backup>, String> {
        let mut backups = self.site.list().await?;
        // A backup's time is rounded up.
        let limit = now::<R>() + Duration::from_secs(1);
        backups.retain(|backup| backup.label == self.job.label && backup.time <= limit);
        Ok(backups)
    }

    fn is_current(&self, backup: &Backup) -> bool {
        period_end(backup.time, self.period) == period_end(now::<R>(), self.period)
    }

    async fn limited<T>(&self, work: BoxFuture<'_, Result<T, String>>) -> Result<T, String> {
        let limit = self.job.timeout;
        R::timeout(limit, work)
            .await
            .map_err(|_| format!("the backup took longer than --timeout={limit:?}"))?
    }

    async fn retry_after(&self, problem: &str, pause: Duration) {
        self.site.warn(&format!("{problem}; trying again in {pause:?}"));
        R::sleep(pause).await;
    }

    fn report_gap(&self, reason: &str) {
        self.site.warn(&format!("gap: {reason}; a new snapshot follows"));
    }
}
