//! Tracks unanswered vote requests.
//!
//! A voter responds only after it has synced its vote to disk. An openraft candidate waits just a fraction of
//! `--election-timeout`; then it starts another election with a pre-vote, and ignores responses for the earlier term.
//! With slow disks, every vote would arrive too late. To hold back the next election, a candidate sends no pre-vote
//! request to a voter that has not yet answered its vote request.
//!
//! On a slow link, two members often grant each other's pre-votes, and then split the vote. So the member with the lower
//! id answers only after its own requests are answered.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VoteKind {
    Vote,
    /// Asks whether the candidate would get the vote, without starting a new term.
    PreVote,
}

type Counts = BTreeMap<(u64, VoteKind), usize>;

/// Number of unanswered requests for each voter. Clones share the numbers.
#[derive(Debug, Clone, Default)]
pub(super) struct PendingVotes(Arc<Mutex<Counts>>);

/// Counts a request as unanswered until this guard is dropped.
#[derive(Debug)]
pub(super) struct PendingVote {
    pending_votes: PendingVotes,
    request: (u64, VoteKind),
}

impl PendingVotes {
    pub(super) fn ask(&self, voter: u64, kind: VoteKind) -> PendingVote {
        *self.lock().entry((voter, kind)).or_default() += 1;
        PendingVote { pending_votes: self.clone(), request: (voter, kind) }
    }

    pub(super) fn is_awaited(&self, voter: u64, kind: VoteKind) -> bool {
        self.lock().contains_key(&(voter, kind))
    }

    /// Whether the campaign of the member `own` goes before a pre-vote of `rival`.
    pub(super) fn has_priority(&self, own: u64, rival: u64) -> bool {
        self.is_awaited(rival, VoteKind::Vote)
            || (own < rival && self.is_awaited(rival, VoteKind::PreVote))
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PendingVote {
    fn drop(&mut self) {
        let mut unanswered = self.pending_votes.lock();
        if let Some(count) = unanswered.get_mut(&self.request) {
            *count -= 1;
            if *count == 0 {
                unanswered.remove(&self.request);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::VoteKind::{PreVote, Vote};
    use super::*;

    #[test]
    fn a_voter_is_awaited_until_its_last_answer() {
        let pending_votes = PendingVotes::default();
        let (first, second) = (pending_votes.ask(1, Vote), pending_votes.ask(1, Vote));
        drop(first);
        assert_eq!([1, 2].map(|voter| pending_votes.is_awaited(voter, Vote)), [true, false]);
        drop(second);
        assert!(!pending_votes.is_awaited(1, Vote));
    }

    #[test]
    fn a_vote_goes_before_a_pre_vote_and_ids_decide_between_pre_votes() {
        for (kind, expected) in [(PreVote, [true, false]), (Vote, [true, true])] {
            let pending_votes = PendingVotes::default();
            let _pending = pending_votes.ask(2, kind);
            assert_eq!([1, 3].map(|own| pending_votes.has_priority(own, 2)), expected);
        }
    }
}
