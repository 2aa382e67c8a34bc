//! Compares the checks of peer messages with Raft's rules, for every combination of small terms and indexes.

use detcd_api::peer::*;
use detcd_raft::codec::{error_from_peer, error_to_peer};
use detcd_raft::leader_ops::LeaderError;
use detcd_raft::plausibility::{NUMBER_MAX, Receiver};

const OWN_ID: u64 = 1;

fn id(term: u64, index: u64) -> LogId {
    LogId { term, node_id: 0, index }
}

fn snapshot(
    vote: Option<Vote>,
    [last_log_id, membership_log_id]: [Option<LogId>; 2],
) -> SnapshotHeader {
    let meta = Some(SnapshotMeta { last_log_id, membership_log_id, ..Default::default() });
    SnapshotHeader { vote, meta, ..Default::default() }
}

#[test]
fn a_sender_is_another_member_with_a_possible_term_and_only_a_candidate_is_not_elected() {
    let receiver = Receiver { id: OWN_ID, term: 3, committed: None };
    let mut votes = vec![None];
    for term in [1, 3, NUMBER_MAX - 1, NUMBER_MAX] {
        for (node_id, committed) in [(OWN_ID, false), (OWN_ID, true), (2, false), (2, true)] {
            votes.push(Some(Vote { term, node_id, committed }));
        }
    }
    for vote in votes {
        let accepted = [
            receiver.check_vote(&VoteRequest { vote, ..Default::default() }),
            receiver.check_append(&AppendRequest { vote, ..Default::default() }),
            receiver.check_transfer(&TransferLeaderRequest { vote, ..Default::default() }),
            receiver.check_snapshot(&snapshot(vote, [None; 2])),
            receiver.check_snapshot(&SnapshotHeader { vote, ..Default::default() }),
        ]
        .map(|it| it.is_ok());
        let role =
            vote.filter(|it| it.node_id != OWN_ID && it.term < NUMBER_MAX).map(|it| it.committed);
        let leads = role == Some(true);
        assert_eq!(accepted, [role == Some(false), leads, leads, leads, false], "{vote:?}");
    }
}

/// Whether the leader's log can have all these ids. Unless the leader is deposed, it also has the committed entry.
fn is_possible(receiver: &Receiver, leader: Vote, ids: &[Option<LogId>]) -> bool {
    let own = ids.iter().flatten();
    let committed = receiver.committed.filter(|_| leader.term >= receiver.term);
    let mut log: Vec<_> = own.clone().chain(&committed).map(|it| (it.index, it.term)).collect();
    log.sort_unstable();
    log.dedup();
    own.clone().all(|it| it.term <= leader.term && it.index < NUMBER_MAX)
        && log.is_sorted_by(|one, next| one.0 < next.0 && one.1 <= next.1)
}

fn check_logs(receiver: &Receiver, leader: Vote) {
    let indexes = [0, 1, 2, 3, NUMBER_MAX - 1, NUMBER_MAX];
    let ids = (1..=4).flat_map(|term| indexes.map(|index| Some(id(term, index))));
    let (ids, vote): (Vec<_>, _) = (ids.chain([None]).collect(), Some(leader));
    for pair in ids.iter().flat_map(|one| ids.iter().map(|other| [*one, *other])) {
        let ([prev_log_id, leader_commit], is_valid) = (pair, is_possible(receiver, leader, &pair));
        let mut request = AppendRequest { vote, prev_log_id, leader_commit, ..Default::default() };
        assert_eq!(receiver.check_append(&request).is_ok(), is_valid, "{receiver:?} {request:?}");
        assert_eq!(receiver.check_snapshot(&snapshot(vote, pair)).is_ok(), is_valid, "{pair:?}");
        for &log_id in &ids {
            let is_valid = log_id
                .is_some_and(|it| it.index == prev_log_id.map_or(0, |it| it.index + 1))
                && is_possible(receiver, leader, &[prev_log_id, log_id, leader_commit]);
            request.entries = vec![Entry { log_id, payload: None }];
            let is_accepted = receiver.check_append(&request).is_ok();
            assert_eq!(is_accepted, is_valid, "{receiver:?} {request:?}");
        }
    }
}

#[test]
fn entries_and_snapshots_are_accepted_exactly_if_a_leaders_log_can_have_them() {
    for committed in [None, Some(id(2, 2))] {
        let receiver = Receiver { id: OWN_ID, term: 3, committed };
        (2..=4).for_each(|term| check_logs(&receiver, Vote { term, node_id: 2, committed: true }));
    }
}

#[test]
fn a_stop_or_an_unknown_error_of_the_leader_leaves_the_outcome_unknown() {
    use LeaderError::{LeadershipLost, NoQuorum, NotLeader, Stopped, TooManyRequests};
    let sent = [NotLeader, NoQuorum, TooManyRequests, LeadershipLost, Stopped]
        .map(|it| error_to_peer(&it).into());
    let received: Vec<_> = sent.into_iter().chain([99]).map(error_from_peer).collect();
    let due =
        [NotLeader, NoQuorum, TooManyRequests, LeadershipLost, LeadershipLost, LeadershipLost];
    assert_eq!(received, due);
}
