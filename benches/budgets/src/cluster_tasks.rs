//! The tasks for three members. Member 1 leads at first.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::future::join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::network::LinkOptions;

use crate::requests::*;
use crate::testbed::{Testbed, until, wait};

pub(super) async fn traffic(bed: &Testbed) {
    let (leader, follower, cluster) = (&bed.ready().await, &bed.connect(2).await, &bed.cluster);
    put(follower, "a", 0).await;
    wait(500).await;
    bed.task("idle", wait(2_000)).await;
    bed.task("puts", puts_in_a_row(leader, 32, 100)).await;
    bed.task("crowd", puts_at_once(leader, 96, 100)).await;
    bed.task("forwarded-puts", puts_in_a_row(follower, 32, 100)).await;
    bed.task("forwarded-crowd", puts_at_once(follower, 96, 100)).await;
    bed.task("large-puts", puts_at_once(follower, 8, 40_000)).await;
    let txns = repeat(16, async |_| {
        txn(follower, vec![PutRequest::new("a", "").into(), RangeRequest::key("a").into()]).await;
        txn(follower, vec![DeleteRangeRequest::key("a").into()]).await;
    });
    bed.task("forwarded-txns", txns).await;
    bed.task("reads", gets(leader, 8..40)).await;
    bed.task("forwarded-reads", gets(follower, 8..40)).await;
    let reads = (0..64).map(|_| read(follower, RangeRequest::key("a")));
    bed.task("reading-crowd", join_all(reads)).await;
    let lease = grant(follower, 60).await;
    bed.task("renewals", repeat(16, |_| renew(follower, lease))).await;
    let latency = Duration::from_millis(120)..Duration::from_micros(120_001);
    for (from, to) in [(1, 3), (3, 1), (2, 3), (3, 2)] {
        let slow = LinkOptions { latency: latency.clone(), ..LinkOptions::default() };
        cluster.world().network().set_link(cluster.host(from).id(), cluster.host(to).id(), slow);
    }
    bed.task("slow-link", wait(2_000)).await;
    bed.task("slow-link-reads", gets(leader, 8..40)).await;
    bed.task("slow-link-puts", async { puts_in_a_row(&bed.connect(3).await, 2, 100).await }).await;
    cluster.isolate(2);
    let limit = Duration::from_millis(50);
    let abandon = async |number| match number % 2 {
        0 => drop(SimRuntime::timeout(limit, put(follower, "a", 100)).await),
        _ => drop(SimRuntime::timeout(limit, gets(follower, 0..1)).await),
    };
    bed.task("abandoned-requests", join_all((0..64).map(abandon))).await;
}

pub(super) async fn lag(bed: &Testbed) {
    let (leader, cluster) = (&bed.ready().await, &bed.cluster);
    let applied = |member| cluster.observed().status(member).applied;
    let converge = || until(|| applied(1) == applied(2) && applied(1) == applied(3));
    bed.task("load", load(leader, 0..384)).await;
    bed.stall(3, "", 60);
    bed.task("slow-disk", async { (puts_in_a_row(leader, 80, 100).await, converge().await) }).await;
    wait(1_000).await;
    cluster.kill(3);
    bed.task("without-follower", puts_at_once(leader, 60, 3_000)).await;
    bed.task("dead-follower", wait(1_500)).await;
    cluster.restart(3);
    bed.task("catch-up", converge()).await;
    cluster.kill(3);
    bed.task("purge", repeat(4, |_| puts_at_once(leader, 75, 100))).await;
    cluster.restart(3);
    bed.task("snapshot", converge()).await;
    let puts = async { puts_in_a_row(&bed.connect(3).await, 8, 100).await };
    bed.task("puts-after-snapshot", puts).await;
    bed.task("idle", wait(1_000)).await;
}

pub(super) async fn leaders(bed: &Testbed) {
    let (client, cluster) = (&bed.task("found", bed.ready()).await, &bed.cluster);
    repeat(3, |_| compact(client, None)).await;
    bed.task("hash-checks", wait(2_100)).await;
    bed.task("transfer", bed.make_leader(2)).await;
    cluster.isolate(3);
    bed.task("isolated-follower", wait(2_500)).await;
    cluster.heal_all();
    bed.task("healed", bed.await_service(3)).await;
    wait(1_000).await;
    cluster.kill(2);
    bed.task("failover", bed.leader()).await;
    bed.task("first-put", put(client, "a", 0)).await;
    cluster.restart(2);
    bed.task("return", bed.await_service(2)).await;
    bed.make_leader(1).await;
    let handover = async { (bed.shut_down(1).await, put(&bed.connect(2).await, "a", 0).await) };
    bed.task("handover", handover).await;
    cluster.restart(1);
    let mut members = bed.ready().await.cluster();
    let peer_ur_ls = cluster.founder_config(3).initial_advertise_peer_urls;
    let update = MemberUpdateRequest { id: cluster.id(3).unwrap(), peer_ur_ls };
    let updates = repeat(24, async |_| members.member_update(update.clone()).await.unwrap());
    bed.task("updates", updates).await;
    let voter = bed.task("add", add_voter(bed)).await;
    let follower = bed.connect(2).await;
    let remove = async |member| {
        let id = cluster.id(member).unwrap();
        follower.cluster().member_remove(MemberRemoveRequest { id }).await.unwrap();
    };
    bed.task("remove", remove(voter)).await;
    until(|| !cluster.is_up(voter)).await;
    bed.task("after-removal", wait(1_400)).await;
    let succession = async {
        remove(1).await;
        until(|| !cluster.is_up(1)).await;
        bed.leader().await
    };
    let leader = bed.task("remove-leader", succession).await;
    cluster.kill(if leader == 2 { 3 } else { 2 });
    bed.task("without-quorum", wait(2_000)).await;
}

async fn add_voter(bed: &Testbed) -> usize {
    let (cluster, newcomer) = (&bed.cluster, bed.cluster.newcomer());
    let add = MemberAddRequest { peer_ur_ls: vec![newcomer.peer_url.clone()], is_learner: false };
    let added = bed.connect(1).await.cluster().member_add(add).await.unwrap().into_inner();
    cluster.note_members(added.members.into_iter().map(|it| it.peer_ur_ls).collect());
    let id = added.member.unwrap().id;
    cluster.join(&newcomer, id);
    let voters = || cluster.look(newcomer.member, 0).map(|view| view.raft.voters);
    until(|| voters().is_some_and(|it| it.len() == 1 && it[0].contains(&id))).await;
    newcomer.member
}
