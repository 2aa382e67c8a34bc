//! Tells from the names of good files which moments they restore. A [`super::Survey`] finds the good ones.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::{Chain, FileName, Time};
use crate::Backup;

/// A longer time in which the cluster's state is unknown is a gap.
pub(super) const UNKNOWN_MAX: Duration = Duration::from_secs(5);
/// The job may run on another machine, whose clock differs a little.
pub(super) const SKEW_MAX: Duration = Duration::from_secs(60);
const HINT: &str = "`detcd backup list` shows what can be restored";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Revision(i64),
    Time(Time),
    Latest,
}

/// The files that lead to a moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    pub backup: Backup,
    /// The last file may reach beyond `revision`. Empty if the moment is that of a snapshot without changes.
    pub files: Vec<FileName>,
    pub revision: i64,
    /// The time at which the leases and users were read.
    pub time: Time,
    /// Whether the revision lies in a gap of times, so that the leases and users may be much older than the keys.
    pub is_in_gap: bool,
}

/// The chains of one label, oldest first. A backup may have several.
#[derive(Debug, Clone)]
pub struct Catalog(pub Vec<Chain>);

impl Catalog {
    /// The revisions that can be restored, in the order in which the cluster had them.
    pub fn revisions(&self) -> Vec<RangeInclusive<i64>> {
        let mut ranges = self.spans();
        for twice in self.ambiguous() {
            let around = |it: RangeInclusive<i64>| {
                let (start, end) = it.into_inner();
                [start..=end.min(twice.start() - 1), start.max(twice.end() + 1)..=end]
            };
            ranges = ranges.into_iter().flat_map(around).filter(|it| !it.is_empty()).collect();
        }
        ranges
    }

    /// The revisions that the cluster had twice, so that only a time can select them.
    pub fn ambiguous(&self) -> Vec<RangeInclusive<i64>> {
        let (spans, mut shared) = (self.spans(), Vec::new());
        for (place, one) in spans.iter().enumerate() {
            let with =
                |it: &RangeInclusive<i64>| *one.start().max(it.start())..=*one.end().min(it.end());
            shared.extend(spans[..place].iter().map(with).filter(|it| !it.is_empty()));
        }
        joined(shared)
    }

    /// The stored revisions of each history, one history after the other.
    pub(super) fn spans(&self) -> Vec<RangeInclusive<i64>> {
        let mut histories: Vec<Vec<&Chain>> = Vec::new();
        for chain in self.0.iter().filter(|chain| !chain.files.is_empty()) {
            match histories.last_mut() {
                Some(history)
                    if history.iter().rev().any(|it| chain.continues(it))
                        || !history.iter().any(|it| chain.rewinds(it)) =>
                {
                    history.push(chain);
                }
                _ => histories.push(vec![chain]),
            }
        }
        let ranges =
            |history: Vec<&Chain>| history.into_iter().filter_map(Chain::revisions).collect();
        histories.into_iter().map(ranges).flat_map(joined).collect()
    }

    /// The times that can be restored, in order.
    pub fn times(&self) -> Vec<RangeInclusive<Time>> {
        let mut known: Vec<_> = self.0.iter().flat_map(Chain::known_times).collect();
        known.sort();
        let mut ranges: Vec<RangeInclusive<Time>> = Vec::new();
        for (start, end) in known {
            match ranges.last_mut() {
                Some(last) if start.since(*last.end()) <= UNKNOWN_MAX => {
                    *last = *last.start()..=end.max(*last.end());
                }
                _ => ranges.push(start..=end),
            }
        }
        ranges
    }

    /// The revisions that are missing between the restorable ones.
    pub fn gaps(&self) -> Vec<RangeInclusive<i64>> {
        let ranges = self.spans();
        let between = ranges.windows(2).map(|pair| pair[0].end() + 1..=pair[1].start() - 1);
        between.filter(|gap| !gap.is_empty()).collect()
    }

    /// Fails if a chain begins in the future, because it would pass for the latest one.
    pub fn check_dates(&self, now: Time) -> Result<(), String> {
        for Chain { backup, files, .. } in &self.0 {
            if files.first().is_some_and(|first| first.time.since(now) > SKEW_MAX) {
                return Err(in_future(backup));
            }
        }
        Ok(())
    }

    /// Fails unless exactly this moment can be restored.
    pub fn route(&self, moment: Moment) -> Result<Route, String> {
        if self.0.iter().all(|chain| chain.files.is_empty() && !chain.is_cut) {
            return Err(
                "no changes are stored; `detcd backup save --changes` stores them".to_owned()
            );
        }
        let route = match moment {
            Moment::Revision(revision) => self.route_to_revision(revision),
            Moment::Time(time) => self.route_to_time(time),
            Moment::Latest => self.route_to_end(),
        };
        route.map_err(|problem| format!("{problem}; {HINT}"))
    }

    /// The first later backup to which no stored changes lead from `route`. A restore before that backup may have
    /// abandoned the route's history. The job cannot always tell this from a compaction.
    pub fn break_after(&self, route: &Route) -> Option<&Backup> {
        let chains = &self.0[self.0.iter().position(|chain| chain.backup == route.backup)?..];
        let is_linked =
            |place: usize| chains[..place].iter().rev().any(|it| chains[place].continues(it));
        (1..chains.len()).find(|place| !is_linked(*place)).map(|place| &chains[place].backup)
    }

    /// The backups that hold the moments from `oldest` on. An older chain can outlast a newer one, if a restarted job
    /// continues it while the newer one's first mark is still on its way.
    pub(super) fn needed_since(&self, oldest: Time) -> Vec<Backup> {
        let times = self.0.iter().flat_map(Chain::marks).map(|mark| mark.time);
        let first = times.filter(|time| *time <= oldest).max().unwrap_or(oldest);
        let needed = self.0.iter().filter(|chain| chain.marks().any(|mark| mark.time >= first));
        needed.map(|chain| chain.backup.clone()).collect()
    }

    fn route_to_revision(&self, revision: i64) -> Result<Route, String> {
        let has_it = |chain: &&Chain| chain.revisions().is_some_and(|it| it.contains(&revision));
        let holders: Vec<&Chain> = self.0.iter().filter(has_it).collect();
        if self.ambiguous().iter().any(|range| range.contains(&revision))
            && let [first, .., last] = holders[..]
        {
            return Err(format!(
                "the cluster had revision {revision} twice, after {} and after {}, so give a time",
                first.backup, last.backup
            ));
        }
        let routes = holders.into_iter().map(|chain| {
            route(chain, chain.files.partition_point(|it| it.revision <= revision) - 1, revision)
        });
        routes.max_by_key(|route| route.time).ok_or_else(|| {
            format!("revision {revision} is not stored{}", neighbours(&self.spans(), revision))
        })
    }

    fn route_to_time(&self, time: Time) -> Result<Route, String> {
        let times = self.times();
        let marks = self.0.iter().filter_map(|chain| {
            Some((chain, chain.files.iter().rposition(|it| it.is_mark() && it.time <= time)?))
        });
        let (chain, place) = marks
            .max_by_key(|(chain, place)| chain.files[*place].time)
            .filter(|_| times.iter().any(|range| range.contains(&time)))
            .ok_or_else(|| {
                format!("the state at {time} is not stored{}", neighbours(&times, time))
            })?;
        Ok(route(chain, place, chain.files[place].revision))
    }

    fn route_to_end(&self) -> Result<Route, String> {
        let end = |chain: &Chain| chain.files.last().map(|last| (last.revision, last.time));
        // A chain goes on until its successor has caught up, so the newest one need not reach furthest.
        let mut best = 0;
        for (place, chain) in self.0.iter().enumerate() {
            if end(chain) >= end(&self.0[best]) || chain.rewinds(&self.0[best]) {
                best = place;
            }
        }
        let (chain, later) = (&self.0[best], &self.0[best..]);
        if let Some(cut) = later.iter().find_map(Chain::cut) {
            return Err(cut);
        }
        let (revision, time) = end(chain).unwrap_or_default();
        // A history that a restore has ended cannot have grown after its successor.
        if self
            .0
            .iter()
            .filter_map(|it| it.files.last())
            .any(|it| it.revision > revision && it.time > time)
        {
            return Err(format!("a clock was wrong around {}, so give a time", chain.backup));
        }
        // `rewinds` cannot see a restore to a revision after the last mark, because the later files have no dates.
        let is_behind =
            |it: &&Chain| !it.continues(chain) && it.marks().any(|mark| mark.time > time);
        if let Some(Chain { backup, .. }) = later.iter().find(is_behind) {
            return Err(format!(
                "the cluster's revision went back before {backup}, so give a time"
            ));
        }
        match later.iter().rfind(|it| it.files.is_empty() && Time::from(it.backup.time) >= time) {
            Some(newer) => Err(format!("{} is newer than the stored changes", newer.backup)),
            None => Ok(route(chain, chain.files.len() - 1, revision)),
        }
    }
}

pub(super) fn in_future(backup: &Backup) -> String {
    format!("{backup} is dated in the future; check the clock, or move that backup away")
}

/// Sorts the ranges, and joins those that overlap or touch.
fn joined(mut ranges: Vec<RangeInclusive<i64>>) -> Vec<RangeInclusive<i64>> {
    ranges.sort_by_key(|range| *range.start());
    ranges.dedup_by(|next, last| {
        let touches = *next.start() <= last.end() + 1;
        if touches {
            *last = *last.start()..=*last.end().max(next.end());
        }
        touches
    });
    ranges
}

/// `place` is the last file that counts as a whole.
fn route(chain: &Chain, place: usize, revision: i64) -> Route {
    let whole = chain.files[place];
    let ends_there = whole.revision == revision;
    let is_exact = ends_there && (whole.is_mark() || place == 0);
    let unknown =
        chain.files[place + 1..].iter().find_map(|it| Some(it.time.since(it.unchanged_until?)));
    Route {
        backup: chain.backup.clone(),
        files: chain.files[..=place + usize::from(!ends_there)].to_vec(),
        revision,
        time: whole.time,
        is_in_gap: !is_exact && unknown.is_none_or(|unknown| unknown > UNKNOWN_MAX),
    }
}

fn neighbours<T: Ord + Copy + std::fmt::Display>(
    ranges: &[RangeInclusive<T>],
    missing: T,
) -> String {
    let before = ranges.iter().map(|it| *it.end()).filter(|end| *end < missing).max();
    let after = ranges.iter().map(|it| *it.start()).filter(|start| *start > missing).min();
    match (before, after) {
        (Some(before), Some(after)) => format!(": there is a gap between {before} and {after}"),
        (Some(before), None) => format!(": the changes end at {before}"),
        (None, Some(after)) => format!(": the changes begin at {after}"),
        (None, None) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::*;

    /// Each file is given as its second, its revision, and the second until which nothing had changed.
    fn chain(files: &[(i64, i64, i64)]) -> Chain {
        let time = DateTime::from_timestamp(files[0].0, 0).unwrap();
        let (backup, mut last) = (Backup { time, label: "a".into() }, FileName::default());
        let names = files.iter().map(|&(second, revision, unchanged)| {
            let (time, previous) = (Time(second * 1000), last.checksum);
            let unchanged_until = (unchanged > 0).then_some(Time(unchanged * 1000));
            last = FileName { time, revision, unchanged_until, previous, checksum: 0 }
                .sealed(&backup, &[]);
            last
        });
        let names = names.collect();
        Chain::new(backup, names)
    }

    fn at(catalog: &Catalog, second: i64) -> Option<i64> {
        catalog.route(Moment::Time(Time(second * 1000))).ok().map(|route| route.revision)
    }

    #[test]
    fn an_idle_time_can_be_restored_but_an_unobserved_one_cannot() {
        let catalog = Catalog(vec![chain(&[(1, 5, 0), (2, 6, 1), (50, 8, 49), (90, 20, 50)])]);
        let found = [1, 2, 49, 50, 70, 90, 91].map(|second| at(&catalog, second));
        assert_eq!(found, [None, Some(6), Some(6), Some(8), None, Some(20), None]);
        let in_gap = [7, 8, 9, 20].map(|it| catalog.route(Moment::Revision(it)).unwrap().is_in_gap);
        assert_eq!(in_gap, [false, false, true, false]);
    }

    #[test]
    fn a_missing_file_ends_the_chain() {
        let Chain { backup, mut files, .. } = chain(&[(1, 5, 0), (2, 6, 1), (3, 7, 2), (4, 8, 3)]);
        files.remove(2);
        let mut catalog = Catalog(vec![Chain::new(backup, files)]);
        assert!(catalog.route(Moment::Latest).unwrap_err().contains("after revision 6"));
        catalog.0.push(chain(&[(20, 10, 0)]));
        assert_eq!(catalog.gaps(), [7..=9]);
        assert!(catalog.route(Moment::Revision(8)).unwrap_err().contains("gap between 6 and 10"));
        assert_eq!(catalog.route(Moment::Latest).unwrap().revision, 10);
    }

    #[test]
    fn a_late_write_does_not_cut_the_chain() {
        let long = chain(&[(1, 5, 0), (3, 7, 1), (4, 8, 3)]);
        let late = chain(&[(1, 5, 0), (2, 6, 1)]).files[1];
        let both = Chain::new(long.backup, [&long.files[..], &[late]].concat());
        assert_eq!((both.files, both.is_cut), (long.files, false));
    }

    #[test]
    fn a_revision_is_ambiguous_only_if_the_cluster_went_back() {
        let old = chain(&[(1, 5, 0), (2, 6, 1), (4, 9, 3)]);
        let overlap = Catalog(vec![old.clone(), chain(&[(3, 7, 0)])]);
        assert!(overlap.route(Moment::Revision(7)).is_ok());
        assert_eq!(overlap.route(Moment::Latest).unwrap().revision, 9);
        let rewound = Catalog(vec![old, chain(&[(30, 7, 0)])]);
        assert!(rewound.route(Moment::Revision(7)).unwrap_err().contains("twice"));
        assert_eq!((rewound.revisions(), rewound.ambiguous()), (vec![5..=6, 8..=9], vec![7..=7]));
        assert_eq!(rewound.route(Moment::Latest).unwrap().revision, 7);
    }

    #[test]
    fn a_second_job_whose_clock_is_ahead_starts_no_other_history() {
        let first = chain(&[(1, 5, 0), (9, 20, 8), (30, 40, 29)]);
        let catalog = Catalog(vec![first, chain(&[(10, 15, 0), (12, 18, 11)])]);
        assert_eq!(catalog.revisions(), [5..=40]);
        assert_eq!(catalog.route(Moment::Latest).unwrap().revision, 40);
    }

    #[test]
    fn a_slow_snapshot_closes_a_gap_before_a_faster_one() {
        let mut slow = chain(&[(3, 6, 0), (21, 30, 20)]);
        slow.backup.time += Duration::from_secs(17);
        let catalog = Catalog(vec![chain(&[(1, 5, 0), (2, 6, 1)]), chain(&[(9, 20, 0)]), slow]);
        assert_eq!((catalog.revisions(), catalog.gaps()), (vec![5..=30], vec![]));
    }

    #[test]
    fn a_shorter_branch_keeps_the_times_that_only_it_has() {
        let steady = chain(&[(1, 5, 0), (2, 6, 1), (20, 7, 19)]);
        let interrupted = chain(&[(1, 5, 0), (2, 6, 1), (40, 9, 2)]);
        let late = chain(&[(1, 5, 0), (2, 6, 1), (3, 6, 2)]);
        let names = [&steady.files[..], &interrupted.files[2..], &late.files[2..]].concat();
        let catalog = Catalog(Chain::branches(&steady.backup, names));
        assert_eq!((catalog.0.len(), at(&catalog, 10), at(&catalog, 40)), (2, Some(6), Some(9)));
    }

    #[test]
    fn a_revision_before_a_break_may_be_abandoned() {
        let linked = [chain(&[(1, 5, 0), (2, 6, 1), (4, 8, 3)]), chain(&[(3, 7, 0), (5, 9, 4)])];
        let route = Catalog(linked.to_vec()).route(Moment::Revision(6)).unwrap();
        assert_eq!(Catalog(linked.to_vec()).break_after(&route), None);
        for revision in [8, 9, 10, 50] {
            let catalog =
                Catalog([&linked[..], &[chain(&[(30, revision, 0), (31, 60, 30)])]].concat());
            assert_eq!(catalog.break_after(&route), Some(&catalog.0[2].backup), "{revision}");
            assert_eq!(catalog.break_after(&catalog.route(Moment::Revision(55)).unwrap()), None);
        }
    }

    #[test]
    fn an_abandoned_end_without_a_mark_is_not_the_latest() {
        let lost = chain(&[(1, 5, 0), (2, 6, 1), (2, 9, 0)]);
        let catalog = Catalog(vec![lost, chain(&[(30, 6, 0), (31, 7, 30)])]);
        assert!(catalog.route(Moment::Latest).unwrap_err().contains("went back"));
    }

    #[test]
    fn retention_keeps_a_chain_that_has_outlasted_its_successor() {
        let long = chain(&[(1, 5, 0), (2, 6, 1), (9, 8, 8), (20, 9, 19)]);
        let catalog = Catalog(vec![long.clone(), chain(&[(3, 6, 0), (4, 7, 3)])]);
        assert_eq!(catalog.needed_since(Time(5_000)).len(), 2);
        assert_eq!(catalog.needed_since(Time(10_000)), [long.backup]);
    }

    #[test]
    fn a_chain_from_a_fast_clock_is_not_the_latest() {
        let ahead = chain(&[(900, 5, 0), (901, 6, 900)]);
        let early = Catalog(vec![chain(&[(10, 7, 0), (11, 8, 10)]), ahead.clone()]);
        assert!(early.check_dates(Time(12_000)).unwrap_err().contains("future"));
        let late = Catalog(vec![chain(&[(10, 7, 0), (950, 8, 949)]), ahead]);
        assert_eq!(late.check_dates(Time(951_000)), Ok(()));
        assert!(late.route(Moment::Latest).unwrap_err().contains("a clock was wrong"));
    }

    #[test]
    fn the_latest_moment_never_hides_a_newer_snapshot() {
        let plain = Chain::new(chain(&[(9, 9, 0)]).backup, Vec::new());
        let catalog = Catalog(vec![chain(&[(1, 5, 0), (2, 6, 1)]), plain]);
        assert!(catalog.route(Moment::Latest).unwrap_err().contains("is newer"));
    }
}
