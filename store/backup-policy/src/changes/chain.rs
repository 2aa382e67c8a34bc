//! The files of changes that follow one snapshot.

use std::collections::BTreeMap;
use std::iter::successors;
use std::ops::RangeInclusive;

use super::{FileName, Time};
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
    pub fn new(backup: Backup, mut names: Vec<FileName>) -> Self {
        names.sort_by_key(|name| (name.revision, name.time));
        let (mut reachable, mut predecessors) = (BTreeMap::new(), vec![None; names.len()]);
        let mut last = None;
        for (place, name) in names.iter().enumerate() {
            predecessors[place] = reachable.get(&name.previous).copied();
            if name.previous == 0 || predecessors[place].is_some() {
                reachable.insert(name.checksum, place);
                last = Some(place);
            }
        }
        let mut files: Vec<_> =
            successors(last, |it| predecessors[*it]).map(|it| names[it]).collect();
        files.reverse();
        Self { backup, is_cut: files.last() != names.last(), files }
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
        let mut dated = earlier.files.first().into_iter().chain(earlier.marks());
        dated.any(|name| name.time <= first.time && name.revision > first.revision)
    }
}
