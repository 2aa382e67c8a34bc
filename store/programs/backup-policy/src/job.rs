//! Saves backups, once or on a schedule.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use detcd_api::etcdserverpb::RangeRequest;
use detcd_runtime::Runtime;

use crate::backup::now;
use crate::{Backup, Retention, Site};

pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often the schedule reads the wall clock. One long sleep would end at the wrong time if the machine is suspended
/// or its clock is adjusted.
const CLOCK_PAUSE: Duration = Duration::from_secs(1);
/// How many names a snapshot tries. Each overlapping job can take one.
const NAMES_MAX: usize = 30;

#[derive(Debug, Clone)]
pub struct Job {
    pub label: String,
    /// The period of the schedule, at least a second. `None` saves one backup.
    pub every: Option<Duration>,
    pub retention: Retention,
    /// The time limit of one backup.
    pub timeout: Duration,
}

impl Job {
    /// Never returns if the job has a schedule.
    pub async fn run<R: Runtime>(&self, site: &impl Site) -> Result<(), String> {
        let Some(period) = self.every else { return self.attempt::<R>(site).await };
        loop {
            let next = period_end(now::<R>(), period);
            if let Err(problem) = self.attempt::<R>(site).await {
                let pause = period.min(RETRY_PAUSE);
                site.warn(&format!("{problem}; trying again in {pause:?}"));
                R::sleep(pause).await;
                continue;
            }
            let must_wait = || period_end(now::<R>(), period) == next;
            if must_wait() {
                site.say(&format!(
                    "next backup at {}",
                    next.to_rfc3339_opts(SecondsFormat::Secs, true)
                ));
            }
            while must_wait() {
                R::sleep(CLOCK_PAUSE).await;
            }
        }
    }

    async fn attempt<R: Runtime>(&self, site: &impl Site) -> Result<(), String> {
        let saved = R::timeout(self.timeout, self.save_if_due::<R>(site)).await;
        saved.map_err(|_| format!("the backup took longer than --timeout={:?}", self.timeout))?
    }

    async fn save_if_due<R: Runtime>(&self, site: &impl Site) -> Result<(), String> {
        let scratch = site.scratch()?;
        let existing = site.list().await?;
        // Save at most one backup per period. If every start saved one, a crash-looping process would soon make
        // retention delete all older backups.
        if let Some(period) = self.every {
            let end = period_end(now::<R>(), period);
            let is_current =
                |old: &Backup| old.label == self.label && period_end(old.time, period) == end;
            for old in existing.iter().rev() {
                if is_current(old) && is_good(site, old).await {
                    return Ok(());
                }
            }
        }
        let (backup, revision) = self.receive::<R, _>(site, &scratch).await?;
        let backup = store::<R, _>(site, &scratch, backup, revision).await?;
        let expired = self.retention.expired(existing, &backup, self.every);
        let Some(period) = self.every else { return remove(site, &expired).await };
        // A removal that fails or hangs must not hold up the next backups.
        let limit = period.max(RETRY_PAUSE);
        let late = |_| Err(format!("removing old backups took longer than {limit:?}"));
        if let Err(problem) = R::timeout(limit, remove(site, &expired)).await.unwrap_or_else(late) {
            site.warn(&format!("{problem}; trying again after the next backup"));
        }
        Ok(())
    }

    /// Receives a snapshot of the first endpoint that is up to date. Returns its name and its revision.
    pub(crate) async fn receive<R: Runtime, S: Site>(
        &self,
        site: &S,
        to: &S::Scratch,
    ) -> Result<(Backup, i64), String> {
        let mut problems = Vec::new();
        for (name, member) in site.members().await? {
            let problem = match download(site, &member, to).await {
                Ok(current) => {
                    let backup = Backup::next::<R>(&self.label).await;
                    let revision = site.verify(to).await?;
                    // The member may have restarted since the read, or a load balancer may have chosen another one.
                    if revision >= current {
                        return Ok((backup, revision));
                    }
                    format!("its snapshot has revision {revision}, but the cluster has {current}")
                }
                Err(problem) => problem,
            };
            problems.push(format!("{name}: {problem}"));
        }
        Err(format!("cannot get a snapshot: {}", problems.join("; ")))
    }
}

/// A damaged or unreadable file does not count as the backup of its period.
pub(crate) async fn is_good(site: &impl Site, backup: &Backup) -> bool {
    matches!(site.examine(backup).await, Ok(None | Some(Ok(_))))
}

/// Stores a snapshot under the first free name from `backup` on. Changes fit only their own snapshot, so it must not
/// replace that of another job.
pub(crate) async fn store<R: Runtime, S: Site>(
    site: &S,
    from: &S::Scratch,
    mut backup: Backup,
    revision: i64,
) -> Result<Backup, String> {
    for _ in 0..NAMES_MAX {
        if site.store_if_free(from, &backup).await? {
            site.say(&format!("saved and verified {backup}, revision {revision}"));
            return Ok(backup);
        }
        backup = Backup::next::<R>(&backup.label).await;
    }
    Err(format!("the {NAMES_MAX} names before {backup} are taken; give each job its own --label"))
}

/// If a backup cannot be removed, still removes the remaining ones, and then returns the first error.
pub(crate) async fn remove(site: &impl Site, backups: &[Backup]) -> Result<(), String> {
    let mut outcome = Ok(());
    for old in backups {
        let removed = site.remove(old).await.inspect(|()| site.say(&format!("removed {old}")));
        outcome = outcome.and(removed);
    }
    outcome
}

/// Returns the cluster's revision before the download.
async fn download<S: Site>(site: &S, member: &S::Member, to: &S::Scratch) -> Result<i64, String> {
    // A partitioned member still serves snapshots of its stale state. So first make a linearizable read, which succeeds
    // only if the member is up to date.
    let read = site.read(member, RangeRequest { count_only: true, ..RangeRequest::key("health") });
    let current = read.await?.header.unwrap_or_default().revision;
    site.download(member, to).await.map(|()| current)
}

/// The end of the period that contains `time`. Periods are counted from 1970, so days end at midnight UTC.
pub(crate) fn period_end(time: DateTime<Utc>, period: Duration) -> DateTime<Utc> {
    let (seconds, period) = (u64::try_from(time.timestamp()).unwrap_or(0), period.as_secs());
    DateTime::UNIX_EPOCH + Duration::from_secs((seconds / period + 1) * period)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_end_at_round_times() {
        let end = |time: &str| period_end(time.parse().unwrap(), Duration::from_secs(6 * 3600));
        assert_eq!(end("2026-01-31T17:59:59.9Z").to_string(), "2026-01-31 18:00:00 UTC");
        assert_eq!(end("2026-01-31T18:00:00Z").to_string(), "2026-02-01 00:00:00 UTC");
    }
}
