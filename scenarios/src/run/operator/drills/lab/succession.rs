//! Changes the membership while the leader changes, or has just changed.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use detcd_node::observer::Observation;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::Code;

use super::{Experiment, Lab, REACTION, in_background, put, retention, settings, wait};
use crate::run::cluster::links::Link;
use crate::run::cluster::roster;
use crate::run::operator::drills::requests::{
    HEALTH_INTERVAL, accepted, answer, refused, succeed, urls,
};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::step::Degradation;

pub(super) const EXPERIMENTS: [Experiment; 10] = [
    retention::EXPERIMENT,
    Experiment {
        name: "health over several terms",
        settings: |_| {
            settings(3, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (200, 1_000))
        },
        perform: |lab| health_over_terms(lab).boxed(),
    },
    Experiment {
        name: "brief returns",
        settings: |_| {
            settings(3, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (400, 2_000))
        },
        perform: |lab| brief_return(lab).boxed(),
    },
    Experiment {
        name: "newcomers under removed leaders",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| newcomer_under_removed_leader(lab).boxed(),
    },
    Experiment {
        name: "unfinished changes",
        settings: |_| settings(5, |it| it.strict_reconfig_check = false),
        perform: |lab| unfinished_change(lab).boxed(),
    },
    Experiment {
        name: "removed leaders",
        settings: |dice| {
            settings(2 + dice.index(4), |it| {
                (it.strict_reconfig_check, it.election_timeout_ms) = (false, 1_000)
            })
        },
        perform: |lab| removed_leader(lab).boxed(),
    },
    Experiment {
        name: "health under new leaders",
        settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
        perform: |lab| health_under_new_leader(lab).boxed(),
    },
    Experiment {
        name: "dying newcomers",
        settings: |_| settings(1, |_| {}),
        perform: |lab| dying_newcomer(lab).boxed(),
    },
    Experiment {
        name: "slow newcomers",
        settings: |_| settings(1, |_| {}),
        perform: |lab| slow_newcomer(lab).boxed(),
    },
    Experiment {
        name: "recent deaths",
        settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
        perform: |lab| recent_death(lab).boxed(),
    },
];

impl Lab {
    fn peer_urls(&self, member: usize) -> Vec<String> {
        self.members.cluster.founder_config(member).initial_advertise_peer_urls
    }

    fn voter_sets(&self, member: usize) -> usize {
        self.members.cluster.look(member, 0).map_or(0, |view| view.raft.voters.len())
    }

    fn has_second_voter(&self) -> bool {
        let view = self.members.cluster.look(1, 0);
        view.is_some_and(|it| it.raft.voters.iter().any(|voters| voters.len() > 1))
    }

    /// Adds a voter and starts it, but does not wait for it.
    async fn start_voter(&self) -> Checked<usize> {
        let newcomer = self.members.cluster.newcomer();
        let add =
            MemberAddRequest { peer_ur_ls: vec![newcomer.peer_url.clone()], is_learner: false };
        let added =
            succeed("adding a voter", self.connect(1).await?.cluster().member_add(add)).await?;
        self.members
            .cluster
            .note_members(added.members.into_iter().map(|it| it.peer_ur_ls).collect());
        roster::join(&self.members, &newcomer, added.member.unwrap_or_default().id);
        Ok(newcomer.member)
    }

    /// A leader of three voters must refuse a fourth unless all three are healthy. Use a new `host` for each call.
    async fn expect_health(&self, case: &str, leader: usize, host: u8, is_due: bool) -> Checked {
        let mut cluster = self.connect(leader).await?.cluster();
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner: false };
        let (case, given) = (format!("an addition {case}"), answer(cluster.member_add(add)).await);
        if !is_due {
            return refused(&case, given, Error::Unhealthy);
        }
        let id = accepted(&case, given)?.member.unwrap_or_default().id;
        succeed("a removal", cluster.member_remove(MemberRemoveRequest { id })).await.map(drop)
    }

    async fn is_listed(&self, asked: usize, id: u64) -> Checked<bool> {
        let mut cluster = self.connect(asked).await?.cluster();
        let list = cluster.member_list(MemberListRequest { linearizable: true });
        Ok(succeed("the members", list).await?.members.iter().any(|member| member.id == id))
    }
}

/// The leader dies in joint consensus. The next change waits for its successor, and must see a whole membership.
async fn unfinished_change(lab: Lab) -> Checked {
    let (mut leader, id) = (lab.ready().await?.cluster(), lab.id(5));
    let mut follower = lab.connect(2).await?.cluster();
    in_background(async move { leader.member_remove(MemberRemoveRequest { id }).await });
    lab.observe(2, |it| matches!(it, Observation::Membership { voters, .. } if voters.len() > 1))
        .await?;
    lab.members.cluster.kill(1);
    wait(3).await;
    let add = MemberAddRequest { peer_ur_ls: lab.peer_urls(5), is_learner: true };
    let error = answer(follower.member_add(add)).await.err();
    lab.settle_among(&[2, 3, 4]).await?;
    let is_whole = within(REACTION, || lab.voter_sets(2) == 1).await;
    require(is_whole, || "the cluster stays in joint consensus".to_owned())?;
    let remains = lab.is_listed(2, id).await?;
    let is_right = match error.as_ref().map(Error::from_status) {
        None => !remains,
        Some(Some(Error::PeerURLExist)) => remains,
        // The successor may be the member that leaves.
        Some(Some(Error::TimeoutDueToLeaderFail | Error::Timeout | Error::Stopped)) => true,
        Some(Some(_)) => false,
        Some(None) => error.as_ref().is_some_and(|it| it.code() == Code::DeadlineExceeded),
    };
    require(is_right, || format!("a used URL gives {error:?}, and its owner remains: {remains}"))
}

/// A change that waits behind the leader's removal goes to the next leader.
async fn removed_leader(lab: Lab) -> Checked {
    let (mut leader, id) = (lab.ready().await?.cluster(), lab.id(1));
    let mut follower = lab.connect(2).await?.cluster();
    in_background(async move { leader.member_remove(MemberRemoveRequest { id }).await });
    lab.observe(1, |it| matches!(it, Observation::Membership { .. })).await?;
    let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: true };
    let begin = lab.now();
    let added = succeed("a change after the leader's removal", follower.member_add(add)).await?;
    let time = lab.now() - begin;
    require(time < lab.plan.election_timeout / 2, || format!("the handover takes {time:?}"))?;
    require(added.members.iter().all(|member| member.id != id), || {
        "the removed leader is still listed".to_owned()
    })?;
    lab.await_removal(1).await
}

/// Neither an election nor a short break of the connections makes a healthy cluster refuse a change.
async fn health_under_new_leader(mut lab: Lab) -> Checked {
    lab.ready().await?;
    SimRuntime::sleep(HEALTH_INTERVAL + Duration::from_secs(1)).await;
    let mut leader = 1;
    for host in 1..=4 {
        lab.delay_links_of(3, lab.dice.clone().millis(0..=200));
        if host % 2 == 0 {
            let mut maintenance = lab.connect(leader).await?.maintenance();
            leader = 3 - leader;
            let transfer = MoveLeaderRequest { target_id: lab.id(leader) };
            succeed("a transfer", maintenance.move_leader(transfer)).await?;
        } else {
            lab.members.cluster.reset_connections(leader, 3);
            wait(lab.dice.between(0..=600)).await;
        }
        let mut cluster = lab.connect(leader).await?.cluster();
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner: false };
        let id =
            succeed("adding a voter", cluster.member_add(add)).await?.member.unwrap_or_default().id;
        succeed("removing it", cluster.member_remove(MemberRemoveRequest { id })).await?;
        SimRuntime::sleep(HEALTH_INTERVAL + Duration::from_secs(1)).await;
    }
    Ok(())
}

/// A new voter dies before the leader has given it a vote. A leader that knows of the death keeps the quorum at one.
async fn dying_newcomer(lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, lab.members.cluster.clone());
    let newcomer = lab.start_voter().await?;
    lab.observe(newcomer, |it| matches!(it, Observation::Applied { .. })).await?;
    wait(3).await;
    cluster.kill(newcomer);
    // This request makes the leader probe the newcomer.
    let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: false };
    let is_refused = answer(client.cluster().member_add(add)).await.is_err();
    require(is_refused, || "a voter is added while another one is dead".to_owned())?;
    // The leader may have given the vote before it knew of the death.
    if lab.has_second_voter() {
        return Err(Trouble::Unsuitable);
    }
    wait(1_000).await;
    require(!lab.has_second_voter(), || "a dead member gets a vote".to_owned())?;
    put(&client, "a", 0).await.map(drop)
}

/// A new voter joins the quorum only when it has nearly caught up, so its slow link hardly delays writes.
async fn slow_newcomer(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    for _ in 0..20 {
        try_join_all((0..100).map(|_| put(&client, "old", 100))).await?;
    }
    let newcomer = lab.start_voter().await?;
    lab.members.links.degrade_link(Link::between(1, newcomer), &Degradation::Bandwidth(80_000));
    let end = lab.now() + 2 * REACTION;
    while !lab.has_second_voter() || lab.voter_sets(1) > 1 {
        let begin = lab.now();
        put(&client, "new", 0).await?;
        let time = lab.now() - begin;
        require(time < Duration::from_secs(1), || {
            format!("a slow newcomer delays a put by {time:?}")
        })?;
        require(lab.now() < end, || "a slow newcomer never votes".to_owned())?;
        wait(100).await;
    }
    Ok(())
}

/// The leader asks its followers before a change, so it does not trust a heartbeat that is a moment old.
async fn recent_death(mut lab: Lab) -> Checked {
    lab.ready().await?;
    SimRuntime::sleep(HEALTH_INTERVAL + Duration::from_secs(1)).await;
    let leader = 1 + lab.dice.index(2);
    lab.make_leader(leader).await?;
    let mut cluster = lab.connect(leader).await?.cluster();
    wait(lab.dice.between(0..=200)).await;
    lab.members.cluster.kill(3);
    wait(lab.dice.between(5..=300)).await;
    let [alive, dead] = [3 - leader, 3].map(|member| MemberRemoveRequest { id: lab.id(member) });
    refused(
        "removing the running follower",
        answer(cluster.member_remove(alive)).await,
        Error::Unhealthy,
    )?;
    if lab.dice.percent(50) {
        lab.members.cluster.restart(3);
        wait(2_000).await;
        let removed = answer(cluster.member_remove(alive)).await;
        return refused("a removal soon after a restart", removed, Error::Unhealthy);
    }
    succeed("removing the dead follower", cluster.member_remove(dead)).await.map(drop)
}

/// A lost follower answers once and dies again. Its removal costs no quorum.
async fn brief_return(lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, lab.members.cluster.clone());
    cluster.kill(3);
    put(&client, "missed", 0).await?;
    SimRuntime::sleep(HEALTH_INTERVAL + Duration::from_secs(1)).await;
    cluster.restart(3);
    lab.observe(3, |it| matches!(it, Observation::Appended { .. })).await?;
    wait(20).await;
    cluster.kill(3);
    wait(5).await;
    let remove = MemberRemoveRequest { id: lab.id(3) };
    succeed("removing the dead follower", client.cluster().member_remove(remove)).await.map(drop)
}

/// A new voter catches up just after the leader has removed itself. The next leader must promote the newcomer.
async fn newcomer_under_removed_leader(lab: Lab) -> Checked {
    let (mut leader, id) = (lab.ready().await?.cluster(), lab.id(1));
    let newcomer = lab.start_voter().await?;
    lab.observe(newcomer, |it| matches!(it, Observation::Appended { .. })).await?;
    lab.members.host(newcomer).pause();
    in_background(async move { leader.member_remove(MemberRemoveRequest { id }).await });
    let is_gone = |it: &Observation| matches!(it, Observation::Membership { voters, .. } if !voters.concat().contains(&id));
    lab.observe(1, is_gone).await?;
    lab.members.host(newcomer).resume();
    lab.await_removal(1).await?;
    let voters = || lab.members.cluster.look(newcomer, 0)?.raft.voters.pop();
    let has_all = |it: BTreeSet<u64>| it == [2, 3, newcomer].map(|member| lab.id(member)).into();
    let has_vote = within(REACTION, || voters().is_some_and(has_all)).await;
    require(has_vote, || format!("the newcomer knows the voters {:x?}", voters()))
}

/// A follower is healthy after five seconds of contact. A new leader assumes that contact, unless the follower has
/// failed in its term.
async fn health_over_terms(lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, lab.members.cluster.clone());
    let second = Duration::from_secs(1);
    lab.expect_health("in a young cluster", 1, 1, false).await?;
    SimRuntime::sleep(HEALTH_INTERVAL + second).await;

    // The follower answers late, but its connection stays open.
    lab.stall(3, "wal", 2 * second, second);
    put(&client, "a", 0).await?;
    SimRuntime::sleep(3 * second).await;
    lab.expect_health("after a slow sync", 1, 2, true).await?;

    lab.make_leader(2).await?;
    cluster.kill(3);
    lab.expect_health("with a dead follower", 2, 3, false).await?;
    cluster.restart(3);
    lab.started_caller(3, lab.id(2)).await?;
    lab.expect_health("just after a return", 2, 4, false).await?;
    SimRuntime::sleep(HEALTH_INTERVAL - second / 2).await;
    lab.expect_health("4.5 s after a return", 2, 5, false).await?;
    SimRuntime::sleep(second).await;
    lab.expect_health("5.5 s after a return", 2, 6, true).await?;

    for leader in [1, 2] {
        lab.make_leader(leader).await?;
    }
    lab.expect_health("after a failure in an earlier term", 2, 7, true).await?;

    // No request makes the leader probe the follower during this absence.
    cluster.kill(3);
    SimRuntime::sleep(2 * second).await;
    cluster.restart(3);
    SimRuntime::sleep(2 * second).await;
    lab.expect_health("after an unprobed absence", 2, 8, false).await?;

    // A transfer succeeds only when its target leads.
    lab.members.host(3).pause();
    let transfer = MoveLeaderRequest { target_id: lab.id(3) };
    let moved = answer(lab.connect(2).await?.maintenance().move_leader(transfer)).await;
    require(moved.is_err(), || "a transfer to a paused member succeeds".to_owned())
}
