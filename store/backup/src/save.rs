//! The `save` command and its schedule.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use tokio::time::{sleep, timeout};

use crate::backup::Backup;
use crate::flags::Save;
use crate::location::Location;
use crate::output::{say, warn};
use crate::snapshot;

const DEFAULT_LABEL: &str = "etcd";
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often the schedule reads the wall clock. One long sleep would end at the wrong time if the machine is suspended
/// or its clock is adjusted.
const CLOCK_PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn run(flags: &Save) -> Result<(), String> {
    let location = Location::new(&flags.place)?;
    let Some(period) = flags.every else { return attempt(flags, &location).await };
    loop {
        let next = period_end(Utc::now(), period);
        if let Err(problem) = attempt(flags, &location).await {
            let pause = period.min(RETRY_PAUSE);
            warn(&format!("{problem}; trying again in {pause:?}"));
            sleep(pause).await;
            continue;
        }
        let must_wait = || period_end(Utc::now(), period) == next;
        if must_wait() {
            say(&format!("next backup at {}", next.to_rfc3339_opts(SecondsFormat::Secs, true)));
        }
        while must_wait() {
            sleep(CLOCK_PAUSE).await;
        }
    }
}

async fn attempt(flags: &Save, location: &Location) -> Result<(), String> {
    let saved = timeout(flags.timeout, save_if_due(flags, location)).await;
    saved.map_err(|_| format!("the backup took longer than --timeout={:?}", flags.timeout))?
}

async fn save_if_due(flags: &Save, location: &Location) -> Result<(), String> {
    let label = flags.place.label.as_deref().unwrap_or(DEFAULT_LABEL);
    let scratch = location.scratch()?;
    let existing: Vec<Backup> = location.list().await?.into_keys().collect();
    // Save at most one backup per period. If every start saved one, a crash-looping process would soon make retention
    // delete all older backups.
    if let Some(period) = flags.every {
        let end = period_end(Utc::now(), period);
        if existing.iter().any(|old| old.label == label && period_end(old.time, period) == end) {
            return Ok(());
        }
    }
    snapshot::receive(&flags.cluster, &scratch.file()).await?;
    let backup = Backup::next(label).await;
    let revision = location.store(&scratch, &backup).await?;
    say(&format!("saved and verified {backup}, revision {revision}"));
    // If an expired backup cannot be removed, still remove the remaining ones, and then return the first error.
    let mut outcome = Ok(());
    for old in flags.retention.expired(existing, &backup) {
        let removed = location.remove(&old).await.inspect(|()| say(&format!("removed {old}")));
        outcome = outcome.and(removed);
    }
    outcome
}

/// The end of the period that contains `time`. Periods are counted from 1970, so days end at midnight UTC.
fn period_end(time: DateTime<Utc>, period: Duration) -> DateTime<Utc> {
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
