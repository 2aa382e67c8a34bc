//! Elections: a candidate "wins an election if it receives votes from a majority of the servers"
//! (Raft paper, section 5.2). During a membership change it needs "separate majorities from both
//! the old and new configurations", by the newest configuration in its log, committed or not
//! (dissertation, 4.3). A leader that is being removed "might still be needed until the C_new entry
//! is committed" (4.2.2): until then it leads without counting its own vote.

use std::collections::{BTreeMap, BTreeSet};

use super::reported_state::{Configuration, Known, Member};
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation, Role};

#[derive(Debug, Default)]
pub(super) struct ElectedByQuorum {
    /// For each term, the granted votes as `(voter, candidate)`.
    votes: BTreeMap<u64, BTreeSet<(MemberId, MemberId)>>,
}

impl Property for ElectedByQuorum {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Voted { term, candidate } => {
                self.votes.entry(*term).or_default().insert((seen.member, *candidate));
            }
            Fact::Role { role: Role::Leader, term } => {
                self.quorum(seen.member, *term, known.of(seen.member), report);
            }
            _ => {}
        }
    }
}

impl ElectedByQuorum {
    /// Checks the votes for a new leader. The leader reports its role slightly after its election and may have a newer
    /// configuration by then. So a quorum of any configuration since the last committed one is accepted.
    fn quorum(&self, id: MemberId, term: u64, leader: &Member, report: &mut Report<'_>) {
        let open = || leader.configurations.iter().filter(|it| !it.voters.is_empty());
        if open().next().is_none() {
            return;
        }
        let known = leader.applied.unwrap_or(0).max(leader.committed);
        let is_without =
            |it: &Configuration| it.index > known && !it.members().any(|one| one == id);
        let is_learner = open().any(|configuration| configuration.learners.contains(&id));
        // A member whose removal is not committed yet may still be elected. But the term must be newer than the term at
        // its last start, because a restarted leader must win a new election.
        let may_be_needed = term > leader.started_in && !is_learner && open().any(is_without);
        if !may_be_needed && !open().any(|configuration| configuration.counts(id)) {
            report("ELECTED_BY_QUORUM", format!("it leads term {term} and has no vote itself"));
            return;
        }
        let votes = self.votes.get(&term);
        let voted = |voter: MemberId| votes.is_some_and(|votes| votes.contains(&(voter, id)));
        if open().all(|configuration| configuration.lacks(voted).is_some())
            && let Some((votes, of)) = open().next_back().and_then(|newest| newest.lacks(voted))
        {
            let text = format!("it leads term {term} with the votes of {votes} of {of} voters");
            report("ELECTED_BY_QUORUM", text);
        }
    }
}
