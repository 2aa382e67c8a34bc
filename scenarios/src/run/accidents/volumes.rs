//! Tracks what each member's volume holds and lacks, and decides when no member could have noticed a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::files::Part;
use super::histories::State;

/// What the harness knows about the files of a volume. A copy of the files gets a copy of this knowledge.
#[derive(Debug, Clone, Default)]
pub(super) struct Volume {
    /// The member whose log is on the volume.
    pub(super) owner: Option<usize>,
    /// The last state that a member had with this volume.
    pub(super) state: State,
    /// The highest index that was ever applied with this volume.
    pub(super) applied: u64,
    /// The last index in the log or the database.
    pub(super) stored: u64,
    /// When a member last voted or acknowledged entries with this volume.
    pub(super) promised_at: Duration,
    /// The index of the state with which a repair has filled the volume; 0 for none.
    pub(super) repaired_at: u64,
    pub(super) gap: Option<Gap>,
    /// When the database was last damaged, unless a repair has replaced it. The member may notice at any later time.
    pub(super) damaged_at: Option<Duration>,
    /// The changed values in the database, by their places in the run's list.
    pub(super) wrong_values: BTreeSet<usize>,
    /// The files that had been set aside at the last start.
    pub(super) set_aside: BTreeSet<String>,
}

/// Marks a volume that may have lost votes or entries, until its member applies an entry from after the loss.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    pub(super) causes: Vec<Cause>,
    pub(super) since: Duration,
    /// The highest term at that time.
    pub(super) term: u64,
    /// Whether the member has taken part in Raft since.
    pub(super) is_in_use: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The member has used another volume, or a later version of this one.
    Outdated,
    Emptied,
    /// The member has started as a new one, while a quorum was empty and no member with data was within reach.
    FoundedAlone,
    Damaged(Part),
}

impl Volume {
    pub(super) fn has(&self, cause: Cause) -> bool {
        self.gap.as_ref().is_some_and(|gap| gap.causes.contains(&cause))
    }

    fn is_used_with(&self, cause: Cause) -> bool {
        self.has(cause) && self.gap.as_ref().is_some_and(|gap| gap.is_in_use)
    }

    pub(super) fn is_damaged(&self) -> bool {
        let parts = [Part::Log, Part::LogEnd];
        self.damaged_at.is_some() || parts.iter().any(|part| self.has(Cause::Damaged(*part)))
    }
}

/// The volumes that the members have now.
#[derive(Debug)]
pub(super) struct Volumes {
    attached: BTreeMap<usize, Volume>,
    /// When each member last made a promise, with any volume.
    promised_at: BTreeMap<usize, Duration>,
    /// The member and the index of each repair.
    repairs: BTreeSet<(usize, u64)>,
    /// The members that got another volume while they needed a repair. The cluster may have given up their old files.
    pub(super) interrupted: BTreeSet<usize>,
    /// The highest term of any member so far.
    pub(super) term: u64,
}

impl Volumes {
    pub(super) fn new(members: impl Iterator<Item = usize>) -> Self {
        let attached = members.map(|member| (member, Volume::default())).collect();
        let (promised_at, repairs, interrupted) = Default::default();
        Self { attached, promised_at, repairs, interrupted, term: 0 }
    }

    pub(super) fn of(&self, member: usize) -> &Volume {
        &self.attached[&member]
    }

    pub(super) fn of_mut(&mut self, member: usize) -> &mut Volume {
        self.attached.get_mut(&member).expect("accidents exclude membership changes")
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (usize, &Volume)> {
        self.attached.iter().map(|(member, volume)| (*member, volume))
    }

    pub(super) fn are_quorum(&self, is_meant: impl Fn(usize, &Volume) -> bool) -> bool {
        let count = self.all().filter(|(member, volume)| is_meant(*member, volume)).count();
        2 * count > self.attached.len()
    }

    pub(super) fn promise(&mut self, member: usize, time: Duration) {
        self.of_mut(member).promised_at = time;
        self.promised_at.insert(member, time);
    }

    pub(super) fn repair(&mut self, member: usize, index: u64) {
        self.of_mut(member).repaired_at = index;
        self.repairs.insert((member, index));
        self.interrupted.remove(&member);
    }

    pub(super) fn attach(&mut self, member: usize, volume: Volume, now: Duration) {
        let is_empty = volume.owner.is_none();
        let is_old = self.promised_at.get(&member).is_some_and(|at| *at > volume.promised_at);
        if self.of(member).has(Cause::Emptied) || self.of(member).is_damaged() {
            self.interrupted.insert(member);
        }
        self.attached.insert(member, volume);
        if is_empty {
            self.open_gap(member, Cause::Emptied, now);
        } else if is_old || self.replaced_at(member).is_some() {
            self.open_gap(member, Cause::Outdated, now);
        }
    }

    pub(super) fn open_gap(&mut self, member: usize, cause: Cause, now: Duration) {
        let (term, gap) = (self.term, &mut self.of_mut(member).gap);
        let mut causes = gap.take().map_or(Vec::new(), |gap| gap.causes);
        causes.push(cause);
        *gap = Some(Gap { causes, since: now, term, is_in_use: false });
    }

    /// The index of the first repair that has given the member newer files than its present ones.
    pub(super) fn replaced_at(&self, member: usize) -> Option<u64> {
        let later = (member, self.of(member).repaired_at + 1)..=(member, u64::MAX);
        self.repairs.range(later).next().map(|(_, index)| *index)
    }

    pub(super) fn is_foreign(&self, member: usize) -> bool {
        self.of(member).owner.is_some_and(|owner| owner != member)
    }

    /// Whether the member has its own volume, with all its promises and without damage.
    pub(super) fn is_whole(&self, member: usize) -> bool {
        let volume = self.of(member);
        !self.is_foreign(member) && volume.gap.is_none() && volume.damaged_at.is_none()
    }

    /// Whether a quorum may now act without its earlier promises, although none of its members can notice that.
    pub(super) fn hide_a_gap(&self) -> bool {
        let is_unnoticed = |member: usize| match self.replaced_at(member) {
            // Nothing distinguishes an earlier version of a directory from a member that has been slow.
            None => true,
            Some(repair) => self.are_quorum(|other, volume| {
                let can_vote = volume.owner == Some(other);
                other == member || (can_vote && volume.stored < repair)
            }),
        };
        let own = || self.all().filter(|(member, _)| !self.is_foreign(*member));
        // A torn write and damage may look the same, so only another copy of the entries can show the difference.
        let has_no_copy = own().any(|(_, it)| it.is_used_with(Cause::Damaged(Part::LogEnd)))
            && self.are_quorum(|member, _| !self.is_whole(member));
        own().any(|(member, volume)| volume.is_used_with(Cause::Outdated) && is_unnoticed(member))
            || self.all().any(|(_, volume)| volume.has(Cause::FoundedAlone))
            || has_no_copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Duration = Duration::from_secs(1);

    /// Three members with ten entries, and a copy of the third one's volume.
    fn cluster() -> (Volumes, Volume) {
        let mut volumes = Volumes::new(1..=3);
        for member in 1..=3 {
            *volumes.of_mut(member) =
                Volume { owner: Some(member), stored: 10, ..Volume::default() };
        }
        let copy = volumes.of(3).clone();
        (volumes, copy)
    }

    fn start(volumes: &mut Volumes, member: usize) {
        volumes.of_mut(member).gap.iter_mut().for_each(|gap| gap.is_in_use = true);
    }

    #[test]
    fn a_rollback_is_hidden_only_if_it_forgets_a_promise() {
        let (mut volumes, copy) = cluster();
        volumes.attach(3, copy.clone(), LATER);
        assert!(volumes.is_whole(3));
        volumes.promise(3, LATER);
        volumes.attach(3, copy, LATER);
        assert!(!volumes.is_whole(3) && !volumes.hide_a_gap());
        start(&mut volumes, 3);
        assert!(volumes.hide_a_gap());
    }

    #[test]
    fn a_replaced_volume_is_hidden_only_in_a_quorum_that_missed_the_repair() {
        let (mut volumes, copy) = cluster();
        volumes.repair(3, 11);
        (volumes.of_mut(1).stored, volumes.of_mut(2).stored) = (11, 11);
        volumes.attach(3, copy, LATER);
        start(&mut volumes, 3);
        assert!(!volumes.hide_a_gap());
        volumes.of_mut(2).stored = 10;
        assert!(volumes.hide_a_gap());
    }

    #[test]
    fn damage_at_the_end_of_a_log_is_hidden_only_if_a_quorum_has_gaps() {
        let (mut volumes, _) = cluster();
        volumes.open_gap(3, Cause::Damaged(Part::LogEnd), LATER);
        start(&mut volumes, 3);
        assert!(!volumes.hide_a_gap());
        volumes.attach(2, Volume::default(), LATER);
        assert!(volumes.hide_a_gap());
    }
}
