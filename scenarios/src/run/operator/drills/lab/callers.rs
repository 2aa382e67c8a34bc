//! Calls members in the names of members, removed members and strangers, each with several lineages. A model says which
//! calls a member admits, while its cluster is forced, grows and shrinks.

use std::time::Duration;

use detcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest};
use detcd_api::peer::entry::Payload;
use detcd_api::peer::*;
use detcd_machine::MetaKey;
use detcd_node::raft::codec::{encode_stored_membership, snapshot_meta_from_peer};
use futures_util::FutureExt;
use prost::Message;
use sim::log::Transcript;
use tonic::{Code, Status};

use super::peer_calls::{Caller, METHODS, STRANGER, StandIn};
use super::{Experiment, Lab, put, settings, wait};
use crate::run::operator::drills::requests::{accepted, succeed, urls};
use crate::run::operator::drills::rogue_snapshots::{META, Snapshot};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "callers",
    settings: |_| settings(3, |it| it.strict_reconfig_check = false),
    perform: |lab| perform(lab).boxed(),
};

pub(super) const OLDER_REVISION: Experiment = Experiment {
    name: "snapshots of older revisions",
    settings: |_| settings(3, |_| {}),
    perform: |lab| older_revision(lab).boxed(),
};

/// A part of the error. `None` if the member admits the call.
type Refusal = Option<&'static str>;

const REMOVED: Refusal = Some("permanently removed");
const OTHER_LINEAGE: Refusal = Some("another cluster with the same ID");
const WARNINGS: [&str; 4] = [
    "request cluster ID mismatch",
    "ignored streaming request",
    "rejected Raft message from removed member",
    "rejected Raft message from another cluster",
];
/// A removed member serves for one more second.
const FAREWELL: Duration = Duration::from_millis(1_500);

/// What the called member knows about the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Listed,
    Removed,
    Unknown,
    /// Nobody joins without the only voter.
    UnknownToOnlyVoter,
}

fn judge(case: &str, given: Result<(), Status>, due: Refusal) -> Checked {
    // Only an admitted snapshot reaches the check of its data.
    let error = given.err().filter(|it| it.code() != Code::DataLoss);
    let is_right = match (&error, due) {
        (Some(error), Some(due)) => error.message().contains(due),
        (error, due) => error.is_none() && due.is_none(),
    };
    require(is_right, || format!("{case} gives {error:?} instead of {due:?}"))
}

impl Lab {
    /// Tries the lineages that precede, equal, continue and contradict that of the cluster.
    async fn expect_standing(&mut self, to: &Caller, sender: u64, standing: Standing) -> Checked {
        let own = self.lineage();
        let numbers: Vec<&str> = own.split('.').collect();
        let mut lineages: Vec<String> =
            (0..=numbers.len()).map(|count| numbers[..count].join(".")).collect();
        lineages.extend([format!("{own}.1"), "0.1".to_owned(), "1".to_owned()]);
        for lineage in lineages {
            let (is_behind, is_ahead) = (own.starts_with(&lineage), lineage.starts_with(&own));
            let has_missed_force = lineage.contains('.') && !is_ahead;
            let is_related = (is_behind || is_ahead) && lineage != "0.1";
            let due = match standing {
                _ if !is_related => OTHER_LINEAGE,
                Standing::Removed => REMOVED,
                Standing::UnknownToOnlyVoter => OTHER_LINEAGE,
                Standing::Unknown if has_missed_force => OTHER_LINEAGE,
                Standing::Listed | Standing::Unknown => None,
            };
            let (caller, method) = (to.named(sender, &lineage), *self.dice.pick(&METHODS));
            let case = format!("{method} of a sender that is {standing:?} in {lineage:?} of {own}");
            judge(&case, caller.knock(method).await, due)?;
            // A removal does not concern a cluster that was forced afterwards.
            let is_told = caller.describe(false).await?.sender_removed;
            require(is_told == (due == REMOVED && is_behind), || {
                format!("after {case}, the description reports a removal: {is_told}")
            })?;
        }
        Ok(())
    }

    /// Adds a learner that never starts, and returns its id.
    async fn add_absent_learner(&self, host: u8) -> Checked<u64> {
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner: true };
        let added =
            succeed("an addition", self.connect(1).await?.cluster().member_add(add)).await?;
        Ok(added.member.unwrap_or_default().id)
    }

    async fn expect_prompt_removal(&self, member: usize) -> Checked {
        let stops = within(FAREWELL, || self.members.status(member).is_removed()).await;
        require(stops, || format!("member {member} runs on after it has applied its removal"))?;
        self.await_removal(member).await
    }
}

async fn perform(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    cluster.observed().tolerate_violations();
    founded_cluster(&mut lab).await?;

    lab.members.all().for_each(|member| cluster.kill(member));
    cluster.restart_founder_with(1, |it| it.force_new_cluster = true);
    lab.await_service(1).await?;
    let (caller, learner) = (lab.caller(1, STRANGER).await?, lab.add_absent_learner(2).await?);
    lab.expect_standing(&caller, learner, Standing::Listed).await?;
    lab.expect_standing(&caller, lab.id(2), Standing::Removed).await?;
    lab.expect_standing(&caller, STRANGER, Standing::UnknownToOnlyVoter).await?;

    let followers = [lab.grow_through(1, false).await?, lab.grow_through(1, false).await?];
    wait(500).await;
    let leaders = [lab.stand_in(followers[0]).await?, lab.stand_in(followers[1]).await?];
    followers.iter().for_each(|member| cluster.isolate(*member));
    let voters = [1, followers[0], followers[1]].map(|member| lab.id(member));
    changing_membership(&mut lab, &leaders[0], voters).await?;
    lab.expect_prompt_removal(followers[0]).await?;
    snapshots(&mut lab, &leaders[1], voters).await?;
    lab.expect_prompt_removal(followers[1]).await
}

/// The member also checks the addresses, warns once of each kind of caller, and remembers removals after a restart.
async fn founded_cluster(lab: &mut Lab) -> Checked {
    let mut client = lab.ready().await?.cluster();
    let caller = lab.caller(1, STRANGER).await?;
    lab.expect_standing(&caller, STRANGER, Standing::Unknown).await?;
    let id = lab.add_absent_learner(1).await?;
    succeed("a removal", client.member_remove(MemberRemoveRequest { id })).await?;
    lab.await_service(2).await?;
    if lab.dice.percent(50) {
        lab.shut_down(2).await?;
        lab.members.cluster.restart(2);
    }
    let (caller, transcript) = (lab.started_caller(2, lab.id(3)).await?, Transcript::begin());
    lab.expect_standing(&caller, lab.id(3), Standing::Listed).await?;
    lab.expect_standing(&caller, id, Standing::Removed).await?;
    lab.expect_standing(&caller, STRANGER, Standing::Unknown).await?;
    let (mut foreign, mut misdirected) = (caller.clone(), caller.clone());
    (foreign.cluster_id, misdirected.recipient) = (1, lab.id(1));
    for method in METHODS {
        judge(method, caller.knock(method).await, None)?;
        judge(method, foreign.knock(method).await, Some("cluster ID mismatch"))?;
        judge(method, misdirected.knock(method).await, Some("is meant for member"))?;
    }
    WARNINGS.into_iter().try_for_each(|warning| {
        let count = transcript.lines(warning).len();
        require(count == 1, || format!("a member logs {warning:?} {count} times"))
    })
}

fn membership(voters: &[u64], learners: &[u64]) -> Membership {
    let node = |id: &u64| MemberNode { id: *id, peer_urls: urls(1), awaits_vote: false };
    let nodes = voters.iter().chain(learners).map(node).collect();
    Membership { configs: vec![VoterSet { ids: voters.to_vec() }], nodes }
}

/// A member counts from the append of its addition to the commit of its removal. `voters` begins with the leader and
/// the called follower, which are removed in the end.
async fn changing_membership(lab: &mut Lab, leader: &StandIn, voters: [u64; 3]) -> Checked {
    let append =
        |voters, learners| leader.append(Payload::Membership(membership(voters, learners)));
    let commit = || leader.commit().then(|committed| wait(20).map(|()| committed));
    let caller = &leader.caller;
    lab.expect_standing(caller, STRANGER, Standing::Unknown).await?;
    append(&voters, &[STRANGER]).await?;
    lab.expect_standing(caller, STRANGER, Standing::Listed).await?;
    commit().await?;
    append(&voters, &[]).await?;
    lab.expect_standing(caller, STRANGER, Standing::Listed).await?;
    commit().await?;
    lab.expect_standing(caller, STRANGER, Standing::Removed).await?;

    // A leader that has removed itself may finish its term, but nobody may use that term or begin another one.
    append(&voters[1..], &[]).await?;
    commit().await?;
    lab.expect_standing(caller, voters[0], Standing::Removed).await?;
    let Vote { term, node_id, .. } = leader.vote;
    for (term, node_id) in [(term + 1, node_id), (term, STRANGER)] {
        let vote = Some(Vote { term, node_id, committed: true });
        let (cluster_id, recipient) = (caller.cluster_id, caller.recipient);
        let request = AppendRequest { vote, cluster_id, recipient, ..Default::default() };
        let given = caller.call("Append", request.encode_to_vec()).await;
        judge(&format!("a removed leader with {vote:x?}"), given, REMOVED)?;
    }
    append(&voters[2..], &[]).await?;
    leader.commit().await
}

/// Sends a snapshot without keys, which is `later` entries ahead of the member.
async fn send_snapshot(
    leader: &StandIn,
    later: u64,
    revision: i64,
    voters: &[u64],
    removed: u64,
) -> Result<(), Status> {
    let Caller { cluster_id, recipient, .. } = leader.caller;
    let id = LogId { index: leader.next_id().index + later, ..leader.next_id() };
    let meta = SnapshotMeta {
        last_log_id: Some(id),
        membership_log_id: Some(id),
        membership: Some(membership(voters, &[])),
        id: String::new(),
    };
    let stored = snapshot_meta_from_peer(meta.clone()).expect("the membership is valid");
    let header = SnapshotHeader { vote: Some(leader.vote), meta: None, cluster_id, recipient };
    let mut snapshot = Snapshot::new(header, id);
    snapshot.header.meta = Some(meta);
    // The first frames hold the header, the applied index and the revision.
    snapshot.frames.truncate(3);
    snapshot.frames[1].2.extend(encode_stored_membership(&stored.last_membership));
    snapshot.frames[2].2 = revision.to_le_bytes().into();
    snapshot.frames.push((META, MetaKey::RemovedMember(removed).encode(), Vec::new()));
    // Only a compaction explains that the member's rows are missing.
    snapshot.frames.push((META, MetaKey::Compacted.encode(), revision.to_le_bytes().into()));
    snapshot.end.1 = [0, 3];
    let chunk = snapshot.into_chunk().encode_to_vec();
    leader.caller.call("Snapshot", chunk).await
}

/// No leader sends a snapshot that lowers the revision. The member refuses it, and keeps its data.
async fn older_revision(lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 0).await?;
    lab.await_service(2).await?;
    let (leader, voters) = (lab.stand_in(2).await?, [1, 2, 3].map(|member| lab.id(member)));
    lab.members.cluster.isolate(2);
    lab.members.cluster.observed().tolerate_violations();
    let given = send_snapshot(&leader, 10, revision - 1, &voters, STRANGER).await;
    let is_refused =
        given.as_ref().is_err_and(|it| it.message().contains("contradicts applied revisions"));
    require(is_refused && lab.members.status(2).revision == revision, || {
        format!("an older snapshot gives {given:?}")
    })
}

/// A snapshot brings the removal of another member, and then that of its receiver, which is the last of `voters`.
async fn snapshots(lab: &mut Lab, leader: &StandIn, voters: [u64; 3]) -> Checked {
    // The forwarded puts of earlier calls have raised the revision, which must not fall.
    let install = async |later, voters: &[u64], removed| {
        accepted("a snapshot", send_snapshot(leader, later, 1_000, voters, removed).await)
    };
    install(10, &[voters[0], voters[2]], voters[1]).await?;
    wait(1_500).await;
    let method = *lab.dice.pick(&METHODS);
    let given = leader.caller.named(voters[1], "").knock(method).await;
    judge("a member that a snapshot has removed", given, REMOVED)?;
    install(20, &voters[..1], voters[2]).await
}
