//! Reads and writes Raft's stored records as protobuf messages, so that the offline tools need no openraft.

use std::collections::BTreeSet;

use bytes::Bytes;
use detcd_api::peer::{self, entry::Payload};
use detcd_convert::RecordError;
use detcd_storage::LastApplied;
use detcd_wal::{self as wal, Position};
use prost::Message as _;

pub(crate) fn position(term: u64, index: u64) -> Position {
    Position { term, node: 0, index }
}

/// A vote that has not yet led to a leader.
pub(crate) fn vote(term: u64, voted_for: u64) -> Bytes {
    peer::Vote { term, node_id: voted_for, committed: false }.encode_to_vec().into()
}

/// `members` has the id and the peer URLs of each voter and learner.
pub(crate) fn membership<'a>(
    voters: BTreeSet<u64>,
    members: impl Iterator<Item = (u64, &'a Vec<String>)>,
) -> Result<peer::Membership, String> {
    if voters.is_empty() {
        return Err("there are no voting members".to_owned());
    }
    let node = |(id, urls): (u64, &Vec<String>)| peer::MemberNode {
        id,
        peer_urls: urls.clone(),
        awaits_vote: false,
    };
    let mut nodes: Vec<_> = members.map(node).collect();
    nodes.sort_by_key(|node| node.id);
    let configs = vec![peer::VoterSet { ids: voters.into_iter().collect() }];
    Ok(peer::Membership { configs, nodes })
}

/// The state after an entry at `position` has set the membership.
pub(crate) fn last_applied(position: Position, membership: peer::Membership) -> LastApplied {
    let log_id = peer::LogId { term: position.term, node_id: position.node, index: position.index };
    let stored = peer::SnapshotMeta {
        membership_log_id: Some(log_id),
        membership: Some(membership),
        ..Default::default()
    };
    LastApplied { position, membership: stored.encode_to_vec().into() }
}

pub(crate) fn membership_of(last_applied: &LastApplied) -> Result<peer::Membership, RecordError> {
    let stored = peer::SnapshotMeta::decode(last_applied.membership.clone())?;
    Ok(stored.membership.unwrap_or_default())
}

pub(crate) fn entry(position: Position, payload: Payload) -> wal::Entry {
    let message = peer::Entry { log_id: None, payload: Some(payload) };
    wal::Entry { position, payload: message.encode_to_vec().into() }
}

pub(crate) fn payload_of(entry: wal::Entry) -> Result<Payload, RecordError> {
    peer::Entry::decode(entry.payload)?.payload.ok_or(RecordError::Missing("an entry's payload"))
}

#[cfg(test)]
mod tests {
    use detcd_raft::codec;
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[test]
    fn a_member_writes_the_same_bytes() {
        let urls = vec!["http://m:2380".to_owned()];
        let members =
            membership([9, 2].into(), [9, 5, 2].into_iter().map(|id| (id, &urls))).unwrap();

        let last = last_applied(position(3, 7), members.clone());
        let stored = codec::decode_stored_membership(last.membership.clone()).unwrap();
        assert_eq!(codec::encode_stored_membership(&stored), last.membership);
        assert_eq!(stored.log_id().map(codec::position), Some(last.position));
        assert_eq!(membership_of(&last).unwrap(), members);

        let written = entry(position(3, 8), Payload::Membership(members));
        let read = codec::entry_from_wal::<TokioRuntime>(written.clone()).unwrap();
        assert_eq!(codec::entry_to_wal::<TokioRuntime>(&read), written);
    }
}
