//! Gives the checks of peer messages every combination of small terms and indexes, and compares them with Raft's rules.

use detcd_api::peer::*;
use detcd_node::raft::codec::{error_from_peer, error_to_peer};
use detcd_node::raft::leader_ops::LeaderError;
use detcd_node::raft::plausibility::{NUMBER_MAX, Receiver};

use super::lives::verify;
use crate::run::operator::mistakes::Checked;

const OWN_ID: u64 = 1;

pub(super) fn check() -> Checked {
    for committed in [None, Some(id(2, 2))] {
        let receiver = Receiver { id: OWN_ID, term: 3, committed };
        check_senders(&receiver)?;
        for term in 2..=4 {
            check_logs(&receiver, Vote { term, node_id: 2, committed: true })?;
        }
    }
    check_errors()
}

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

/// The sender must be another member with a possible term. Only a candidate's vote may be uncommitted.
fn check_senders(receiver: &Receiver) -> Checked {
    let mut votes = vec![None];
    for term in [1, 3, NUMBER_MAX - 1, NUMBER_MAX] {
        for (node_id, committed) in [(OWN_ID, false), (OWN_ID, true), (2, false), (2, true)] {
            votes.push(Some(Vote { term, node_id, committed }));
        }
    }
    votes.into_iter().try_for_each(|vote| {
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
        verify(accepted == [role == Some(false), leads, leads, leads, false], || {
            format!("the messages of {vote:?} are accepted: {accepted:?}")
        })
    })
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

fn check_logs(receiver: &Receiver, leader: Vote) -> Checked {
    let indexes = [0, 1, 2, 3, NUMBER_MAX - 1, NUMBER_MAX];
    let ids = (1..=4).flat_map(|term| indexes.map(|index| Some(id(term, index))));
    let (ids, vote): (Vec<_>, _) = (ids.chain([None]).collect(), Some(leader));
    for (&prev_log_id, &leader_commit) in
        ids.iter().flat_map(|one| ids.iter().map(move |it| (one, it)))
    {
        let mut request = AppendRequest { vote, prev_log_id, leader_commit, ..Default::default() };
        let pair = [prev_log_id, leader_commit];
        let accepted =
            [receiver.check_append(&request), receiver.check_snapshot(&snapshot(vote, pair))];
        verify(accepted.map(|it| it.is_ok()) == [is_possible(receiver, leader, &pair); 2], || {
            format!("{receiver:?} answers {accepted:?} to {pair:?} from {leader:?}")
        })?;
        for &log_id in &ids {
            let next = prev_log_id.map_or(0, |it| it.index + 1);
            let is_due = log_id.is_some_and(|it| it.index == next)
                && is_possible(receiver, leader, &[prev_log_id, log_id, leader_commit]);
            request.entries = vec![Entry { log_id, payload: None }];
            let accepted = receiver.check_append(&request);
            verify(accepted.is_ok() == is_due, || {
                format!("{receiver:?} answers {accepted:?} to {request:?}")
            })?;
        }
    }
    Ok(())
}

/// A follower learns why the leader has refused a request. After a stop or an unknown error, the outcome is unknown.
fn check_errors() -> Checked {
    use LeaderError::{LeadershipLost, NoQuorum, NotLeader, Stopped, TooManyRequests};
    let sent = [NotLeader, NoQuorum, TooManyRequests, LeadershipLost, Stopped]
        .map(|it| error_to_peer(&it).into());
    let received: Vec<_> = sent.into_iter().chain([99]).map(error_from_peer).collect();
    let due =
        [NotLeader, NoQuorum, TooManyRequests, LeadershipLost, LeadershipLost, LeadershipLost];
    verify(received == due, || format!("the leader's errors arrive as {received:?}"))
}
