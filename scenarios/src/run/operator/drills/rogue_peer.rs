//! The drill in which a peer sends messages that no member of the cluster can have sent.

use detcd_api::etcdserverpb::{PutRequest, StatusRequest};
use detcd_api::peer::*;
use prost::Message;

use super::requests::{accepted, answer};
use super::rogue_snapshots::{self, Snapshot};
use super::{Instructor, PATIENCE, raw, side_effects};
use crate::dice::Dice;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const MESSAGES: usize = 60;
/// The first term or index that a member refuses.
const NUMBER_MAX: u64 = 1 << 62;
/// This header claims that the sender belongs to another cluster with the same id.
const OTHER_LINEAGE: raw::Header<'_> = ("detcd-member", "1/7.7");

/// What a message says about its sender, its recipient and the log.
#[derive(Debug, Clone, Copy)]
struct Claim {
    cluster_id: u64,
    recipient: u64,
    vote: Option<Vote>,
    /// The id of an entry.
    id: LogId,
    has_other_lineage: bool,
}

type Flaw = fn(&mut Claim);

const FLAWS_OF_SENDERS: [Flaw; 8] = [
    |claim| claim.cluster_id ^= 1,
    |claim| claim.recipient ^= 1,
    |claim| claim.has_other_lineage = true,
    |claim| claim.vote = None,
    |claim| claim.vote = claim.vote.map(|vote| Vote { node_id: claim.recipient, ..vote }),
    |claim| claim.vote = claim.vote.map(|vote| Vote { term: u64::MAX, ..vote }),
    |claim| claim.vote = claim.vote.map(|vote| Vote { term: NUMBER_MAX, ..vote }),
    |claim| claim.vote = claim.vote.map(|vote| Vote { committed: !vote.committed, ..vote }),
];
/// Each is applied to the id of a committed entry.
const FLAWS_OF_IDS: [Flaw; 4] = [
    |claim| claim.id.index = u64::MAX,
    |claim| claim.id.index = NUMBER_MAX,
    |claim| claim.id = LogId { term: claim.id.term + 1, index: claim.id.index + 1, ..claim.id },
    |claim| claim.id = LogId { term: claim.id.term - 1, index: 1 << 40, ..claim.id },
];

impl Instructor {
    /// The follower refuses each message, logs each kind of reason, and keeps its leader and its term.
    pub(super) async fn rogue_peer(&mut self) -> Checked {
        self.settle().await?;
        let leader = self.leader_among(2)?;
        if self.plan.tls {
            return Err(Trouble::Unsuitable);
        }
        let follower = *self.dice.pick(&self.followers_of(leader));
        let client = self.connect(follower).await?;
        let status = async || {
            accepted("a put", answer(client.kv().put(PutRequest::new("rogue", ""))).await)?;
            accepted("the status", answer(client.maintenance().status(StatusRequest {})).await)
        };
        let before = status().await?;
        let (header, term, node_id) =
            (before.header.unwrap_or_default(), before.raft_term, before.leader);
        let truth = Claim {
            cluster_id: header.cluster_id,
            recipient: header.member_id,
            vote: Some(Vote { term, node_id, committed: true }),
            id: LogId { term, node_id, index: before.raft_applied_index },
            has_other_lineage: false,
        };
        let connection = self.connect_as_peer(follower).await?;
        let send = async |claim: Claim, (method, message): (&str, Vec<u8>)| {
            let (path, header) = (
                format!("/detcd.peer.v1.Peer/{method}"),
                claim.has_other_lineage.then_some(OTHER_LINEAGE),
            );
            raw::call(&connection, &path, header, message.into(), PATIENCE).await
        };
        // Shows that the flaws alone cause the refusals.
        accepted(
            "a true heartbeat",
            send(truth, ("Append", truth.append().encode_to_vec())).await,
        )?;

        self.members.cluster.observed().tolerate_violations();
        let warnings = sim::log::warnings();
        for _ in 0..MESSAGES {
            let (claim, message) = draw_lie(truth, &mut self.dice);
            let method = message.0;
            let answer = send(claim, message).await;
            let is_refused =
                answer.is_err_and(|status| status.code() != tonic::Code::DeadlineExceeded);
            require(is_refused, || {
                format!("member {follower} does not refuse {method} with {claim:?}")
            })?;
            let warning = claim.warning(truth);
            let is_logged = sim::log::warnings().keys().any(|it| it.starts_with(warning));
            // A damaged snapshot breaks no rule of Raft.
            require(is_logged || method == "Snapshot", || {
                format!("member {follower} does not log {warning:?} for {method} with {claim:?}")
            })?;
        }
        let Claim { cluster_id, recipient, vote, id, .. } = truth;
        let header = SnapshotHeader { vote, meta: None, cluster_id, recipient };
        let send_snapshot = async |flaw: rogue_snapshots::Flaw| {
            let mut snapshot = Snapshot::new(header.clone(), id);
            flaw(&mut snapshot);
            send(truth, ("Snapshot", snapshot.into_chunk().encode_to_vec())).await
        };
        for (case, flaw) in rogue_snapshots::FLAWS {
            require(send_snapshot(flaw).await.is_err(), || {
                format!("member {follower} accepts a snapshot with {case}")
            })?;
        }
        accepted("a valid snapshot", send_snapshot(|_| {}).await)?;
        side_effects::check_repeats(&warnings)?;
        let after = status().await?;
        require((after.leader, after.raft_term) == (node_id, term), || {
            format!("member {follower} loses its leader or its term")
        })
    }
}

/// Returns a claim, and the method and the message that carry it. Each message has one flaw.
fn draw_lie(truth: Claim, dice: &mut Dice) -> (Claim, (&'static str, Vec<u8>)) {
    let mut claim = truth;
    let message = match dice.below(6) {
        0 => {
            claim.vote =
                truth.vote.map(|vote| Vote { term: vote.term + 1, committed: false, ..vote });
            dice.pick(&FLAWS_OF_SENDERS)(&mut claim);
            let Claim { cluster_id, recipient, vote, id, .. } = claim;
            let request = VoteRequest {
                vote,
                last_log_id: Some(id),
                leadership_transfer: true,
                cluster_id,
                recipient,
            };
            (*dice.pick(&["Vote", "PreVote"]), request.encode_to_vec())
        }
        1 => {
            dice.pick(&FLAWS_OF_SENDERS)(&mut claim);
            let Claim { cluster_id, recipient, vote, id, .. } = claim;
            let request = TransferLeaderRequest {
                vote,
                to: truth.recipient,
                last_log_id: Some(id),
                cluster_id,
                recipient,
            };
            ("TransferLeader", request.encode_to_vec())
        }
        2 => ("Snapshot", truth.damaged_snapshot(dice).encode_to_vec()),
        3 => {
            let LogId { term, index, .. } = truth.id;
            let (term, index) = *dice.pick(&[
                (term, index),
                (term, index + 2),
                (term - 1, index + 1),
                (term + 1, index + 1),
            ]);
            let next = LogId { term, index, ..truth.id };
            let prev_log_id = dice.percent(80).then_some(truth.id);
            let entry = Entry {
                log_id: dice.percent(70).then_some(next),
                payload: Some(entry::Payload::Blank(Empty {})),
            };
            (
                "Append",
                AppendRequest { entries: vec![entry], prev_log_id, ..truth.append() }
                    .encode_to_vec(),
            )
        }
        _ => {
            dice.pick(&[&FLAWS_OF_SENDERS[..], &FLAWS_OF_IDS].concat())(&mut claim);
            let mut request = claim.append();
            if dice.percent(50) {
                (request.prev_log_id, request.leader_commit) = (Some(truth.id), Some(claim.id));
            }
            ("Append", request.encode_to_vec())
        }
    };
    (claim, message)
}

impl Claim {
    /// The start of the line that a member logs when it refuses this lie for the first time.
    fn warning(self, truth: Self) -> &'static str {
        if self.cluster_id != truth.cluster_id {
            "request cluster ID mismatch"
        } else if self.recipient != truth.recipient {
            "ignored streaming request; ID mismatch"
        } else if self.has_other_lineage {
            "rejected Raft message from another cluster"
        } else {
            "a member broke Raft's rules"
        }
    }

    fn append(self) -> AppendRequest {
        let Self { cluster_id, recipient, vote, id, .. } = self;
        AppendRequest { vote, prev_log_id: Some(id), cluster_id, recipient, ..Default::default() }
    }

    /// Draws a snapshot chunk with random data. Its checksum is wrong half of the time.
    fn damaged_snapshot(self, dice: &mut Dice) -> SnapshotChunk {
        let Self { cluster_id, recipient, vote, id, .. } = self;
        let meta = SnapshotMeta {
            last_log_id: Some(LogId { index: id.index + 10, ..id }),
            ..Default::default()
        };
        let data: Vec<u8> =
            (0..dice.below(30)).map(|_| *dice.pick(&[0, 0, 0, 1, 4, 255])).collect();
        SnapshotChunk {
            header: dice.percent(90).then_some(SnapshotHeader {
                vote,
                meta: Some(meta),
                cluster_id,
                recipient,
            }),
            offset: u64::from(dice.percent(10)),
            crc: crc32c::crc32c(&data) ^ u32::from(dice.percent(50)),
            data: data.into(),
            last: dice.percent(80),
        }
    }
}
