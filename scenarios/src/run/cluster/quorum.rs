//! Decides which members are a quorum, and which members the cluster can lose without losing data.

use std::collections::{BTreeMap, BTreeSet};

use detcd_node::observer::Observation;

use super::members::Members;

/// A membership that a member reported.
#[derive(Debug)]
pub(crate) struct ReportedMembership {
    pub(crate) index: u64,
    /// One set of voters, or two sets during joint consensus. Each set needs a majority.
    pub(crate) voters: Vec<BTreeSet<usize>>,
    learners: BTreeSet<usize>,
}

impl ReportedMembership {
    pub(crate) fn everybody(&self) -> impl Iterator<Item = usize> {
        self.voters.iter().flatten().chain(&self.learners).copied()
    }

    /// Whether `core` is a quorum, and would remain one if all learners outside it were promoted.
    pub(crate) fn is_held_by(&self, core: &BTreeSet<usize>) -> bool {
        let to_come = self.learners.difference(core).count();
        let is_quorum =
            |set: &BTreeSet<usize>| set.intersection(core).count() * 2 > set.len() + to_come;
        !self.voters.is_empty() && self.voters.iter().all(is_quorum)
    }
}

/// The newest membership that each intact member reported. For a stopped member, the last two memberships count,
/// because the end of the member's log may be lost.
pub(crate) fn reported_memberships(members: &Members) -> Vec<ReportedMembership> {
    let serving = members.serving();
    let mut told: BTreeMap<usize, Vec<ReportedMembership>> = BTreeMap::new();
    for record in members.records() {
        if let Observation::Membership { index, voters, learners } = &record.observation
            && serving.contains(&record.member)
        {
            let one = named(members, *index, voters, learners);
            told.entry(record.member).or_default().push(one);
        }
    }
    let may_be_in_force = |(member, mut told): (usize, Vec<ReportedMembership>)| {
        let kept = if members.is_up(member) { 1 } else { 2 };
        told.split_off(told.len().saturating_sub(kept))
    };
    told.into_iter().flat_map(may_be_in_force).collect()
}

/// Translates IDs to member numbers. If an ID is unknown, the result has no voters, so no set of members counts as
/// its quorum.
fn named(
    members: &Members,
    index: u64,
    voters: &[Vec<u64>],
    learners: &[u64],
) -> ReportedMembership {
    let set = |ids: &[u64]| -> Option<BTreeSet<usize>> {
        ids.iter().map(|id| members.number(*id)).collect()
    };
    let voters: Option<_> = voters.iter().map(|ids| set(ids)).collect();
    let (voters, learners) = voters.zip(set(learners)).unwrap_or_default();
    ReportedMembership { index, voters, learners }
}

/// Whether a quorum of the voters would still have intact data if this member lost its disk. The voters are those
/// of the leader's latest membership. False if there is no leader.
pub(crate) fn can_spare(members: &Members, member: usize) -> bool {
    let Some(leader) = members.leader() else { return false };
    let records = members.records();
    let newest = records.iter().rev().filter(|record| record.member == leader).find_map(|it| {
        match &it.observation {
            Observation::Membership { voters, .. } => Some(voters),
            _ => None,
        }
    });
    let number = |id: &u64| members.number(*id).unwrap_or_default();
    newest.is_some_and(|sets| {
        !sets.is_empty() && sets.iter().all(|set| is_held(members, set.iter().map(number), member))
    })
}

/// Whether a quorum of the remaining voters would have intact data if this member were removed. This must hold for
/// every membership that may be in force.
pub(crate) fn can_let_go(members: &Members, member: usize) -> bool {
    reported_memberships(members).iter().flat_map(|told| &told.voters).all(|set| {
        let left = set.iter().copied().filter(|voter| *voter != member);
        set.len() <= 1 || is_held(members, left, member)
    })
}

/// Whether more than half of these voters have intact data. The member `without` counts as a voter without data.
///
/// A voter that has never known a leader has no data either. If it is a founder, it waits for a leader and does not
/// help to elect one.
fn is_held(members: &Members, voters: impl Iterator<Item = usize> + Clone, without: usize) -> bool {
    let is_kept = |voter: &usize| {
        *voter > 0
            && *voter != without
            && members.status(*voter).has_known_leader
            && !members.disks.is_lost(*voter)
            && !members.disks.is_damaged(*voter)
    };
    voters.clone().filter(is_kept).count() > voters.count() / 2
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(in crate::run) fn told(voters: &[&[usize]], learners: &[usize]) -> ReportedMembership {
        let set = |set: &[usize]| set.iter().copied().collect();
        ReportedMembership {
            index: 1,
            voters: voters.iter().map(|it| set(it)).collect(),
            learners: set(learners),
        }
    }

    fn holds(core: &[usize], told: &ReportedMembership) -> bool {
        told.is_held_by(&core.iter().copied().collect())
    }

    #[test]
    fn a_core_is_a_quorum_of_every_set_of_voters() {
        assert!(holds(&[1, 2], &told(&[&[1, 2, 3]], &[])));
        assert!(!holds(&[1, 4], &told(&[&[1, 2, 3]], &[])));
        assert!(!holds(&[1, 2], &told(&[&[1, 2, 3], &[1, 4, 5]], &[])));
        assert!(holds(&[1, 2, 4], &told(&[&[1, 2, 3], &[1, 4, 5]], &[])));
        assert!(!holds(&[1], &told(&[], &[])), "the voters are unknown");
    }

    #[test]
    fn a_core_must_remain_a_quorum_if_an_outside_learner_is_promoted() {
        assert!(!holds(&[1, 2], &told(&[&[1, 2, 3]], &[4])));
        assert!(holds(&[1, 2, 4], &told(&[&[1, 2, 3]], &[4])));
        assert!(holds(&[1, 2, 3], &told(&[&[1, 2, 3]], &[4])));
    }
}
