//! Calls a member's peer port in the name of another member.

use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::*;
use detcd_machine::{Command, Put, Requester};
use detcd_node::raft::codec::encode_command;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, select};
use prost::Message;
use tonic::Status;

use super::{Lab, REACTION, wait};
use crate::run::operator::drills::requests::accepted;
use crate::run::operator::drills::{PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;
use crate::workload::Connection;

/// The methods whose requests name their recipient.
pub(super) const METHODS: [&str; 12] = [
    "Append",
    "Vote",
    "PreVote",
    "Snapshot",
    "TransferLeader",
    "ReadIndex",
    "Forward",
    "LeaseRenew",
    "LeaseTimeToLive",
    "Reconfigure",
    "Hash",
    "Progress",
];
/// No member has this id.
pub(super) const STRANGER: u64 = 7;

/// A connection to a peer port, with the addresses that its requests carry.
#[derive(Clone)]
pub(super) struct Caller {
    connection: Connection,
    pub(super) cluster_id: u64,
    pub(super) recipient: u64,
    pub(super) sender: u64,
    /// Empty for a member that does not know its lineage yet.
    pub(super) lineage: String,
}

impl Lab {
    pub(super) fn cluster_id(&self) -> u64 {
        self.members.cluster.founder_config(1).cluster().expect("founders have valid flags").id
    }

    /// Waits until the member listens for peers.
    pub(super) async fn caller(&self, member: usize, sender: u64) -> Checked<Caller> {
        let end = self.now() + REACTION;
        let mut connected = self.connect_as_peer(member).await;
        while connected.is_err() && self.now() < end {
            wait(10).await;
            connected = self.connect_as_peer(member).await;
        }
        let (cluster_id, recipient) = (self.cluster_id(), self.id(member));
        Ok(Caller { connection: connected?, cluster_id, recipient, sender, lineage: String::new() })
    }

    /// Waits until the member answers its peers.
    pub(super) async fn started_caller(&self, member: usize, sender: u64) -> Checked<Caller> {
        let caller = self.caller(member, sender).await?;
        self.await_answers(&caller).await.map(|()| caller)
    }

    pub(super) async fn await_answers(&self, caller: &Caller) -> Checked {
        let end = self.now() + REACTION;
        while let Err(status) = caller.knock("Progress").await {
            require(self.now() < end, || format!("a member tells its peers {status:?}"))?;
            wait(10).await;
        }
        Ok(())
    }

    /// Prepares to continue the log of a follower in the name of its leader. The cluster must be idle.
    pub(super) async fn stand_in(&self, follower: usize) -> Checked<StandIn> {
        let status = self.status_of(follower).await?;
        let last = LogId { term: status.raft_term, node_id: 0, index: status.raft_index };
        self.members.cluster.observed().tolerate_violations();
        Ok(StandIn {
            caller: self.caller(follower, status.leader).await?,
            vote: Vote { term: status.raft_term, node_id: status.leader, committed: true },
            ends: Shared::new([last; 2]),
        })
    }
}

impl Caller {
    pub(super) fn named(&self, sender: u64, lineage: &str) -> Self {
        Self { sender, lineage: lineage.to_owned(), ..self.clone() }
    }

    pub(super) async fn call<T: Message + Default>(
        &self,
        method: &str,
        request: Vec<u8>,
    ) -> Result<T, Status> {
        let path = format!("/detcd.peer.v1.Peer/{method}");
        let identity = format!("{:x}/{}", self.sender, self.lineage);
        let header = Some(("detcd-member", identity.as_str()));
        let response = raw::call(&self.connection, &path, header, request.into(), PATIENCE).await?;
        T::decode(response).map_err(|error| Status::unknown(error.to_string()))
    }

    pub(super) async fn describe(&self, linearizable: bool) -> Checked<DescribeReply> {
        let request = DescribeRequest { sender: self.sender, linearizable };
        accepted("a description", self.call("Describe", request.encode_to_vec()).await)
    }

    /// Whether the member grants its vote in `term` to a candidate with a longer log, whom the leader has chosen.
    pub(super) async fn gets_vote(&self, term: u64) -> Checked<bool> {
        let request = VoteRequest {
            vote: Some(Vote { term, node_id: self.sender, committed: false }),
            last_log_id: Some(LogId { term: 1, node_id: 0, index: 2 }),
            leadership_transfer: true,
            cluster_id: self.cluster_id,
            recipient: self.recipient,
        };
        let response = self.call::<VoteResponse>("Vote", request.encode_to_vec()).await;
        Ok(accepted("a vote request", response)?.granted)
    }

    pub(super) async fn knock(&self, method: &str) -> Result<(), Status> {
        self.call(method, self.request(method)).await
    }

    /// A request that changes neither the term nor the membership. The snapshot has a wrong checksum.
    pub(super) fn request(&self, method: &str) -> Vec<u8> {
        let Self { cluster_id, recipient, sender, .. } = *self;
        let committed = !method.ends_with("Vote");
        let vote = Some(Vote { term: 0, node_id: sender, committed });
        match method {
            "Append" => {
                AppendRequest { vote, cluster_id, recipient, ..Default::default() }.encode_to_vec()
            }
            "Vote" | "PreVote" => {
                VoteRequest { vote, cluster_id, recipient, ..Default::default() }.encode_to_vec()
            }
            "Snapshot" => {
                let meta = Some(SnapshotMeta::default());
                let header = Some(SnapshotHeader { vote, meta, cluster_id, recipient });
                SnapshotChunk { header, crc: 1, ..Default::default() }.encode_to_vec()
            }
            "TransferLeader" => {
                TransferLeaderRequest { vote, to: sender, last_log_id: None, cluster_id, recipient }
                    .encode_to_vec()
            }
            "ReadIndex" => {
                ReadIndexRequest { cluster_id, recipient, sender, vote: None }.encode_to_vec()
            }
            "Forward" => self.forward(&Command::Put(Put { key: "a".into(), ..Put::default() })),
            "LeaseRenew" => LeaseRenewRequest { id: 1, cluster_id, recipient }.encode_to_vec(),
            "LeaseTimeToLive" => {
                LeaseTimeToLiveRequest { id: 1, keys: false, cluster_id, recipient }.encode_to_vec()
            }
            "Reconfigure" => {
                let change = Some(reconfigure_request::Change::Promote(1));
                ReconfigureRequest { cluster_id, recipient, sender, change }.encode_to_vec()
            }
            "Hash" => HashRequest { cluster_id, recipient, revision: 0 }.encode_to_vec(),
            "Progress" => ProgressRequest { cluster_id, recipient }.encode_to_vec(),
            _ => unreachable!("{method} is not in `METHODS`"),
        }
    }

    pub(super) fn forward(&self, command: &Command) -> Vec<u8> {
        let Self { cluster_id, recipient, sender, .. } = *self;
        let command = encode_command(&Requester::Member, command);
        ForwardRequest { command, cluster_id, recipient, sender, id: 0 }.encode_to_vec()
    }
}

/// Sends a leader's appends to one follower.
pub(super) struct StandIn {
    pub(super) caller: Caller,
    pub(super) vote: Vote,
    /// The follower's last entry, and the last committed one.
    ends: Shared<[LogId; 2]>,
}

impl StandIn {
    pub(super) fn next_id(&self) -> LogId {
        let [last, _] = *self.ends.lock();
        LogId { index: last.index + 1, ..last }
    }

    pub(super) async fn send(&self, entries: Vec<Entry>) -> Result<AppendResponse, Status> {
        let [last, committed] = *self.ends.lock();
        let request = AppendRequest {
            vote: Some(self.vote),
            prev_log_id: Some(last),
            entries,
            leader_commit: Some(committed),
            cluster_id: self.caller.cluster_id,
            recipient: self.caller.recipient,
        };
        self.caller.call("Append", request.encode_to_vec()).await
    }

    async fn expect_match(&self, entries: Vec<Entry>) -> Checked {
        let given = accepted("an append", self.send(entries).await)?.result;
        require(matches!(given, Some(Answer::Matched(_))), || format!("an append gives {given:?}"))
    }

    pub(super) async fn heartbeat(&self) -> Checked {
        self.expect_match(Vec::new()).await
    }

    /// Appends an entry, but does not commit it.
    pub(super) async fn append(&self, payload: Payload) -> Checked {
        let id = self.next_id();
        self.expect_match(vec![Entry { log_id: Some(id), payload: Some(payload) }]).await?;
        self.ends.lock()[0] = id;
        Ok(())
    }

    pub(super) async fn commit(&self) -> Checked {
        let [last, _] = *self.ends.lock();
        self.ends.lock()[1] = last;
        self.heartbeat().await
    }

    /// Sends heartbeats until `work` ends.
    pub(super) async fn during<T>(&self, work: BoxFuture<'_, Checked<T>>) -> Checked<T> {
        self.heartbeat().await?;
        let beating = async {
            loop {
                wait(100).await;
                self.heartbeat().await?;
            }
        };
        let (Either::Left((result, _)) | Either::Right((result, _))) =
            select(work, beating.boxed()).await;
        result
    }
}
