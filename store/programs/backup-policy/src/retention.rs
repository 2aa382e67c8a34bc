//! Decides which old backups are removed.

use std::num::NonZeroUsize;
use std::time::Duration;

use crate::Backup;
use crate::job::period_end;

/// A backup stays if either rule keeps it. Without a rule, all backups stay.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// Keeps this many of the newest backups.
    pub keep: Option<NonZeroUsize>,
    /// Keeps the backups of this period.
    pub keep_for: Option<Duration>,
}

impl Retention {
    /// Returns the backups that `saved` makes obsolete. `backups` is sorted by time.
    ///
    /// Backups dated after `saved` come from a clock that was once set ahead. They are ignored, so that they cannot
    /// take the places that `--keep` reserves for the newest backups.
    ///
    /// Each period of a schedule counts once, so that the extra snapshots of gaps and of overlapping jobs displace no
    /// older backups.
    pub(crate) fn expired(
        &self,
        mut backups: Vec<Backup>,
        saved: &Backup,
        every: Option<Duration>,
    ) -> Vec<Backup> {
        if self.keep.is_none() && self.keep_for.is_none() {
            return Vec::new();
        }
        backups.retain(|backup| backup.label == saved.label && backup.time < saved.time);
        let mut counted = Vec::from_iter(backups.iter().chain([saved]));
        if let Some(period) = every {
            counted.dedup_by_key(|backup| period_end(backup.time, period));
        }
        let newest = counted.pop().unwrap_or(saved);
        let older_kept = self.keep.map_or(0, |keep| keep.get() - 1);
        counted.truncate(counted.len().saturating_sub(older_kept));
        if let Some(period) = self.keep_for {
            counted.retain(|backup| backup.age(newest.time).is_some_and(|age| age > period));
        }
        let last = counted.last().map(|backup| backup.time);
        backups.retain(|backup| Some(backup.time) <= last);
        backups
    }
}

#[cfg(test)]
mod tests {
    use chrono::Datelike as _;

    use super::*;

    /// Returns the days whose backups expire. There is a backup for each of the days 1 to 7, and day 5's was just
    /// saved.
    fn expired_days(keep: usize, keep_for_days: Option<u64>) -> Vec<u32> {
        let of_day = |day| Backup::parse(&format!("a_2026-01-0{day}_00-00-00.bak")).unwrap();
        let keep_for = keep_for_days.map(|days| Duration::from_hours(24 * days));
        let retention = Retention { keep: NonZeroUsize::new(keep), keep_for };
        let expired = retention.expired((1..=7).map(of_day).collect(), &of_day(5), None);
        expired.iter().map(|backup| backup.time.day()).collect()
    }

    #[test]
    fn a_backup_stays_if_either_rule_keeps_it() {
        assert!(expired_days(0, None).is_empty());
        assert!(expired_days(9, None).is_empty());
        assert_eq!(expired_days(1, None), [1, 2, 3, 4]);
        assert_eq!(expired_days(0, Some(2)), [1, 2]);
        assert_eq!(expired_days(2, Some(2)), [1, 2]);
        assert_eq!(expired_days(4, Some(2)), [1]);
    }

    #[test]
    fn the_backups_of_two_jobs_in_one_period_count_once() {
        let backups = ["1_00-00-01", "2_00-00-01", "2_00-00-02", "3_00-00-01", "3_00-00-02"]
            .map(|time| Backup::parse(&format!("a_2026-01-0{time}.bak")).unwrap());
        let retention = Retention { keep: NonZeroUsize::new(2), keep_for: None };
        let expired = |every| retention.expired(backups.to_vec(), &backups[4], every);
        assert_eq!(expired(Some(Duration::from_hours(24))), backups[..1]);
        assert_eq!(expired(None), backups[..3]);
    }
}
