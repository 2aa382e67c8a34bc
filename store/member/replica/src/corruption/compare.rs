//! Decides from hashes which members have damaged data, by etcd's rules.

use std::collections::BTreeMap;

use detcd_state::HashAnswer;

use super::peer_hashes::PeerHash;

/// The member id in an alarm that concerns the whole cluster.
const ANYONE: u64 = 0;

/// The members whose hash differs from the local one for the same range of revisions.
pub(super) fn unequal(local: &HashAnswer, peers: &[PeerHash]) -> Vec<u64> {
    let differs = |peer: &&PeerHash| {
        peer.answer.is_some_and(|theirs| {
            theirs.hash.span == local.hash.span && theirs.hash.hash != local.hash.hash
        })
    };
    peers.iter().filter(differs).map(|peer| peer.member_id).collect()
}

/// Returns the first corrupt member, if any. The leader computed `before`, then fetched the hashes of `peers`,
/// then waited for a read index and computed `after`. So `after` includes everything that a follower had applied, and a
/// follower with a higher revision is corrupt.
pub(super) fn damaged(
    leader: u64,
    (before, after): (&HashAnswer, &HashAnswer),
    peers: &[PeerHash],
) -> Option<u64> {
    if before.hash.span == after.hash.span && before.hash.hash != after.hash.hash {
        return Some(leader);
    }
    let is_ahead = |peer: &&PeerHash| {
        peer.answer.is_some_and(|theirs| {
            theirs.revision > after.revision
                || theirs.hash.span.compact_revision > after.hash.span.compact_revision
        })
    };
    let ahead = peers.iter().find(is_ahead).map(|peer| peer.member_id);
    ahead.or_else(|| unequal(before, peers).first().copied())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Every member has the same data.
    Equal,
    /// No difference was found, but some members did not answer or hashed a different range of revisions.
    Unknown,
    /// The ids of the members that differ from the majority, or just `ANYONE` if there is no majority.
    Damaged(Vec<u64>),
}

/// The hash of a majority of the voters. A sole voter needs a learner that agrees.
fn confirmed(members: &[PeerHash]) -> Option<HashAnswer> {
    let voters = members.iter().filter(|member| member.is_voter).count();
    members.iter().filter_map(|member| member.answer).find(|answer| {
        let equal = || members.iter().filter(|member| member.hash() == Some(answer.hash));
        equal().count() > 1 && 2 * equal().filter(|member| member.is_voter).count() > voters
    })
}

/// The members that differ from a majority. `members` includes this member.
pub(super) fn outvoted(members: &[PeerHash]) -> Vec<u64> {
    confirmed(members).map_or_else(Vec::new, |right| unequal(&right, members))
}

/// Compares the hashes of one compaction on all members.
pub(super) fn compaction(leader: u64, local: &HashAnswer, peers: &[PeerHash]) -> Verdict {
    let mut by_hash = BTreeMap::from([(local.hash.hash, vec![leader])]);
    let mut is_complete = true;
    for peer in peers {
        match peer.answer.filter(|theirs| theirs.hash.span == local.hash.span) {
            Some(theirs) => by_hash.entry(theirs.hash.hash).or_default().push(peer.member_id),
            None => is_complete = false,
        }
    }
    if by_hash.len() == 1 {
        return if is_complete { Verdict::Equal } else { Verdict::Unknown };
    }
    let members = peers.len() + 1;
    let quorum = members / 2 + 1;
    if by_hash.values().all(|members| members.len() < quorum) {
        return Verdict::Damaged(vec![ANYONE]);
    }
    by_hash.retain(|_, members| members.len() < quorum);
    Verdict::Damaged(by_hash.into_values().flatten().collect())
}

#[cfg(test)]
mod tests {
    use detcd_machine::{HashSpan, SpanHash};

    use super::*;

    fn answer(revision: i64, compact_revision: i64, hash: u32) -> HashAnswer {
        let span = HashSpan { compact_revision, revision: 10 };
        HashAnswer { revision, hash: SpanHash { span, hash } }
    }

    fn peer(member_id: u64, answer: HashAnswer) -> PeerHash {
        PeerHash { member_id, is_voter: true, answer: Some(answer) }
    }

    #[test]
    fn only_hashes_of_the_same_revisions_are_compared() {
        let local = answer(10, 5, 1);
        let silent = PeerHash { member_id: 4, is_voter: true, answer: None };
        let peers = [peer(2, answer(10, 5, 1)), peer(3, answer(10, 6, 2)), silent];
        assert!(unequal(&local, &peers).is_empty());
        assert_eq!(unequal(&local, &[peers[0], peer(3, answer(12, 5, 2))]), [3]);
    }

    #[test]
    fn learners_neither_form_nor_prevent_a_majority() {
        let judge = |voters: u64, hashes: &[u32]| {
            let member = |(hash, id): (&u32, u64)| PeerHash {
                is_voter: id <= voters,
                ..peer(id, answer(10, 5, *hash))
            };
            let members: Vec<_> = hashes.iter().zip(1..).map(member).collect();
            outvoted(&members)
        };
        assert_eq!(judge(3, &[1, 1, 2, 2]), [3, 4]);
        assert_eq!(judge(3, &[2, 1, 1, 2]), [1, 4]);
        assert_eq!(judge(2, &[2, 1, 2]), [0; 0]);
        assert_eq!(judge(1, &[1, 1, 2]), [3]);
        assert_eq!(judge(1, &[1, 2, 2]), [0; 0]);
    }

    #[test]
    fn a_follower_cannot_be_ahead_of_its_leader() {
        let (before, after) = (answer(10, 5, 1), answer(12, 6, 3));
        let judge = |peers: &[PeerHash]| damaged(1, (&before, &after), peers);
        assert_eq!(judge(&[peer(2, answer(12, 6, 9)), peer(3, answer(11, 5, 1))]), None);
        assert_eq!(judge(&[peer(2, answer(13, 5, 1))]), Some(2));
        assert_eq!(judge(&[peer(2, answer(12, 7, 1))]), Some(2));
        assert_eq!(judge(&[peer(2, answer(12, 5, 1)), peer(3, answer(12, 5, 2))]), Some(3));
        assert_eq!(damaged(1, (&before, &answer(10, 5, 2)), &[]), Some(1));
    }

    #[test]
    fn the_majority_decides_which_compaction_is_right() {
        let local = answer(10, 5, 1);
        let judge = |hashes: &[u32]| {
            let peers = hashes.iter().zip(2..).map(|(hash, id)| peer(id, answer(10, 5, *hash)));
            compaction(1, &local, &peers.collect::<Vec<_>>())
        };
        assert_eq!(judge(&[1, 1]), Verdict::Equal);
        assert_eq!(judge(&[1, 2]), Verdict::Damaged(vec![3]));
        assert_eq!(judge(&[2, 2]), Verdict::Damaged(vec![1]));
        assert_eq!(judge(&[2, 3]), Verdict::Damaged(vec![0]));
        let silent = PeerHash { member_id: 3, is_voter: true, answer: None };
        let peers = [peer(2, answer(10, 5, 1)), silent];
        assert_eq!(compaction(1, &local, &peers), Verdict::Unknown);
    }
}
