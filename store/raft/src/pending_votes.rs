//! Tracks unanswered vote requests.
//!
//! A voter responds only after it has synced its vote to disk. An openraft candidate waits just a fraction of
//! `--election-timeout`; then it starts another election with a pre-vote, and ignores responses for the earlier term.
//! With slow disks, every vote would arrive too late. To hold back the next election, a candidate sends no pre-vote
//! request to a voter that has not yet answered its vote request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of unanswered vote requests for each voter. Clones share the numbers.
#[derive(Debug, Clone, Default)]
pub(super) struct PendingVotes(Arc<Mutex<BTreeMap<u64, usize>>>);

/// Counts a vote request as unanswered until this guard is dropped.
#[derive(Debug)]
pub(super) struct PendingVote {
    pending_votes: PendingVotes,
    voter: u64,
}

impl PendingVotes {
    pub(super) fn ask(&self, voter: u64) -> PendingVote {
        *self.lock().entry(voter).or_default() += 1;
        PendingVote { pending_votes: self.clone(), voter }
    }

    pub(super) fn is_awaited(&self, voter: u64) -> bool {
        self.lock().contains_key(&voter)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PendingVote {
    fn drop(&mut self) {
        let mut unanswered = self.pending_votes.lock();
        if let Some(count) = unanswered.get_mut(&self.voter) {
            *count -= 1;
            if *count == 0 {
                unanswered.remove(&self.voter);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_is_awaited_until_its_last_answer() {
        let pending_votes = PendingVotes::default();
        let (first, second) = (pending_votes.ask(1), pending_votes.ask(1));
        drop(first);
        assert_eq!([1, 2].map(|voter| pending_votes.is_awaited(voter)), [true, false]);
        drop(second);
        assert!(!pending_votes.is_awaited(1));
    }
}
