//! Compares what members of every role tell their peers with the true state of the cluster.

use std::sync::Arc;

use detcd_api::etcdserverpb::{MemberAddRequest, MemberUpdateRequest};
use detcd_api::peer::*;
use detcd_machine::Revision;
use detcd_node::config::version::ETCD_COMPATIBLE_VERSION;
use detcd_node::wal;
use futures_util::FutureExt;
use prost::Message;
use sim::SimRuntime;

use super::peer_calls::STRANGER;
use super::{Experiment, Lab, put, settings, wait};
use crate::run::operator::drills::requests::{accepted, succeed, urls};
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "descriptions",
    settings: |_| settings(3, |it| it.strict_reconfig_check = false),
    perform: |lab| perform(lab).boxed(),
};

async fn perform(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    // The leader's first URL refuses connections, so joining members must try the second one.
    let url = lab.members.cluster.founder_config(1).initial_advertise_peer_urls.concat();
    let leader_urls = vec![url.replace(":2380", ":1"), url];
    let update = MemberUpdateRequest { id: lab.id(1), peer_ur_ls: leader_urls.clone() };
    succeed("an update", client.cluster().member_update(update)).await?;
    let (voter, learner) = (lab.grow(false).await?, lab.grow(true).await?);
    let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: false };
    let absent = succeed("an addition", client.cluster().member_add(add)).await?.member;
    put(&client, "a", 0).await?;
    wait(500).await;

    let describe = |member| {
        let config = lab.members.cluster.founder_config(member);
        MemberDescription {
            id: lab.id(member),
            name: config.name,
            peer_urls: config.initial_advertise_peer_urls,
            client_urls: config.advertise_client_urls,
            is_learner: member == learner,
            votes: member == voter,
            has_log: true,
        }
    };
    let mut members: Vec<_> = lab.members.all().map(describe).collect();
    members[0].peer_urls = leader_urls;
    let id = absent.unwrap_or_default().id;
    members.push(MemberDescription { id, peer_urls: urls(1), ..Default::default() });
    members.sort_by_key(|member| member.id);
    for member in lab.members.all() {
        lab.expect_descriptions(member, &members).await?;
        lab.expect_progress(member).await?;
    }

    lab.members.all().for_each(|member| lab.members.cluster.isolate(member));
    let is_confirmed = lab.caller(1, STRANGER).await?.describe(true).await?.confirmed;
    require(!is_confirmed, || "a leader without a quorum confirms its description".to_owned())?;
    lab.expect_proof_from_entries(2).await
}

impl Lab {
    /// Member 1 leads.
    async fn expect_descriptions(&self, member: usize, members: &[MemberDescription]) -> Checked {
        let caller = self.caller(member, STRANGER).await?;
        for linearizable in [false, true] {
            let mut due = DescribeReply {
                cluster_id: self.cluster_id(),
                member_id: self.id(member),
                established: true,
                confirmed: linearizable && member == 1,
                members: members.to_vec(),
                sender_removed: false,
                version: ETCD_COMPATIBLE_VERSION.to_owned(),
                term: self.members.status(1).term,
                data_format: 3,
                snapshot_base: Revision { main: 2, sub: 0 }.to_bytes().to_vec().into(),
            };
            due.members.iter_mut().for_each(|it| it.has_log &= member == 1);
            let given = caller.describe(linearizable).await?;
            require(given == due, || format!("member {member} tells {given:x?}, not {due:x?}"))?;
        }
        Ok(())
    }

    async fn expect_progress(&self, member: usize) -> Checked {
        let (caller, status) =
            (self.caller(member, STRANGER).await?, self.status_of(member).await?);
        let given = caller.call::<ProgressReply>("Progress", caller.request("Progress")).await;
        let (given, applied) = (accepted("Progress", given)?, self.members.status(1).applied);
        let due = ProgressReply {
            committed_index: applied,
            applied_index: applied,
            db_size: status.db_size,
            db_quota: status.db_size_quota,
        };
        require(given == due, || format!("member {member} tells {given:?}, not {due:?}"))
    }

    /// An earlier release stores a vote without the flag for a known leader. The member's entries must still prove that
    /// the cluster exists.
    async fn expect_proof_from_entries(&self, member: usize) -> Checked {
        self.members.cluster.observed().tolerate_violations();
        self.shut_down(member).await?;
        let term = self.members.status(member).term + 1;
        let vote = Vote { term, node_id: self.id(3), committed: false };
        let identity = wal::Identity { cluster_id: self.cluster_id(), member_id: self.id(member) };
        let disk = Arc::new(self.members.host(member).disk().mount());
        let failed = |error| Trouble::Violation(format!("storing a vote fails: {error}"));
        let opened = wal::Log::<SimRuntime>::open(disk, identity, wal::Options::default()).await;
        let (log, _) = opened.map_err(failed)?;
        log.save_vote(vote.encode_to_vec().into()).await.map_err(failed)?;
        log.stop().await;
        drop(log);
        self.members.cluster.restart(member);
        let given = self.started_caller(member, self.id(3)).await?.describe(true).await?;
        require(given.established && !given.confirmed && given.term == term, || {
            format!("after an earlier release's vote in term {term}, a member tells {given:x?}")
        })
    }
}
