//! Plays the peers of one member. Each message has only one right answer.

use std::time::Duration;

use detcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest};
use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::*;
use detcd_node::grpc::Channel;
use futures_util::{FutureExt, StreamExt, stream};
use openraft_rt::AsyncRuntime;
use prost::Message;
use serde_json::Value;
use sim::SimRuntime;
use sim::log::Transcript;
use tonic::{Code, Status};

use super::{Experiment, Lab, REACTION, settings, wait};
use crate::run::operator::drills::requests::{accepted, answer, next_message, succeed, urls};
use crate::run::operator::drills::rogue_snapshots::Snapshot;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const MEMBERSHIPS: Experiment = Experiment {
    name: "incomplete memberships",
    settings: |_| settings(3, |_| {}),
    perform: |lab| incomplete_memberships(lab).boxed(),
};
pub(super) const READ_INDEXES: Experiment = Experiment {
    name: "votes in read requests",
    settings: |dice| settings(*dice.pick(&[3, 3, 4]), |it| it.election_timeout_ms = 2_000),
    perform: |lab| read_indexes(lab).boxed(),
};
pub(super) const PRE_VOTES: Experiment = Experiment {
    name: "pre-votes",
    settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
    perform: |lab| pre_votes(lab).boxed(),
};
pub(super) const OUTDATED_SNAPSHOTS: Experiment = Experiment {
    name: "outdated snapshots",
    settings: |_| settings(3, |_| {}),
    perform: |lab| outdated_snapshot(lab).boxed(),
};
pub(super) const STRANGERS: Experiment = Experiment {
    name: "strangers",
    settings: |_| settings(1, |_| {}),
    perform: |lab| stranger(lab).boxed(),
};
pub(super) const MUTE_VOTERS: Experiment = Experiment {
    name: "voters that never follow",
    settings: |_| settings(3, |it| it.enable_console = true),
    perform: |lab| mute_voters(lab).boxed(),
};

/// A connection to the peer port of a member, with the member's state at its opening.
struct Line {
    peer: PeerClient<Channel>,
    cluster_id: u64,
    recipient: u64,
    /// The vote for the member's leader.
    vote: Vote,
    last: LogId,
}

impl Lab {
    async fn line_to(&self, member: usize) -> Checked<Line> {
        // All entries reach the member meanwhile.
        wait(500).await;
        let status = self.status_of(member).await?;
        let channel = self.client.connect_as_peer(member).await.map_err(|_| Trouble::Unsuitable)?;
        self.members.cluster.observed().tolerate_violations();
        Ok(Line {
            peer: PeerClient::with_origin(channel, http::Uri::from_static("http://member")),
            cluster_id: status.header.unwrap_or_default().cluster_id,
            recipient: self.id(member),
            vote: Vote { term: status.raft_term, node_id: status.leader, committed: true },
            last: LogId { term: status.raft_term, node_id: 0, index: status.raft_index },
        })
    }

    /// Leaves only the follower 2 running.
    async fn line_to_orphan(&self) -> Checked<Line> {
        self.ready().await?;
        let line = self.line_to(2).await?;
        [3, 1].into_iter().for_each(|member| self.members.cluster.kill(member));
        Ok(line)
    }
}

impl Line {
    /// Sends and commits one entry after the last one. Without a payload, it sends a heartbeat.
    async fn append(&mut self, payload: Option<Payload>) -> Result<Option<Answer>, Status> {
        let next = LogId { term: self.vote.term, index: self.last.index + 1, ..self.last };
        let entry = payload.map(|it| Entry { log_id: Some(next), payload: Some(it) });
        let request = AppendRequest {
            vote: Some(self.vote),
            prev_log_id: Some(self.last),
            leader_commit: entry.as_ref().map(|_| next),
            entries: entry.into_iter().collect(),
            cluster_id: self.cluster_id,
            recipient: self.recipient,
        };
        let mut responses = answer(self.peer.append(stream::iter([request])).boxed()).await?;
        Ok(next_message(&mut responses).await?.and_then(|response| response.result))
    }

    async fn expect_match(&mut self, payload: Option<Payload>) -> Checked {
        let given = accepted("an append", self.append(payload).await)?;
        require(matches!(given, Some(Answer::Matched(_))), || format!("an append gives {given:?}"))
    }

    fn candidacy(&self, node_id: u64) -> VoteRequest {
        VoteRequest {
            vote: Some(Vote { term: self.vote.term + 1, node_id, committed: false }),
            last_log_id: Some(self.last),
            leadership_transfer: false,
            cluster_id: self.cluster_id,
            recipient: self.recipient,
        }
    }
}

fn expect_code<T: std::fmt::Debug>(case: &str, given: Result<T, Status>, due: Code) -> Checked {
    require(given.as_ref().is_err_and(|it| it.code() == due), || {
        format!("{case} gives {given:?} instead of {due:?}")
    })
}

/// Each voter needs a node, and each set needs a voter.
async fn incomplete_memberships(lab: Lab) -> Checked {
    let mut line = lab.line_to_orphan().await?;
    let all = [1, 2, 3].map(|member| lab.id(member));
    let cases: [(&[&[u64]], &[u64]); 5] = [
        (&[&all], &[]),
        (&[&all], &all[1..]),
        (&[&all[1..], &all], &all[1..]),
        (&[&all, &[]], &all),
        (&[&[]], &[]),
    ];
    for (sets, nodes) in cases {
        let given = line.append(Some(membership(sets, nodes))).await;
        expect_code(&format!("{sets:x?} with the nodes {nodes:x?}"), given, Code::InvalidArgument)?;
    }
    line.expect_match(Some(membership(&[&all], &all))).await
}

fn membership(sets: &[&[u64]], nodes: &[u64]) -> Payload {
    let node = |id: &u64| MemberNode { id: *id, peer_urls: urls(1), awaits_vote: false };
    Payload::Membership(Membership {
        configs: sets.iter().map(|ids| VoterSet { ids: ids.to_vec() }).collect(),
        nodes: nodes.iter().map(node).collect(),
    })
}

/// A leader that is cut off grants a read index only if it forms a quorum with a sender that still follows it.
async fn read_indexes(mut lab: Lab) -> Checked {
    const LIMIT: Duration = Duration::from_millis(40);
    lab.ready().await?;
    let Line { mut peer, cluster_id, recipient, vote: own, last } = lab.line_to(1).await?;
    lab.members.cluster.isolate(1);
    let votes = [
        None,
        Some(own),
        Some(Vote { term: own.term + 1, ..own }),
        Some(Vote { term: own.term - 1, ..own }),
        Some(Vote { node_id: lab.id(3), ..own }),
        Some(Vote { committed: false, ..own }),
    ];
    let senders = [lab.id(2), recipient, 7];
    let cases = senders.into_iter().flat_map(|sender| votes.map(|vote| (sender, vote))).collect();
    for (sender, vote) in lab.dice.shuffled(cases) {
        let request = ReadIndexRequest { cluster_id, recipient, sender, vote };
        let reply = SimRuntime::timeout(LIMIT, peer.read_index(request).boxed()).await;
        let given = reply.ok().and_then(|reply| match reply.ok()?.into_inner().result? {
            read_index_reply::Result::Index(index) => Some(index),
            read_index_reply::Result::Error(_) => None,
        });
        let is_quorum = lab.members.count() == 3 && sender == senders[0] && vote == Some(own);
        require(given == is_quorum.then_some(last.index), || {
            format!("the leader {own:x?} answers {given:?} to {request:x?}")
        })?;
    }
    Ok(())
}

/// A follower refuses pre-votes while it hears from its leader, even after it has taken that leader for dead.
async fn pre_votes(mut lab: Lab) -> Checked {
    let mut line = lab.line_to_orphan().await?;
    wait(100).await;
    // The leader's port accepts connections again.
    lab.impersonate(1, |_, _| Vec::new());
    wait(100).await;
    // A follower refuses pre-votes for 600 ms after a heartbeat.
    for (silence, is_due) in lab.dice.shuffled(vec![(0, false), (200, false), (800, true)]) {
        line.expect_match(None).await?;
        wait(silence).await;
        let request = line.candidacy(lab.id(3));
        let is_granted = match answer(line.peer.pre_vote(request).boxed()).await {
            Err(status) if status.message().contains("still hears from its leader") => false,
            given => accepted("a pre-vote", given)?.granted,
        };
        require(is_granted == is_due, || {
            format!("{silence} ms after a heartbeat, a follower grants a pre-vote: {is_granted}")
        })?;
    }
    Ok(())
}

/// The follower commits an entry during a transfer, and the snapshot contradicts that entry.
async fn outdated_snapshot(lab: Lab) -> Checked {
    let (mut line, transcript) = (lab.line_to_orphan().await?, Transcript::begin());
    let Line { cluster_id, recipient, vote, last, .. } = line;
    // The sender has joined while the follower was away.
    let sender = Vote { term: vote.term + 5, node_id: 7, committed: true };
    let header = SnapshotHeader { vote: Some(sender), meta: None, cluster_id, recipient };
    let first = Snapshot::new(header, LogId { index: last.index + 20, ..last }).into_chunk();
    let end = SnapshotChunk { offset: first.data.len() as u64, last: true, ..Default::default() };
    let chunks = stream::iter([SnapshotChunk { last: false, ..first }])
        .chain(stream::once(wait(300).map(|()| end)));
    let mut peer = line.peer.clone();
    let committing = async {
        wait(100).await;
        line.vote.term += 1;
        line.expect_match(Some(Payload::Blank(Empty {}))).await
    };
    let (installed, committed) =
        tokio::join!(biased; answer(peer.snapshot(chunks).boxed()), committing);
    committed?;
    expect_code("a snapshot that contradicts a commit", installed, Code::InvalidArgument)?;
    // The follower logs this line when it accepts the first chunk. Start scripts wait for the line.
    let lines = transcript.lines("established TCP streaming connection");
    require(lines.iter().any(|line| line["remote-peer-id"] == "7"), || {
        format!("the follower logs only {lines:?} for the sender of a snapshot")
    })
}

/// The only voter knows every member, so it refuses an unknown sender. If the voter has never removed a member, it
/// assumes that it has lost its data, and stops serving.
async fn stranger(mut lab: Lab) -> Checked {
    let mut cluster = lab.ready().await?.cluster();
    wait(500).await;
    let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: true };
    let id = succeed("an addition", cluster.member_add(add)).await?.member.unwrap_or_default().id;
    let has_removed = lab.dice.percent(50);
    if has_removed {
        succeed("a removal", cluster.member_remove(MemberRemoveRequest { id })).await?;
    }
    let mut line = lab.line_to(1).await?;
    let request = line.candidacy(7);
    let given = answer(line.peer.pre_vote(request).boxed()).await;
    expect_code("a stranger's pre-vote", given, Code::FailedPrecondition)?;
    if has_removed {
        wait(500).then(|()| lab.await_service(1)).await
    } else {
        lab.await_fence(1).await
    }
}

/// The peers elect member 1, and then fail all its requests. Member 1 must report no leader after two election timeouts.
async fn mute_voters(lab: Lab) -> Checked {
    lab.ready().await?;
    lab.impersonate(3, |_, _| Vec::new());
    wait(100).await;
    let console = serde_json::from_str::<Value>(&lab.get(1, "/console/members").await?);
    let rows = console.unwrap_or_default()["members"].as_array().cloned().unwrap_or_default();
    let timed = rows.iter().filter(|row| !row["round_trip_ms"].is_null()).count();
    require(timed == 2, || format!("with one failing peer, the console shows {rows:?}"))?;

    lab.members.cluster.kill(1);
    for member in [2, 3] {
        lab.impersonate(member, |method, request| {
            let is_vote = method.name().ends_with("Vote");
            let request = is_vote.then(|| request.transcode_to::<VoteRequest>().ok()).flatten();
            let grant = |it: VoteRequest| {
                // A pre-vote leaves the voter in its term.
                let earlier = u64::from(method.name() == "PreVote");
                let vote = it.vote.map(|vote| Vote { term: vote.term - earlier, ..vote });
                VoteResponse { vote, last_log_id: it.last_log_id, granted: true }.encode_to_vec()
            };
            request.into_iter().map(grant).collect()
        });
    }
    lab.members.cluster.restart(1);
    let leads = within(REACTION, || lab.members.status(1).is_leader).await;
    require(leads, || "all votes do not elect a member".to_owned())?;
    let (begin, patience) = (lab.now(), 2 * lab.plan.election_timeout);
    while lab.connect(1).await.is_err() && lab.now() < begin + REACTION {
        wait(20).await;
    }
    lab.status_of(1).await?;
    SimRuntime::sleep(patience + lab.plan.heartbeat).await;
    let leader = lab.status_of(1).await?.leader;
    require(leader == 0, || "a leader that nobody follows reports itself".to_owned())
}
