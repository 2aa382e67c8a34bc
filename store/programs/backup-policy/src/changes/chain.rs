//! The files of changes that follow one snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::catalog::SKEW_MAX;
use super::{Catalog, FileName, Time};
use crate::Backup;

#[derive(Debug, Clone)]
pub struct Chain {
    pub backup: Backup,
    /// Each file continues the one before it. The first describes the snapshot. Empty if no changes were stored.
    pub files: Vec<FileName>,
    /// Whether later files exist, which a missing file makes useless.
    pub is_cut: bool,
}

impl Chain {
    /// A file has two successors if a write of a killed recorder arrives late, or if two recorders run. Both are true
    /// records, so the chain follows the branch that reaches furthest.
    pub fn new(backup: Backup, names: Vec<FileName>) -> Self {
        Self::branches(&backup, names).pop().expect("a backup has a chain")
    }

    /// Like [`Self::new`], whose chain comes last. The other branches come before it if they add moments, because one
    /// recorder may have observed a time that the other has missed.
    pub(super) fn branches(backup: &Backup, mut names: Vec<FileName>) -> Vec<Self> {
        names.sort_by_key(|name| (name.revision, name.time));
        let (mut reachable, mut predecessors) = (BTreeMap::new(), vec![None; names.len()]);
        let mut ends = BTreeSet::new();
        for (place, name) in names.iter().enumerate() {
            predecessors[place] = reachable.get(&name.previous).copied();
            if name.is_first() || predecessors[place].is_some() {
                reachable.insert(name.checksum, place);
                predecessors[place].inspect(|previous| _ = ends.remove(previous));
                ends.insert(place);
            }
        }
        let up_to = |end| {
            let mut files: Vec<_> =
                successors(end, |it: &usize| predecessors[*it]).map(|it| names[it]).collect();
            files.reverse();
            Self { backup: backup.clone(), files, is_cut: false }
        };
        let main = up_to(ends.pop_last());
        let mut kept = Catalog(vec![Self { is_cut: main.files.last() != names.last(), ..main }]);
        let mut times = Vec::new();
        for branch in ends.into_iter().rev().map(|end| up_to(Some(end))) {
            if times.is_empty() {
                times = kept.times();
            }
            let is_known =
                |(start, end)| times.iter().any(|it| it.contains(&start) && it.contains(&end));
            let has_own_start = kept.0.iter().all(|it| it.files.first() != branch.files.first());
            if has_own_start || !branch.known_times().all(is_known) {
                kept.0.insert(0, branch);
                times.clear();
            }
        }
        kept.0
    }

    /// Describes the loss if a file is missing.
    pub fn cut(&self) -> Option<String> {
        let backup = &self.backup;
        self.is_cut.then(|| match self.files.last() {
            Some(last) => {
                format!("{backup} lacks the file of changes after revision {}", last.revision)
            }
            None => format!("{backup} lacks its first file of changes"),
        })
    }

    pub(super) fn revisions(&self) -> Option<RangeInclusive<i64>> {
        Some(self.files.first()?.revision..=self.files.last()?.revision)
    }

    pub(super) fn marks(&self) -> impl Iterator<Item = &FileName> {
        self.files.iter().filter(|name| name.is_mark())
    }

    /// For each mark, the time in which the cluster is known to have had its state.
    pub(super) fn known_times(&self) -> impl Iterator<Item = (Time, Time)> {
        let ends = self.marks().skip(1).map(|next| next.unchanged_until).chain([None]);
        self.marks().zip(ends).map(|(mark, end)| (mark.time, end.unwrap_or(mark.time)))
    }

    /// Whether `earlier` still grew when this chain began, which shows that both have the same history.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        let plain = FileName { time: self.backup.time.into(), ..FileName::default() };
        let first = self.files.first().unwrap_or(&plain);
        let overlaps = |last: &FileName| last.time >= first.time && last.revision >= first.revision;
        earlier.files.last().is_some_and(overlaps) && !self.rewinds(earlier)
    }

    /// Whether the cluster's revision went back between `earlier` and this chain, as after a restore without a bump.
    pub(super) fn rewinds(&self, earlier: &Self) -> bool {
        let Some(first) = self.files.first() else { return false };
        // A history that a restore has ended does not grow any more. If it did, two jobs with two clocks have seen one.
        let has_grown = earlier.files.last().is_some_and(|last| last.time > first.time);
        let skew = if has_grown { SKEW_MAX } else { Duration::ZERO };
        let is_before =
            |name: &FileName| name.time <= first.time && first.time.since(name.time) >= skew;
        let before = &earlier.files[..earlier.files.partition_point(is_before)];
        let dated = before.iter().rfind(|name| name.is_mark()).or(before.first());
        dated.is_some_and(|name| name.revision > first.revision)
    }
}
