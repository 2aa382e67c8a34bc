//! Collects what etcd's log tells about the membership up to the last applied entry.
//!
//! A log need not have every entry, even if it begins with the first file: a member that receives a snapshot skips the
//! entries that the snapshot covers.

use detcd_api::raftpb::ConfChange;
use detcd_api::walpb;

use super::Voting;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotRecord {
    pub term: u64,
    pub index: u64,
    /// etcd 3.4 does not record the members.
    pub voting: Option<Voting>,
    /// Whether the log lacked the snapshot's last entry, so that earlier entries may never have been committed.
    is_received: bool,
}

#[derive(Debug, Clone, Default)]
pub struct History {
    applied: u64,
    /// The first index and the term of each run of entries. The runs reach up to `last` without a gap.
    terms: Vec<(u64, u64)>,
    last: u64,
    changes: Vec<(u64, ConfChange)>,
    snapshots: Vec<SnapshotRecord>,
}

impl History {
    pub(super) fn new(applied: u64) -> Self {
        Self { applied, ..Self::default() }
    }

    pub(super) fn entry(&mut self, term: u64, index: u64, change: Option<ConfChange>) {
        if index.saturating_sub(self.last) > 1 {
            self.terms.clear();
        }
        while self.terms.pop_if(|(first, _)| *first >= index).is_some() {}
        while self.changes.pop_if(|(changed, _)| *changed >= index).is_some() {}
        if self.terms.last().is_none_or(|(_, last)| *last != term) {
            self.terms.push((index, term));
        }
        self.last = index;
        self.changes.extend(change.map(|change| (index, change)));
    }

    pub(super) fn snapshot(&mut self, record: walpb::Snapshot) {
        let walpb::Snapshot { index, term, conf_state } = record;
        if (1..=self.applied).contains(&index) {
            let run = self.terms.iter().rfind(|(first, _)| *first <= index);
            let is_received = index > self.last || run.is_none_or(|(_, known)| *known != term);
            let voting = conf_state.map(Voting::from).filter(|voting| !voting.voters.is_empty());
            self.snapshots.push(SnapshotRecord { term, index, voting, is_received });
        }
    }

    /// The snapshots up to the last applied entry, newest first.
    pub fn snapshots(&self) -> impl Iterator<Item = &SnapshotRecord> {
        self.snapshots.iter().rev()
    }

    /// The applied membership changes after `index`, including those that etcd has rejected. `None` if the log lacks
    /// some of the entries.
    pub fn changes_after(&self, index: u64) -> Option<Vec<&ConfChange>> {
        let begins_in_time = self.terms.first().is_some_and(|(first, _)| *first <= index + 1);
        let has_all = index == self.applied || (begins_in_time && self.last >= self.applied);
        let skips = self.snapshots.iter().any(|record| record.is_received && record.index > index);
        let later = self.changes.iter().filter(|(changed, _)| *changed > index);
        (has_all && !skips).then(|| later.map(|(_, change)| change).collect())
    }

    /// The voters and learners, if the log alone shows them and etcd has accepted every change.
    pub(super) fn voting(&self) -> Option<Voting> {
        let recorded = self.snapshots().find_map(|it| Some((it.index, it.voting.clone()?)));
        let (index, mut voting) = recorded.unwrap_or_default();
        self.changes_after(index)?.into_iter().for_each(|change| voting.apply(change));
        Some(voting)
    }
}
