//! Finds messages that no member of this cluster can have sent if it follows Raft's rules.
//!
//! openraft trusts its peers, and panics on such a message or overwrites committed entries.

use std::cmp::Ordering;

use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::{self, LogId, Vote};

/// Terms and indexes stay below this limit, so that arithmetic on them cannot overflow.
pub const NUMBER_MAX: u64 = 1 << 62;

/// Why a message is impossible.
pub type Flaw = &'static str;

/// The one flaw that a correct member's message can have, after an accident with disks.
pub const OTHER_HISTORY: Flaw = "the leader's log contradicts committed entries";

/// The receiver's state at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Receiver {
    pub id: u64,
    pub term: u64,
    pub committed: Option<LogId>,
}

fn require(holds: bool, flaw: Flaw) -> Result<(), Flaw> {
    if holds { Ok(()) } else { Err(flaw) }
}

/// Whether one log can contain both ids. Terms never decrease along a log.
pub fn fit_one_log(one: LogId, other: LogId) -> bool {
    match one.index.cmp(&other.index) {
        Ordering::Less => one.term <= other.term,
        Ordering::Equal => one.term == other.term,
        Ordering::Greater => one.term >= other.term,
    }
}

impl Receiver {
    pub fn check_append(&self, request: &peer::AppendRequest) -> Result<(), Flaw> {
        let vote = self.leader(request.vote)?;
        let mut last = request.prev_log_id;
        self.check_ids(vote, [last, request.leader_commit])?;
        for entry in &request.entries {
            let id = entry.log_id.ok_or("an entry has no log id")?;
            let follows = last
                .map_or(id.index == 0, |last| id.index == last.index + 1 && id.term >= last.term);
            require(follows, "the entries are not consecutive")?;
            self.check_ids(vote, [Some(id), request.leader_commit])?;
            last = Some(id);
        }
        Ok(())
    }

    pub fn check_snapshot(&self, header: &peer::SnapshotHeader) -> Result<(), Flaw> {
        let vote = self.leader(header.vote)?;
        let meta = header.meta.as_ref().ok_or("the snapshot has no metadata")?;
        self.check_ids(vote, [meta.last_log_id, meta.membership_log_id])
    }

    pub fn check_vote(&self, request: &peer::VoteRequest) -> Result<(), Flaw> {
        let vote = self.sender(request.vote)?;
        require(!vote.committed, "the candidate claims to be elected")
    }

    pub fn check_transfer(&self, request: &peer::TransferLeaderRequest) -> Result<(), Flaw> {
        self.leader(request.vote).map(drop)
    }

    fn sender(&self, vote: Option<Vote>) -> Result<Vote, Flaw> {
        let vote = vote.ok_or("the message has no vote")?;
        require(vote.node_id != self.id, "the sender has this member's id")?;
        require(vote.term < NUMBER_MAX, "the term is out of range")?;
        Ok(vote)
    }

    fn leader(&self, vote: Option<Vote>) -> Result<Vote, Flaw> {
        let vote = self.sender(vote)?;
        require(vote.committed, "the sender is not elected")?;
        Ok(vote)
    }

    /// Checks two ids from the log of the leader with `vote`.
    fn check_ids(&self, vote: Vote, ids: [Option<LogId>; 2]) -> Result<(), Flaw> {
        // Only a deposed leader may lack committed entries, and Raft refuses its messages.
        let committed = self.committed.filter(|_| vote.term >= self.term);
        for id in ids.into_iter().flatten() {
            require(id.index < NUMBER_MAX, "an index is out of range")?;
            require(id.term <= vote.term, "an entry is newer than its leader")?;
            let is_compatible = committed.is_none_or(|committed| fit_one_log(id, committed));
            require(is_compatible, OTHER_HISTORY)?;
        }
        let [Some(one), Some(other)] = ids else { return Ok(()) };
        require(fit_one_log(one, other), "the log ids contradict each other")
    }
}

/// Checks the vote in a response to the member `id`, which has asked in `term`.
pub(super) fn check_reported_vote(vote: Vote, id: u64, term: u64) -> Result<(), Flaw> {
    require(vote.term < NUMBER_MAX, "the term is out of range")?;
    let is_unearned = vote.node_id == id && vote.term > term;
    require(!is_unearned, "the member has voted for this member in a later term")
}

/// Checks an id that a follower has accepted or rejected. The leader's log ends at `last`.
pub(super) fn check_reported_id(id: LogId, last: Option<LogId>) -> Result<(), Flaw> {
    let was_sent = last.is_some_and(|last| id.index <= last.index && fit_one_log(id, last));
    require(was_sent, "the member reports an entry that this log does not have")
}

/// The part of the log that one append request covers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Covered {
    prev: Option<LogId>,
    last: Option<LogId>,
}

impl Covered {
    pub(super) fn by(request: &peer::AppendRequest) -> Self {
        let prev = request.prev_log_id;
        Self { prev, last: request.entries.last().and_then(|entry| entry.log_id).or(prev) }
    }

    /// Checks that a response can belong to the request.
    pub(super) fn check(self, response: &peer::AppendResponse) -> Result<(), Flaw> {
        let place = |id: Option<LogId>| id.map(|id| (id.index, id.term));
        let fits = match response.result {
            Some(Answer::Matched(matched)) => place(matched.log_id) == place(self.last),
            Some(Answer::Conflict(id)) => place(Some(id)) == place(self.prev),
            Some(Answer::HigherVote(_)) | None => true,
        };
        require(fits, "the member reports an entry that its request does not name")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn id(term: u64, index: u64) -> LogId {
        LogId { term, node_id: 0, index }
    }

    #[test]
    fn a_response_must_name_an_end_of_its_request() {
        let fits = |covered: Covered, answer| {
            covered.check(&peer::AppendResponse { result: Some(answer) }).is_ok()
        };
        let matched = |log_id| Answer::Matched(peer::append_response::Matched { log_id });
        let covered = Covered { prev: Some(id(1, 3)), last: Some(id(2, 5)) };
        assert!(fits(covered, matched(Some(id(2, 5)))));
        assert!(fits(covered, Answer::Conflict(id(1, 3))));
        for wrong in [None, Some(id(1, 2)), Some(id(1, 5)), Some(id(2, 6))] {
            assert!(!fits(covered, matched(wrong)), "{wrong:?}");
            assert!(!fits(covered, Answer::Conflict(wrong.unwrap_or_default())), "{wrong:?}");
        }
        let empty = Covered { prev: None, last: None };
        assert!(fits(empty, matched(None)));
        assert!(!fits(empty, Answer::Conflict(id(0, 0))));
    }

    const RECEIVER: Receiver = Receiver { id: 1, term: 5, committed: Some(id(4, 10)) };

    fn append(term: u64, prev: LogId, entries: &[LogId]) -> Result<(), Flaw> {
        let entry = |id: &LogId| peer::Entry { log_id: Some(*id), payload: None };
        RECEIVER.check_append(&peer::AppendRequest {
            vote: Some(Vote { term, node_id: 2, committed: true }),
            prev_log_id: Some(prev),
            entries: entries.iter().map(entry).collect(),
            ..Default::default()
        })
    }

    #[test]
    fn only_a_deposed_leader_may_contradict_committed_entries() {
        assert_eq!(append(5, id(3, 9), &[id(4, 10), id(5, 11)]), Ok(()));
        assert_eq!(append(4, id(3, 9), &[id(3, 10), id(3, 11)]), Ok(()));
        let contradicts = Err("the leader's log contradicts committed entries");
        assert_eq!(append(5, id(3, 9), &[id(3, 10)]), contradicts);
        assert_eq!(append(9, id(9, 4), &[]), contradicts);
        assert_eq!(append(9, id(3, 99), &[]), contradicts);
    }

    #[test]
    fn a_response_cannot_elect_the_requester_or_acknowledge_unsent_entries() {
        let elected = |term| Vote { term, node_id: 1, committed: true };
        assert_eq!(check_reported_vote(elected(5), 1, 5), Ok(()));
        assert!(check_reported_vote(elected(6), 1, 5).is_err());
        assert!(check_reported_vote(elected(u64::MAX), 2, 5).is_err());
        assert_eq!(check_reported_id(id(3, 9), Some(id(4, 10))), Ok(()));
        for unsent in [id(4, 11), id(5, 9), id(3, 10)] {
            assert!(check_reported_id(unsent, Some(id(4, 10))).is_err(), "{unsent:?}");
        }
    }
}
