//! A model of etcd's rules for membership changes.

use detcd_api::Error;
use sim::cluster::Newcomer;

/// A member is healthy after this much contact with the leader.
pub(crate) const HEALTH_MS: u64 = 5_000;

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) id: u64,
    pub(crate) machine: Newcomer,
    pub(crate) is_learner: bool,
    pub(crate) has_started: bool,
    pub(crate) up_since_ms: Option<u64>,
}

/// Each method for a request returns its error, if there is one.
#[derive(Debug)]
pub(crate) struct Model {
    pub(crate) members: Vec<Entry>,
    pub(crate) is_strict: bool,
    pub(crate) learners_max: usize,
    pub(crate) now_ms: u64,
}

fn is_majority(part: usize, whole: usize) -> bool {
    2 * part > whole
}

impl Model {
    pub(crate) fn member(&self, id: u64) -> Option<&Entry> {
        self.members.iter().find(|it| it.id == id)
    }

    fn voters(&self, counts: impl Fn(&Entry) -> bool) -> usize {
        self.members.iter().filter(|it| !it.is_learner && counts(it)).count()
    }

    fn healthy_voters(&self) -> usize {
        self.voters(|it| it.up_since_ms.is_some_and(|since| self.now_ms - since >= HEALTH_MS))
    }

    /// Whether the voters that Raft counts have a quorum without this member, which stops or leaves.
    pub(crate) fn has_quorum_without(&self, id: u64, leaves: bool) -> bool {
        let running = self.voters(|it| it.up_since_ms.is_some() && it.id != id);
        is_majority(running, self.voters(|it| it.has_started && !(leaves && it.id == id)))
    }

    pub(crate) fn add(&self, url: &str, is_learner: bool) -> Option<Error> {
        let (all, started) = (self.voters(|_| true), self.voters(|it| it.has_started));
        let healthy = self.healthy_voters();
        if self.is_strict && !is_learner && all > 1 && !is_majority(started, all + 1) {
            Some(Error::MemberNotEnoughStarted)
        } else if self.is_strict && healthy < all && !is_majority(healthy, all + 1) {
            Some(Error::Unhealthy)
        } else if self.members.iter().any(|it| it.machine.peer_url == url) {
            Some(Error::PeerURLExist)
        } else {
            let is_full = self.members.len() - all >= self.learners_max;
            (is_learner && is_full).then_some(Error::TooManyLearners)
        }
    }

    pub(crate) fn remove(&self, id: u64) -> Option<Error> {
        let (member, others) = (self.member(id), self.voters(|it| it.id != id));
        let is_checked = member.is_none_or(|it| !it.is_learner) && (self.is_strict || others == 0);
        if is_checked && !is_majority(self.voters(|it| it.has_started && it.id != id), others) {
            return Some(Error::MemberNotEnoughStarted);
        }
        let Some(member) = member else { return Some(Error::MemberNotFound) };
        // etcd subtracts the member from the healthy ones even if it has only just connected.
        let healthy = self.healthy_voters().saturating_sub(1);
        (is_checked && member.up_since_ms.is_some() && !is_majority(healthy, others))
            .then_some(Error::Unhealthy)
    }

    pub(crate) fn update(&self, id: u64, url: &str) -> Option<Error> {
        let is_taken = self.members.iter().any(|it| it.id != id && it.machine.peer_url == url);
        self.member(id)
            .map_or(Some(Error::MemberNotFound), |_| is_taken.then_some(Error::PeerURLExist))
    }

    /// A member that is down must lack a tenth of the log.
    pub(crate) fn promote(&self, id: u64) -> Option<Error> {
        let Some(member) = self.member(id) else { return Some(Error::MemberNotFound) };
        let (all, started) = (self.voters(|_| true), self.voters(|it| it.has_started));
        if member.up_since_ms.is_none() {
            Some(Error::LearnerNotReady)
        } else if self.is_strict && !is_majority(started + 1, all + 1) {
            Some(Error::MemberNotEnoughStarted)
        } else {
            (!member.is_learner).then_some(Error::MemberNotLearner)
        }
    }
}
