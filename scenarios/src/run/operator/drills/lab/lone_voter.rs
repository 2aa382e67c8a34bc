//! Sends random vote requests and heartbeats to a founder that has no log entries. The founder may also lose power.
//!
//! The drill sends the messages of members 2 and 3. A model of Raft's rules gives the answers.

use detcd_api::peer::*;
use detcd_machine::{Command, MemberAttributes, Put, Txn, TxnOp};
use detcd_node::observer::Observation;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;
use tonic::Code;

use super::founding::HESITATION;
use super::{Experiment, Lab, REACTION, settings};
use crate::run::operator::drills::requests::accepted;
use crate::run::operator::drills::{PATIENCE, POLL, raw, within};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "founders without entries",
    settings: |_| settings(3, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

/// Higher than any term that the founders reach by themselves.
const FIRST_TERM: u64 = 5;
const STEPS: usize = 20;
/// The first messages are vote requests.
const STEPS_WITHOUT_LEADER: usize = 6;

impl Lab {
    fn has_known_leader(&self, member: usize) -> bool {
        let records = self.members.records().into_iter().filter(|it| it.member == member);
        records.map(|it| it.observation).any(|it| matches!(it, Observation::Acknowledged { .. }))
    }

    /// Member 1 has no lineage and does not lead. It must say so at once, so that its peers can ask another member.
    async fn expect_no_leadership(&self) -> Checked {
        let (caller, error) = (self.caller(1, self.id(2)).await?, PeerError::NotLeader.into());
        let name = MemberAttributes { id: self.id(2), name: "n2".into(), client_urls: Vec::new() };
        for request in [caller.request("Forward"), caller.forward(&Command::SetMember(name))] {
            let given: ForwardReply = accepted("Forward", caller.call("Forward", request).await)?;
            require(given.result == Some(forward_reply::Result::Error(error)), || {
                format!("a member that does not lead answers a command with {given:?}")
            })?;
        }
        let given = caller.call("Reconfigure", caller.request("Reconfigure")).await;
        let given: ReconfigureReply = accepted("Reconfigure", given)?;
        require(given == ReconfigureReply { error, ..Default::default() }, || {
            format!("a member that does not lead answers a change with {given:?}")
        })
    }

    /// A member checks a forwarded command before it checks whether it leads.
    async fn expect_refusal_of_empty_keys(&self) -> Checked {
        let caller = self.caller(1, self.id(2)).await?;
        let inner = Txn { failure: vec![TxnOp::Put(Put::default())], ..Txn::default() };
        let outer = Txn { success: vec![TxnOp::Txn(inner)], ..Txn::default() };
        for command in [Command::Put(Put::default()), Command::Txn(outer)] {
            let given = caller.call::<ForwardReply>("Forward", caller.forward(&command)).await;
            require(given.as_ref().is_err_and(|it| it.code() == Code::InvalidArgument), || {
                format!("a member answers a forwarded put without a key with {given:?}")
            })?;
        }
        Ok(())
    }

    /// Sends a heartbeat for a committed vote, and a vote request otherwise. Returns whether member 1 grants a vote.
    async fn send_vote(&self, vote: Vote) -> Checked<bool> {
        let (cluster_id, recipient) = (self.cluster_id(), self.id(1));
        let (method, request) = if vote.committed {
            let vote = Some(vote);
            let heartbeat = AppendRequest { vote, cluster_id, recipient, ..Default::default() };
            ("Append", heartbeat.encode_to_vec())
        } else {
            let request = VoteRequest {
                vote: Some(vote),
                last_log_id: Some(LogId { term: FIRST_TERM - 1, node_id: vote.node_id, index: 2 }),
                leadership_transfer: true,
                cluster_id,
                recipient,
            };
            ("Vote", request.encode_to_vec())
        };
        let (connection, path) =
            (self.connect_as_peer(1).await?, format!("/detcd.peer.v1.Peer/{method}"));
        let answer = raw::call(&connection, &path, None, request.into(), PATIENCE).await;
        let response = accepted(method, answer)?;
        Ok(!vote.committed && VoteResponse::decode(response).is_ok_and(|it| it.granted))
    }
}

/// If member 1 has ever heard of a leader, it proves that the cluster exists. Member 2 must then not found the cluster
/// again after the loss of its disk. Otherwise member 2 must start.
async fn perform(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    cluster.kill(3);
    within(REACTION, || !lab.files(1).is_empty()).await;
    cluster.lose_disk(2);
    SimRuntime::sleep(HESITATION).await;

    let (mut is_leader_known, mut sent) = (lab.has_known_leader(1), Vec::new());
    let mut held = Vote { term: FIRST_TERM - 1, node_id: 0, committed: true };
    let few = STEPS_WITHOUT_LEADER;
    let (leaderless, steps) = *lab.dice.pick(&[(few, few), (few, STEPS), (0, few)]);
    for step in 0..steps {
        let is_new_term = sent.is_empty() || lab.dice.percent(50);
        let sender = 2 + lab.dice.index(2);
        let mut vote = Vote {
            term: held.term + u64::from(is_new_term),
            node_id: lab.id(sender),
            committed: step >= leaderless && lab.dice.percent(35),
        };
        if vote.committed && !is_new_term {
            vote.node_id = held.node_id;
        }
        sent.push(vote);
        let is_accepted = is_new_term || vote == held || vote.committed;
        let is_granted = lab.send_vote(vote).await?;
        require(vote.committed || is_granted == is_accepted, || {
            format!("member 1 grants the last of {sent:?}: {is_granted}")
        })?;
        held = if is_accepted { vote } else { held };
        is_leader_known |= vote.committed;
        if lab.dice.percent(40) {
            // A heartbeat does not wait for the disk.
            SimRuntime::sleep(lab.plan.heartbeat).await;
            cluster.power_loss(1);
            cluster.restart(1);
        }
        // Raft publishes a new term a moment after its answer.
        SimRuntime::sleep(2 * POLL).await;
        let told = lab.started_caller(1, lab.id(2)).await?.describe(true).await?;
        let due = (is_leader_known, false, held.term);
        require((told.established, told.confirmed, told.term) == due, || {
            format!("after {sent:?}, member 1 tells {told:?}")
        })?;
    }
    lab.expect_no_leadership().await?;
    lab.expect_refusal_of_empty_keys().await?;
    cluster.restart(2);
    if is_leader_known { lab.expect_no_data(&[2]).await } else { lab.await_service(2).await }
}
