//! Votes: "each server will vote for at most one candidate in a given term" (Raft paper, section
//! 5.2). The durable vote only moves forward: from no vote to a vote, and then to the elected
//! leader (openraft, tests-turmoil, `monotonic_vote`). Both rules hold across restarts. A member
//! that loses its disk and returns under its old id could vote twice in a term.
//!
//! A candidate "votes for itself" (section 5.2), so campaigning after voting for another member in the same term is a
//! double vote. The reverse order is legal: a candidate may crash before its self-vote is durable, and then vote for
//! another member.

use std::collections::{BTreeMap, BTreeSet};

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation, Role, Vote};

#[derive(Debug, Default)]
pub(super) struct VoteOnce {
    votes: BTreeMap<(MemberId, u64), MemberId>,
}

impl Property for VoteOnce {
    fn look(&mut self, seen: &Observation, _known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Voted { term, candidate } => {
                let first = *self.votes.entry((seen.member, *term)).or_insert(*candidate);
                if first != *candidate {
                    let text = format!(
                        "in term {term} it voted for member {first} and for member {candidate}"
                    );
                    report("VOTE_ONCE", text);
                }
            }
            Fact::Role { role: Role::Candidate, term } => {
                let vote = self.votes.get(&(seen.member, *term));
                if let Some(other) = vote.filter(|candidate| **candidate != seen.member) {
                    let text = format!(
                        "it stands for election in term {term}, in which it voted for member {other}"
                    );
                    report("VOTE_ONCE", text);
                }
            }
            _ => {}
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct MonotonicVote {
    durable: BTreeMap<MemberId, (u64, Vote)>,
}

impl Property for MonotonicVote {
    fn look(&mut self, seen: &Observation, _known: &Known, report: &mut Report<'_>) {
        let now = match &seen.fact {
            Fact::Started { term, vote: Some(vote), .. } => (*term, *vote),
            Fact::Voted { term, candidate } => {
                (*term, Vote { candidate: *candidate, is_committed: false })
            }
            Fact::Acknowledged { term, leader } => {
                (*term, Vote { candidate: *leader, is_committed: true })
            }
            // Damage may look like a torn tail that held the vote. The member then abstains in that term.
            Fact::Damaged => {
                self.durable.remove(&seen.member);
                return;
            }
            _ => return,
        };
        if let Some(before) = self.durable.insert(seen.member, now)
            && !follows(before, now)
        {
            let text = format!("its vote went back from {} to {}", words(before), words(now));
            report("MONOTONIC_VOTE", text);
        }
    }
}

/// Checks the vote that a member reads at its start. If no member has cast that vote in that term, not even the
/// candidate, then it was put together from two different votes.
#[derive(Debug, Default)]
pub(super) struct VoteHasCandidate {
    /// The terms and members of all candidacies.
    candidates: BTreeSet<(u64, MemberId)>,
}

impl Property for VoteHasCandidate {
    fn look(&mut self, seen: &Observation, _known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Voted { term, candidate } | Fact::Acknowledged { term, leader: candidate } => {
                self.candidates.insert((*term, *candidate));
            }
            // The member may have crashed before it reported its own vote.
            Fact::Started { term, vote: Some(vote), .. }
                if vote.candidate == seen.member && !vote.is_committed =>
            {
                self.candidates.insert((*term, seen.member));
            }
            Fact::Started { term, vote: Some(vote), .. }
                if vote.candidate != 0 && !self.candidates.contains(&(*term, vote.candidate)) =>
            {
                let text = format!(
                    "it starts with a vote for {}, but that member was no candidate in that term",
                    words((*term, *vote))
                );
                report("VOTE_HAS_CANDIDATE", text);
            }
            _ => {}
        }
    }
}

/// Whether the second durable vote may follow the first.
fn follows((term, vote): (u64, Vote), (new_term, new_vote): (u64, Vote)) -> bool {
    match (vote.is_committed, new_vote.is_committed) {
        _ if new_term != term => new_term > term,
        // A quorum may elect a candidate that this member did not vote for.
        (false, true) => true,
        (true, false) => false,
        (false, false) | (true, true) => new_vote.candidate == vote.candidate,
    }
}

fn words((term, vote): (u64, Vote)) -> String {
    match vote.is_committed {
        true => format!("member {} as the leader of term {term}", vote.candidate),
        false => format!("member {} in term {term}", vote.candidate),
    }
}
