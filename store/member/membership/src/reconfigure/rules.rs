//! Accepts or refuses membership changes by etcd's rules, which are checked in the same order as in etcd.
//!
//! The rules are pure functions of a [`View`]; they use neither Raft nor clocks.

use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    Add {
        /// The id of the new member, computed by the member that received the request.
        id: u64,
        peer_urls: Vec<String>,
        /// Whether the member stays a learner until it is promoted.
        is_learner: bool,
    },
    /// Removes a member. Its id can never be used again.
    Remove(u64),
    Update {
        id: u64,
        peer_urls: Vec<String>,
    },
    Promote(u64),
}

impl Change {
    /// Whether the rules for this change consider which voters are connected.
    pub(super) fn depends_on_contacts(&self) -> bool {
        matches!(self, Self::Add { .. } | Self::Remove(_))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("member ID already exist")]
    MemberExists,
    #[error("peer URLs already exist")]
    PeerUrlExists,
    /// The voters that have ever started would not form a quorum of the new membership.
    #[error("not enough started members")]
    NotEnoughStarted,
    /// The member does not exist or was removed.
    #[error("member not found")]
    NotFound,
    #[error("not a learner")]
    NotLearner,
    /// The learner has less than 90 percent of the leader's log.
    #[error("the learner is not in sync")]
    LearnerNotReady,
    #[error("too many learners")]
    TooManyLearners,
    /// Too few voters have been connected to the leader for long enough.
    #[error("unhealthy cluster")]
    Unhealthy,
}

/// Whether and how long a member has been in contact with the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    Lost,
    Recent,
    /// The member has been connected long enough to count as healthy.
    Steady,
}

/// What the leader knows about a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberState {
    pub id: u64,
    pub peer_urls: Vec<String>,
    /// Whether the member has ever started.
    pub is_started: bool,
    /// Whether the member is a learner. False for a member that was added as a voter and is still catching up.
    pub is_learner: bool,
    /// The member's connection to the leader. Always [`Contact::Steady`] for the leader itself.
    pub contact: Contact,
    /// Index of the last log entry that the member is known to have. 0 means that none is known.
    pub matched: u64,
}

/// The state of the cluster, on which the rules base their decision.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct View {
    pub members: Vec<MemberState>,
    /// Ids of removed members, which can never be used again.
    pub removed: BTreeSet<u64>,
    pub leader: u64,
    /// Index of the leader's last log entry.
    pub last: u64,
    pub learners_max: usize,
    /// Whether changes that endanger the quorum are refused.
    pub is_strict: bool,
}

impl View {
    /// Checks a change against etcd's rules.
    pub fn check(&self, change: &Change) -> Result<(), Refusal> {
        match change {
            Change::Add { id, peer_urls, is_learner } => {
                self.check_add(*id, peer_urls, *is_learner)
            }
            Change::Remove(id) => self.check_remove(*id),
            Change::Update { id, peer_urls } => self.check_update(*id, peer_urls),
            Change::Promote(id) => self.check_promote(*id),
        }
    }

    fn member(&self, id: u64) -> Option<&MemberState> {
        self.members.iter().find(|member| member.id == id)
    }

    fn voters(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    fn started_voters(&self) -> usize {
        self.voters().filter(|member| member.is_started).count()
    }

    fn steady_voters(&self) -> usize {
        self.voters().filter(|member| member.contact == Contact::Steady).count()
    }

    fn check_add(&self, id: u64, peer_urls: &[String], is_learner: bool) -> Result<(), Refusal> {
        let (voters, started) = (self.voters().count(), self.started_voters());
        // A one-member cluster is exempt from the next check. Its only started member is not a quorum of two, so it
        // could never add a voter.
        let grows_from_one = voters == 1 && started == 1;
        if self.is_strict && !is_learner && !grows_from_one && started < quorum(voters + 1) {
            return Err(Refusal::NotEnoughStarted);
        }
        // If any voter is unhealthy, the healthy voters alone must form a quorum of the enlarged cluster, because the
        // new member may never start.
        let steady = self.steady_voters();
        if self.is_strict && steady < voters && steady < quorum(voters + 1) {
            return Err(Refusal::Unhealthy);
        }
        if self.removed.contains(&id) {
            return Err(Refusal::NotFound);
        }
        if self.member(id).is_some() {
            return Err(Refusal::MemberExists);
        }
        self.check_urls(id, peer_urls)?;
        let learners = self.members.len() - voters;
        if is_learner && learners >= self.learners_max {
            return Err(Refusal::TooManyLearners);
        }
        Ok(())
    }

    fn check_remove(&self, id: u64) -> Result<(), Refusal> {
        let member = self.member(id);
        if member.is_some_and(|member| member.is_learner) {
            return Ok(());
        }
        let others = || self.voters().filter(|voter| voter.id != id);
        if !self.is_strict && others().next().is_some() {
            return member.map(drop).ok_or(Refusal::NotFound);
        }
        if others().filter(|voter| voter.is_started).count() < quorum(others().count()) {
            return Err(Refusal::NotEnoughStarted);
        }
        let member = member.ok_or(Refusal::NotFound)?;
        // A disconnected member does not contribute to the current quorum, so its removal does no harm.
        if member.contact == Contact::Lost {
            return Ok(());
        }
        let left = self.steady_voters().saturating_sub(1);
        if left < quorum(self.voters().count() - 1) {
            return Err(Refusal::Unhealthy);
        }
        Ok(())
    }

    fn check_update(&self, id: u64, peer_urls: &[String]) -> Result<(), Refusal> {
        self.member(id).ok_or(Refusal::NotFound)?;
        self.check_urls(id, peer_urls)
    }

    /// Fails if another member already has one of these URLs.
    fn check_urls(&self, id: u64, peer_urls: &[String]) -> Result<(), Refusal> {
        let mut taken = self.members.iter().filter(|member| member.id != id);
        if taken.any(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url))) {
            return Err(Refusal::PeerUrlExists);
        }
        Ok(())
    }

    fn check_promote(&self, id: u64) -> Result<(), Refusal> {
        let member = self.member(id).ok_or(Refusal::NotFound)?;
        // A learner is ready when it has 90 percent of the leader's log.
        if member.matched.saturating_mul(10) < self.last.saturating_mul(9) {
            return Err(Refusal::LearnerNotReady);
        }
        if self.is_strict && self.started_voters() + 1 < quorum(self.voters().count() + 1) {
            return Err(Refusal::NotEnoughStarted);
        }
        if !member.is_learner {
            return Err(Refusal::NotLearner);
        }
        Ok(())
    }
}

fn quorum(members: usize) -> usize {
    members / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(voters: u64) -> View {
        let members = (1..=voters).map(|id| member(id, false)).collect();
        View { members, leader: 1, last: 100, learners_max: 1, is_strict: true, ..View::default() }
    }

    fn member(id: u64, is_learner: bool) -> MemberState {
        let peer_urls = vec![format!("http://{id}")];
        let contact = Contact::Steady;
        MemberState { id, peer_urls, is_started: true, is_learner, contact, matched: 100 }
    }

    fn add(is_learner: bool) -> Change {
        Change::Add { id: 9, peer_urls: vec!["http://9".to_owned()], is_learner }
    }

    #[test]
    fn adding_to_a_healthy_cluster_is_allowed() {
        for voters in 1..=5 {
            assert_eq!(view(voters).check(&add(false)), Ok(()));
            assert_eq!(view(voters).check(&add(true)), Ok(()));
        }
    }

    #[test]
    fn adding_is_refused_while_members_are_down_unless_the_quorum_stays() {
        // With one member down, adding a voter is refused in a cluster of three but allowed in a cluster of five, as in
        // etcd 3.6.11 (G63).
        for (voters, expected) in [(3, Err(Refusal::Unhealthy)), (5, Ok(()))] {
            let mut view = view(voters);
            view.members[1].contact = Contact::Lost;
            assert_eq!(view.check(&add(false)), expected);
            view.members[1].contact = Contact::Recent;
            assert_eq!(view.check(&add(false)), expected);
        }
    }

    #[test]
    fn adding_a_voter_is_refused_while_too_few_voters_have_started() {
        let mut view = view(2);
        view.members[1].is_started = false;
        assert_eq!(view.check(&add(false)), Err(Refusal::NotEnoughStarted));
    }

    #[test]
    fn an_id_or_url_that_is_known_is_refused() {
        // An added member needs a new id and new peer URLs (G62).
        let mut view = view(3);
        let taken = Change::Add { id: 9, peer_urls: vec!["http://2".into()], is_learner: false };
        assert_eq!(view.check(&taken), Err(Refusal::PeerUrlExists));
        let known = Change::Add { id: 2, peer_urls: vec!["http://9".into()], is_learner: false };
        assert_eq!(view.check(&known), Err(Refusal::MemberExists));
        view.removed.insert(9);
        assert_eq!(view.check(&add(false)), Err(Refusal::NotFound));
    }

    #[test]
    fn learners_beyond_the_limit_are_refused() {
        // At most one learner can be added, but voters are not affected by this limit (G62).
        let mut view = view(3);
        view.members.push(member(4, true));
        assert_eq!(view.check(&add(true)), Err(Refusal::TooManyLearners));
        assert_eq!(view.check(&add(false)), Ok(()));
    }

    #[test]
    fn a_removal_must_leave_a_quorum_of_connected_voters() {
        // A removal must leave a quorum of connected voters (G65).
        let mut view = view(3);
        assert_eq!(view.check(&Change::Remove(9)), Err(Refusal::NotFound));
        assert_eq!(view.check(&Change::Remove(2)), Ok(()));
        view.members[2].contact = Contact::Lost;
        assert_eq!(view.check(&Change::Remove(3)), Ok(()));
        assert_eq!(view.check(&Change::Remove(2)), Err(Refusal::Unhealthy));
        view.members[2].is_started = false;
        assert_eq!(view.check(&Change::Remove(2)), Err(Refusal::NotEnoughStarted));
    }

    #[test]
    fn without_the_strict_check_only_impossible_changes_are_refused() {
        let mut lax = View { is_strict: false, ..view(3) };
        (lax.members[2].contact, lax.members[2].is_started) = (Contact::Lost, false);
        assert_eq!(lax.check(&add(false)), Ok(()));
        assert_eq!(lax.check(&Change::Remove(2)), Ok(()));
        assert_eq!(lax.check(&Change::Remove(9)), Err(Refusal::NotFound));
        lax.members.truncate(1);
        assert_eq!(lax.check(&Change::Remove(1)), Err(Refusal::NotEnoughStarted));
    }

    #[test]
    fn the_last_voter_cannot_be_removed() {
        assert_eq!(view(1).check(&Change::Remove(1)), Err(Refusal::NotEnoughStarted));
        assert_eq!(view(1).check(&Change::Remove(5)), Err(Refusal::NotFound));
    }

    #[test]
    fn an_update_refuses_the_peer_urls_of_another_member() {
        // The new peer URLs may not belong to another member (G66).
        let update = |id, url: &str| Change::Update { id, peer_urls: vec![url.to_owned()] };
        let view = view(3);
        assert_eq!(view.check(&update(2, "http://7")), Ok(()));
        assert_eq!(view.check(&update(2, "http://2")), Ok(()));
        assert_eq!(view.check(&update(2, "http://3")), Err(Refusal::PeerUrlExists));
        assert_eq!(view.check(&update(7, "http://7")), Err(Refusal::NotFound));
    }

    #[test]
    fn only_a_learner_that_is_in_sync_is_promoted() {
        // A learner needs 90 percent of the leader's log (G67, K7).
        let mut view = view(3);
        view.members.push(member(4, true));
        for (matched, expected) in [(89, Err(Refusal::LearnerNotReady)), (90, Ok(()))] {
            view.members[3].matched = matched;
            assert_eq!(view.check(&Change::Promote(4)), expected);
        }
        assert_eq!(view.check(&Change::Promote(2)), Err(Refusal::NotLearner));
        assert_eq!(view.check(&Change::Promote(7)), Err(Refusal::NotFound));
    }
}
