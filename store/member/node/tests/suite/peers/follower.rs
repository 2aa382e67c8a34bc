//! How a follower answers a leader's requests, including those that no leader can have sent.

use std::time::Duration;

use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::{AppendRequest, Entry, LogId, Vote};
use detcd_machine::{Command, Put, Requester};
use detcd_node::config::Config;
use detcd_node::raft::codec::encode_command;
use detcd_node::raft::plausibility::NUMBER_MAX;
use sim::disk::Stall;
use sim::random::dice::Dice;
use tonic::Code;

use super::scripted_peer::{BLANK, ScriptedPeer, entry, matched, membership};
use super::{PATIENCE, simulate, simulate_with};
use crate::operator::*;

/// Shows whether a response has waited for the disk.
const SLOW_SYNC: Duration = Duration::from_millis(50);

/// The log of a series of leaders. It begins with the cluster's last entry, and each later entry puts its own key.
struct Model<'a> {
    peer: ScriptedPeer<'a>,
    log: Vec<Entry>,
    /// A place in `log`.
    committed: usize,
}

fn key_of(id: LogId) -> String {
    format!("{:04}/{}", id.index, id.term)
}

impl Model<'_> {
    fn id(&self, place: usize) -> LogId {
        self.log[place].log_id.unwrap()
    }

    /// Sends the entries after the place `from` up to `to` in one or more requests. A last request may leave a gap.
    async fn send(&self, mut from: usize, to: usize, dice: &mut Dice) {
        let (mut requests, mut due) = (Vec::new(), Vec::new());
        while from < to || requests.is_empty() {
            let end = to.min(from + 1 + dice.index(4));
            requests.push(self.peer.append_request(self.id(from), &self.log[from + 1..=end]));
            due.push(matched(self.id(end)));
            from = end;
        }
        if dice.percent(20) {
            requests.push(self.peer.append_request(self.peer.next_id(), &[]));
            due.push(Answer::Conflict(self.peer.next_id()));
        }
        assert_eq!(self.peer.pipeline(&requests).await, Ok(due));
    }

    async fn replicate(&mut self, count: usize, dice: &mut Dice) {
        let from = self.log.len() - 1;
        self.peer.last.set(self.id(from));
        for _ in 0..count {
            let (id, value) = (self.peer.next_id(), vec![0; *dice.pick(&[0, 100, 900])].into());
            let put = Command::Put(Put { key: key_of(id).into(), value, ..Put::default() });
            self.log.push(entry(id, Payload::Command(encode_command(&Requester::Anonymous, &put))));
            self.peer.last.set(id);
        }
        self.send(from, from + count, dice).await;
    }

    /// The next leader may lack uncommitted entries.
    async fn change_leader(&mut self, dice: &mut Dice) {
        self.peer.vote.term += 1;
        self.log.truncate(self.committed + 1 + dice.index(self.log.len() - self.committed));
        self.replicate(dice.index(5), dice).await;
    }

    async fn commit(&mut self, op: &Operator, dice: &mut Dice) {
        self.committed += dice.index(self.log.len() - self.committed);
        self.peer.committed.set(Some(self.id(self.committed)));
        self.peer.heartbeat().await;
        let due = Vec::from_iter((1..=self.committed).map(|place| key_of(self.id(place))));
        let keys = || op.look(2, usize::MAX).into_iter().flat_map(|view| view.keys);
        let has_applied = || Vec::from_iter(keys().map(|it| it.key)) == due;
        assert!(within(PATIENCE, has_applied).await, "{:?}, not {due:?}", Vec::from_iter(keys()));
    }

    async fn cut_power(&self, op: &Operator) {
        op.power_loss(2);
        op.restart(2);
        self.peer.await_start().await;
        let (mut deposed, term) = (self.peer.clone(), self.peer.vote.term);
        (deposed.vote.term, deposed.committed) = (term - 1, None.into());
        let answers = deposed.pipeline(&[deposed.append_request(self.id(0), &[])]).await.unwrap();
        assert!(matches!(answers[..], [Answer::HigherVote(it)] if it.term == term), "{answers:?}");
    }
}

#[test]
fn a_follower_keeps_what_it_acknowledges_and_applies_what_is_committed() {
    let configure = |it: &mut Config, seed: u64| {
        let choice = |bit: u64| (seed >> bit & 1) as usize;
        (it.election_timeout_ms, it.heartbeat_interval_ms) = (2_000, 400);
        (it.snapshot_count, it.snapshot_catchup_entries) = ([4, 1_000][choice(0)], 1);
        (it.wal_segment_bytes, it.sizes.log_cache_bytes) = ([1 << 10, 1 << 16][choice(1)], 4 << 10);
        it.sizes.pending_bytes = [2 << 10, 1 << 20][choice(2)];
    };
    simulate_with(0..8, configure, async |op, dice| {
        let peer = ScriptedPeer::replacing_leader(op).await;
        let mut model = Model { log: vec![entry(peer.last.get(), BLANK)], peer, committed: 0 };
        model.change_leader(dice).await;
        for _ in 0..120 {
            match dice.weighted(&[10, 5, 4, 2, 2, 1]) {
                0 => model.replicate(dice.index(7), dice).await,
                1 => model.change_leader(dice).await,
                2 => model.commit(op, dice).await,
                3 => {
                    // A late copy of a request must remove no entry.
                    let to = dice.index(model.log.len());
                    model.send(to.saturating_sub(dice.index(5)), to, dice).await;
                }
                4 => model.cut_power(op).await,
                _ => {
                    let stall = Stall::new(SLOW_SYNC, "wal");
                    op.host(2).disk().set_faults_for(2 * SLOW_SYNC, |it| it.sync_stalls = stall);
                    model.change_leader(dice).await;
                    model.cut_power(op).await;
                }
            }
            model.peer.heartbeat().await;
        }
    });
}

/// Each request has one flaw. The peer's last entry must be committed.
fn impossible_appends(peer: &ScriptedPeer<'_>, all: [u64; 3]) -> Vec<AppendRequest> {
    let (last, term) = (peer.last.get(), peer.vote.term);
    let id = |term, distance| LogId { term, node_id: 0, index: last.index + distance };
    let heartbeat = peer.append_request(last, &[]);
    let at = |index| LogId { index, ..last };
    let mut requests = Vec::new();
    for id in [id(term + 1, 1), id(last.term - 1, 9), id(term, 0), at(NUMBER_MAX), at(u64::MAX)] {
        requests.push(peer.append_request(id, &[]));
        requests.push(AppendRequest { leader_commit: Some(id), ..heartbeat.clone() });
    }
    for second in [id(term - 1, 2), id(term + 1, 2), id(term, 1), id(term, 3)] {
        requests.push(peer.append_request(last, &[id(term, 1), second].map(|it| entry(it, BLANK))));
    }
    let first = entry(id(term, 1), BLANK);
    requests.push(peer.append_request(last, &[entry(id(term, 2), BLANK)]));
    requests.push(peer.append_request(last, &[Entry { log_id: None, ..first.clone() }]));
    requests.push(AppendRequest { prev_log_id: None, entries: vec![first], ..heartbeat });
    let memberships = [
        membership(&[&all], &all[1..]),
        membership(&[&all[1..], &all], &all[1..]),
        membership(&[&all, &[]], &all),
        membership(&[&[]], &[]),
    ];
    let entries = memberships.map(|it| entry(id(term, 1), Payload::Membership(it)));
    requests.extend(entries.map(|entry| peer.append_request(last, &[entry])));
    requests
}

#[test]
fn an_impossible_request_is_refused_and_changes_nothing() {
    simulate(0..1, async |op, _| {
        let mut peer = ScriptedPeer::replacing_leader(op).await;
        let before = op.look(2, 0).unwrap().raft;
        peer.vote.term += 2;
        for method in ["Append", "Vote", "PreVote", "Snapshot", "TransferLeader"] {
            let valid = Vote { committed: !method.ends_with("Vote"), ..peer.vote };
            for vote in [
                None,
                Some(Vote { node_id: peer.recipient, ..valid }),
                Some(Vote { term: NUMBER_MAX, ..valid }),
                Some(Vote { term: u64::MAX, ..valid }),
                Some(Vote { committed: !valid.committed, ..valid }),
            ] {
                let answer = peer.send(method, vote).await.map_err(|it| it.code());
                assert_eq!(answer, Err(Code::InvalidArgument), "{method} with {vote:?}");
            }
        }
        for request in impossible_appends(&peer, [1, 2, 3].map(|member| op.id(member))) {
            let answer = peer.pipeline(std::slice::from_ref(&request)).await;
            assert_eq!(answer, Err(Code::InvalidArgument), "{request:?}");
        }
        let after = op.look(2, 0).unwrap().raft;
        assert_eq!((after.term, after.last), (before.term, before.last));
        peer.append(BLANK).await;
    });
}
