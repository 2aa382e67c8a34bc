//! The vote as the log stores it.

use bytes::Bytes;
use detcd_api::peer;
use prost::Message;

use super::{RaftVote, codec};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StoredVote {
    pub(super) vote: RaftVote,
    /// Whether this vote or an earlier one named an elected leader. For a founder without entries, that is the only
    /// proof that the cluster exists.
    pub(super) has_known_leader: bool,
}

/// The fields that follow those of a [`peer::Vote`]. Earlier releases skip them.
#[derive(Clone, Copy, Message)]
struct Extension {
    /// False for a committed vote, which already names its leader.
    #[prost(bool, tag = "15")]
    has_known_leader: bool,
}

impl StoredVote {
    pub(super) fn after(earlier: Option<Self>, vote: RaftVote) -> Self {
        let has_known_leader = vote.committed || earlier.is_some_and(|it| it.has_known_leader);
        Self { vote, has_known_leader }
    }

    pub(super) fn encode(self) -> Bytes {
        let has_known_leader = self.has_known_leader && !self.vote.committed;
        let mut bytes = codec::vote_to_peer(&self.vote).encode_to_vec();
        bytes.extend(Extension { has_known_leader }.encode_to_vec());
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, codec::DecodeError> {
        let vote = codec::vote_from_peer(peer::Vote::decode(bytes)?);
        let has_known_leader = vote.committed || Extension::decode(bytes)?.has_known_leader;
        Ok(Self { vote, has_known_leader })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(term: u64, committed: bool) -> RaftVote {
        codec::vote_from_peer(peer::Vote { term, node_id: 7, committed })
    }

    #[test]
    fn a_known_leader_outlasts_later_votes_and_restarts() {
        let mut stored = None;
        let mut known = Vec::new();
        for vote in [vote(1, false), vote(1, true), vote(2, false), vote(3, false)] {
            let next = StoredVote::decode(&StoredVote::after(stored, vote).encode()).unwrap();
            assert_eq!(next.vote, vote);
            known.push(next.has_known_leader);
            stored = Some(next);
        }
        assert_eq!(known, [false, true, true, true]);
    }

    #[test]
    fn earlier_releases_and_this_one_read_each_others_votes() {
        let earlier = peer::Vote { term: 2, node_id: 7, committed: false };
        let read = StoredVote::decode(&earlier.encode_to_vec()).unwrap();
        assert_eq!(read, StoredVote { vote: vote(2, false), has_known_leader: false });
        let written = StoredVote { has_known_leader: true, ..read }.encode();
        assert_eq!(peer::Vote::decode(written), Ok(earlier));
    }
}
