//! Saves snapshots on a schedule, and moves the recording of changes from each one to the next.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, select};

use super::contents::Contents;
use super::recorder::{Progress, Recorder};
use super::site::Stored;
use super::{Catalog, Chain, ChangeSite, FileName, Time};
use crate::backup::now;
use crate::job::{RETRY_PAUSE, is_good, period_end, remove, store};
use crate::{Backup, Job};

const POLL: Duration = Duration::from_millis(200);
const LOSS_POLL: Duration = Duration::from_secs(10);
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
        let errand = Mutex::default();
        let shifts = async {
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
                    errand: &errand,
                    runtime,
                };
                let both = select(shift.record(recorder).boxed(), shift.successor().boxed());
                let Either::Right((next, _)) = both.await;
                recorder = Some(next);
            }
        };
        // Retention runs beside the shifts, so that a removal that hangs holds up no snapshot.
        select(shifts.boxed(), self.retain::<R>(site, &errand).boxed()).await.factor_first().0
    }

    async fn retain<R: Runtime>(
        &self,
        site: &impl ChangeSite,
        errand: &Mutex<Option<Errand>>,
    ) -> Result<(), String> {
        loop {
            R::sleep(POLL).await;
            let next = errand.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(next) = next
                && let Err(problem) =
                    self.limited::<R, _>(Box::pin(self.remove_expired::<R>(site, next))).await
            {
                site.warn(&problem);
            }
        }
    }

    async fn remove_expired<R: Runtime>(
        &self,
        site: &impl ChangeSite,
        Errand { newest, growing }: Errand,
    ) -> Result<(), String> {
        let (mut chains, mut outcome) = (Vec::new(), Ok(()));
        let expired = self.retention.expired(site.list().await?, &newest, self.every);
        // A damaged or foreign file makes no backup obsolete.
        if expired.is_empty() || !is_good(site, &newest).await {
            return Ok(());
        }
        for backup in expired {
            match own_files(site, backup).await {
                Ok(contents) => chains.extend(contents.chains),
                Err(problem) => outcome = outcome.and(Err(problem)),
            }
        }
        let mut expired = Vec::from_iter(chains.iter().map(|chain| chain.backup.clone()));
        expired.dedup();
        // The oldest moments that must stay are in the chains of expired snapshots.
        let oldest = Time::from(now::<R>() - self.retention.keep_for.unwrap_or_default());
        let needed = Catalog(chains).needed_since(oldest);
        expired.retain(|old| !needed.contains(old) && growing.as_ref() != Some(old));
        remove(site, &expired).await.and(outcome)
    }

    async fn limited<R: Runtime, T>(
        &self,
        work: BoxFuture<'_, Result<T, String>>,
    ) -> Result<T, String> {
        let limit = self.timeout;
        R::timeout(limit, work)
            .await
            .map_err(|_| format!("the backup took longer than --timeout={limit:?}"))?
    }
}

/// Reads just enough that no foreign file passes for a part of a chain.
async fn own_files(site: &impl ChangeSite, backup: Backup) -> Result<Contents, String> {
    let mut contents = Contents::list(&Stored(site), backup).await?;
    contents.read_ends(&Stored(site)).await.map(|_| contents)
}

/// Asks for the removal of the backups that `newest` makes obsolete.
struct Errand {
    newest: Backup,
    growing: Option<Backup>,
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
    errand: &'a Mutex<Option<Errand>>,
    runtime: PhantomData<R>,
}

impl<R: Runtime, S: ChangeSite> Shift<'_, R, S> {
    async fn record(&self, mut recorder: Option<Recorder>) -> Infallible {
        let mut pause = RESUME_PAUSE;
        while recorder.is_none() {
            match self.resume().await {
                Ok(None) => break,
                Ok(resumed) => recorder = resumed,
                // The location works, so only the files of the old chain are unreadable.
                Err(problem) if pause == RETRY_PAUSE && self.backups().await.is_ok() => {
                    self.report_gap(&problem);
                    break;
                }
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
            let loss = self.await_loss(&backup, recorder.first);
            let reason =
                select(self.grow(&mut recorder).boxed(), loss.boxed()).await.factor_first().0;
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

    /// The changes are useless without their snapshot, which another job may remove or replace.
    async fn await_loss(&self, backup: &Backup, first: FileName) -> String {
        loop {
            if let Ok(Some(loss)) = self.loss(backup, first).await {
                return format!("{backup} {loss}, so its changes are lost");
            }
            R::sleep(LOSS_POLL).await;
        }
    }

    async fn loss(&self, backup: &Backup, first: FileName) -> Result<Option<&str>, String> {
        if !self.site.list().await?.contains(backup) {
            return Ok(Some("was removed"));
        }
        let Some(examined) = self.site.examine(backup).await? else { return Ok(None) };
        let Ok(summary) = examined else { return Ok(Some("is damaged")) };
        let content = self.site.read_changes(backup, first).await?;
        Ok(match first.decode(backup, content) {
            Ok(changes) if summary.is_described_by(first, &changes.state) => None,
            Ok(_) => Some("was replaced"),
            Err(_) => Some("has a damaged first file"),
        })
    }

    async fn resume(&self) -> Result<Option<Recorder>, String> {
        let backups = self.backups().await?;
        let mut furthest: Option<(Chain, FileName)> = None;
        for backup in backups.iter().rev() {
            let chain = own_files(self.site, backup.clone()).await?.main().clone();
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
        Ok(changes
            .map(|changes| Recorder::after(chain.backup, chain.files[0], last, changes.state)))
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
            let growing = self.recording.get().map(|(backup, _)| backup.clone());
            // `await_loss` watches the snapshot of the growing chain.
            let is_watched = growing.as_ref() == Some(newest);
            if has_resumed() {
                let errand = Errand { newest: newest.clone(), growing };
                *self.errand.lock().unwrap_or_else(PoisonError::into_inner) = Some(errand);
            }
            let is_bad = AtomicBool::new(false);
            let checking = async {
                if !is_watched && self.is_current(newest) {
                    is_bad.store(!is_good(self.site, newest).await, Relaxed);
                }
                std::future::pending().await
            };
            let count = backups.iter().filter(|it| self.is_current(it)).count();
            let pause = GAP_PAUSE * 2_u32.saturating_pow(count as u32);
            let has_paused = || newest.age(now::<R>()).is_none_or(|age| age >= pause);
            let is_needed = || self.has_ended.load(Relaxed) || is_bad.load(Relaxed);
            let waiting = async {
                while self.is_current(newest) && !(is_needed() && has_paused()) {
                    R::sleep(POLL).await;
                }
            };
            select(checking.boxed(), waiting.boxed()).await.factor_first();
        }
        self.job.limited::<R, _>(Box::pin(self.save())).await
    }

    async fn save(&self) -> Result<Recorder, String> {
        let (scratch, requested) = (self.site.scratch()?, Time::now::<R>());
        let (backup, revision) = self.job.receive::<R, _>(self.site, &scratch).await?;
        let summary = self.site.summarize(&scratch).await?;
        let backup = store::<R, _>(self.site, &scratch, backup, revision).await?;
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

    async fn retry_after(&self, problem: &str, pause: Duration) {
        self.site.warn(&format!("{problem}; trying again in {pause:?}"));
        R::sleep(pause).await;
    }

    fn report_gap(&self, reason: &str) {
        self.site.warn(&format!("gap: {reason}; a new snapshot follows"));
    }
}
