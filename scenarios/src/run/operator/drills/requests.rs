//! The drills in which each request has one correct answer.

use std::time::Duration;

use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_machine::Version;
use detcd_node::grpc::Channel;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::{Response, Status, Streaming};

use super::{ATTEMPTS, Instructor, PATIENCE};
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::HASH_BYTES;

const CROWD_CLIENTS: usize = 9;
const CROWD_ROUNDS: usize = 3;
/// The leader adds a member only after the others have been connected for this long.
pub(super) const HEALTH_INTERVAL: Duration = Duration::from_secs(5);
/// The leader sets the cluster version at least this often.
pub(super) const VERSION_INTERVAL: Duration = Duration::from_secs(4);

pub(super) async fn answer<T>(
    call: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Result<T, Status> {
    let answer = SimRuntime::timeout(PATIENCE, call).await;
    Ok(answer.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner())
}

pub(super) async fn next_message<T: Send>(
    responses: &mut Streaming<T>,
) -> Result<Option<T>, Status> {
    answer(async { responses.message().await.map(Response::new) }).await
}

pub(super) fn accepted<T>(request: &str, answer: Result<T, Status>) -> Checked<T> {
    answer.map_err(|status| Trouble::Violation(format!("{request} fails: {}", status.message())))
}

/// Makes a call that must succeed.
pub(super) async fn succeed<T>(
    request: &str,
    call: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Checked<T> {
    accepted(request, answer(call).await)
}

/// Returns the database in a member's snapshot, without the hash after it.
pub(super) async fn download_snapshot(client: &Client<Channel>) -> Checked<Vec<u8>> {
    let mut parts =
        succeed("a snapshot", client.maintenance().snapshot(SnapshotRequest {})).await?;
    let mut file = Vec::new();
    while let Some(part) = accepted("a snapshot", next_message(&mut parts).await)? {
        file.extend_from_slice(&part.blob);
    }
    file.truncate(file.len().saturating_sub(HASH_BYTES));
    Ok(file)
}

pub(super) fn refused<T>(request: &str, answer: Result<T, Status>, expected: Error) -> Checked {
    let error = answer.err().map(|status| status.message().to_owned());
    require(error.as_deref() == Some(expected.message()), || {
        format!("{request} gives {error:?} instead of \"{expected}\"")
    })
}

impl Instructor {
    /// Requests that wait for the same entry or the same read index all get their answers.
    pub(super) async fn crowd(&mut self) -> Checked {
        // Each member first shows that its connections have recovered from the faults.
        for member in self.members.all() {
            let mut kv = self.connect(member).await?.kv();
            for _ in 0..ATTEMPTS {
                let range = RangeRequest { key: "crowd".into(), ..Default::default() };
                if answer(kv.put(PutRequest::new("crowd", ""))).await.is_ok()
                    && answer(kv.range(range)).await.is_ok()
                {
                    break;
                }
            }
        }
        let mut clients = Vec::new();
        for _ in 0..CROWD_CLIENTS {
            let member = self.any_member();
            clients.push(self.connect(member).await?.kv());
        }
        let work = |(number, mut kv): (usize, kv_client::KvClient<_>)| async move {
            for round in 0..CROWD_ROUNDS {
                if (number + round).is_multiple_of(3) {
                    let put = PutRequest { key: "crowd".into(), ..Default::default() };
                    accepted("a put", answer(kv.put(put)).await)?;
                }
                let range = RangeRequest { key: "crowd".into(), ..Default::default() };
                accepted("a read", answer(kv.range(range)).await)?;
            }
            Ok(())
        };
        try_join_all(clients.into_iter().enumerate().map(work)).await.map(drop)
    }

    /// Membership changes follow etcd's rules.
    pub(super) async fn learner(&mut self) -> Checked {
        let member = self.any_member();
        let mut cluster = self.connect(member).await?.cluster();
        let add = |host| MemberAddRequest { peer_ur_ls: urls(host), is_learner: true };
        let mut added = answer(cluster.member_add(add(1))).await;
        if added.as_ref().is_err_and(|status| Error::from_status(status) == Some(Error::Unhealthy))
        {
            SimRuntime::sleep(HEALTH_INTERVAL + 4 * self.plan.election_timeout).await;
            added = answer(cluster.member_add(add(1))).await;
        }
        let MemberAddResponse { member, members, .. } = accepted("adding a learner", added)?;
        let id = member.unwrap_or_default().id;
        let voter = members.into_iter().find(|member| !member.is_learner).unwrap_or_default();

        let again = answer(cluster.member_add(add(2))).await;
        refused("adding a second learner", again, Error::TooManyLearners)?;
        let promoted = answer(cluster.member_promote(MemberPromoteRequest { id })).await;
        refused("promoting an absent learner", promoted, Error::LearnerNotReady)?;
        let update = |peer_ur_ls| MemberUpdateRequest { id, peer_ur_ls };
        let updated = answer(cluster.member_update(update(voter.peer_ur_ls))).await;
        refused("taking a voter's URL", updated, Error::PeerURLExist)?;
        let updated =
            accepted("changing a URL", answer(cluster.member_update(update(urls(3)))).await)?;
        let is_moved = |it: &Member| it.id == id && it.is_learner && it.peer_ur_ls == urls(3);
        require(updated.members.iter().any(is_moved), || {
            "the list lacks the learner's new URL".to_owned()
        })?;
        let removal = MemberRemoveRequest { id };
        let left = accepted("removing the learner", answer(cluster.member_remove(removal)).await)?;
        require(left.members.len() == self.members.count(), || {
            "the list keeps the learner".to_owned()
        })?;
        refused(
            "removing it again",
            answer(cluster.member_remove(removal)).await,
            Error::MemberNotFound,
        )
    }

    /// The leader refuses the changes that would cost the quorum, and accepts the others.
    pub(super) async fn degraded(&mut self) -> Checked {
        let leader = self.leader_among(3)?;
        let followers = self.followers_of(leader);
        let (dead, alive) = (followers[0], followers[1]);
        let removal = |member| {
            self.members.id(member).map(|id| MemberRemoveRequest { id }).ok_or(Trouble::Unsuitable)
        };
        let (remove_dead, remove_alive) = (removal(dead)?, removal(alive)?);
        let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: false };
        // The leader warns once per outage, so the follower must first answer a heartbeat.
        SimRuntime::sleep(self.plan.election_timeout).await;
        self.members.cluster.kill(dead);
        SimRuntime::sleep(HEALTH_INTERVAL + 4 * self.plan.election_timeout).await;
        let member = *self.dice.pick(&[leader, alive]);
        let mut cluster = self.connect(member).await?.cluster();
        // Four running voters are a quorum of six.
        if followers.len() >= 4 {
            return accepted("adding a voter", answer(cluster.member_add(add)).await).map(drop);
        }
        if followers.len() > 2 {
            return Err(Trouble::Unsuitable);
        }
        refused("adding a voter", answer(cluster.member_add(add.clone())).await, Error::Unhealthy)?;
        let removed = answer(cluster.member_remove(remove_alive)).await;
        refused("removing the running follower", removed, Error::Unhealthy)?;
        if self.dice.percent(50) {
            let removed = answer(cluster.member_remove(remove_dead)).await;
            return accepted("removing the dead follower", removed).map(drop);
        }
        self.members.cluster.restart(dead);
        SimRuntime::sleep(HEALTH_INTERVAL / 2).await;
        let added = answer(cluster.member_add(add.clone())).await;
        refused("adding a voter soon after a restart", added, Error::Unhealthy)?;
        let removed = answer(cluster.member_remove(remove_dead)).await;
        refused("removing a voter soon after its restart", removed, Error::Unhealthy)?;
        SimRuntime::sleep(HEALTH_INTERVAL + 4 * self.plan.election_timeout).await;
        accepted("adding a voter after the restart", answer(cluster.member_add(add)).await)
            .map(drop)
    }

    /// A founder publishes the client URLs with which it restarts.
    pub(super) async fn restart_with_new_url(&mut self, member: usize) -> Checked {
        let mut advertised = self.members.cluster.founder_config(member).advertise_client_urls;
        advertised.push(format!("{}{}", advertised[0], self.dice.below(10)));
        let flags = advertised.clone();
        self.members
            .cluster
            .restart_founder_with(member, |config| config.advertise_client_urls = flags);
        self.settle().await?;
        let list = MemberListRequest { linearizable: true };
        let listed = accepted(
            "the members",
            answer(self.connect(member).await?.cluster().member_list(list)).await,
        )?;
        require(listed.members.iter().any(|it| it.client_ur_ls == advertised), || {
            format!("member {member} does not publish {advertised:?}")
        })
    }

    /// The cluster accepts one downgrade, to the version before its own.
    pub(super) async fn downgrade(&mut self) -> Checked {
        let member = self.any_member();
        let mut client = self.connect(member).await?.maintenance();
        let request = |action: DowngradeAction, version: &str| DowngradeRequest {
            action: action.into(),
            version: version.to_owned(),
        };
        let (own, before) = versions();
        let cancel = request(DowngradeAction::Cancel, "");
        let validate = request(DowngradeAction::Validate, &before);
        if answer(client.downgrade(validate.clone())).await.is_err() {
            SimRuntime::sleep(VERSION_INTERVAL + 4 * self.plan.election_timeout).await;
            accepted("validating a downgrade", answer(client.downgrade(validate)).await)?;
        }
        accepted("cancelling no downgrade", answer(client.downgrade(cancel.clone())).await)?;
        let answered = answer(client.downgrade(request(DowngradeAction::Enable, &own))).await;
        refused("a downgrade to the same version", answered, Error::InvalidDowngradeTargetVersion)?;
        let enable = request(DowngradeAction::Enable, &before);
        accepted("a downgrade", answer(client.downgrade(enable)).await)?;
        let status = accepted("the status", answer(client.status(StatusRequest {})).await)?;
        let is_shown = status.downgrade_info.is_some_and(|info| info.enabled);
        require(is_shown, || "the status does not show the downgrade".to_owned())?;
        accepted("cancelling the downgrade", answer(client.downgrade(cancel)).await).map(drop)
    }
}

/// The peer URLs of a machine that does not exist.
pub(super) fn urls(host: u8) -> Vec<String> {
    vec![format!("http://10.0.9.{host}:2380")]
}

/// The members' minor version, and the one before it.
pub(super) fn versions() -> (String, String) {
    let own: Version = detcd_node::config::version::ETCD_COMPATIBLE_VERSION
        .parse()
        .expect("the members have a valid version");
    let before = Version { minor: own.minor - 1, ..own };
    (own.to_string(), before.to_string())
}
