//! The tasks for three members. Member 1 leads at first.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all, try_join_all};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::Stall;

use super::meter::{Meter, task};
use super::store_tasks::{gets, load, puts_at_once, puts_in_a_row, read, txn};
use crate::run::operator::drills::lab::{Lab, REACTION, compact, put, wait};
use crate::run::operator::drills::leases::{grant, renew, time_left};
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

/// Waits until all running members have applied the same entries.
async fn converge(lab: &Lab) -> Checked {
    let applied = |member| lab.members.status(member).applied;
    let running = || lab.members.all().filter(|member| lab.members.is_up(*member));
    let is_level = || running().map(applied).min() == running().map(applied).max();
    require(within(REACTION, is_level).await, || "a member does not catch up".to_owned())
}

async fn elect(lab: &Lab) -> Checked<usize> {
    within(REACTION, || lab.members.leader().is_some()).await;
    lab.leader_among(1)
}

pub(super) fn traffic<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let (leader, follower) = (&lab.ready().await?, &lab.connect(2).await?);
        put(follower, "a", 0).await?;
        wait(500).await;
        task!(meter, "idle", wait(2_000).await);
        task!(meter, "puts", puts_in_a_row(leader, 32, 100).await?);
        task!(meter, "crowd", puts_at_once(leader, 96, 100).await?);
        task!(meter, "forwarded-puts", puts_in_a_row(follower, 32, 100).await?);
        task!(meter, "forwarded-crowd", puts_at_once(follower, 96, 100).await?);
        task!(meter, "large-puts", puts_at_once(follower, 8, 40_000).await?);
        let small = || vec![PutRequest::new("a", "").into(), RangeRequest::key("a").into()];
        task!(meter, "forwarded-txns", {
            for _ in 0..16 {
                txn(follower, small()).await?;
                txn(follower, vec![DeleteRangeRequest::key("a").into()]).await?;
            }
        });
        task!(meter, "reads", gets(leader, 8..40).await?);
        task!(meter, "forwarded-reads", gets(follower, 8..40).await?);
        let reads = (0..64).map(|_| read(follower, RangeRequest::key("a")));
        task!(meter, "reading-crowd", try_join_all(reads).await?);
        let (lease, _) = grant(follower, Duration::from_secs(60)).await?;
        task!(meter, "renewals", {
            for _ in 0..16 {
                accepted("a renewal", renew(follower, lease).await)?;
                time_left(follower, lease).await?;
            }
        });
        lab.delay_links_of(3, Duration::from_millis(120));
        task!(meter, "slow-link", wait(2_000).await);
        task!(meter, "slow-link-reads", gets(leader, 8..40).await?);
        task!(meter, "slow-link-puts", puts_in_a_row(&lab.connect(3).await?, 2, 100).await?);
        lab.members.cluster.isolate(2);
        task!(meter, "abandoned-requests", {
            let request = |number| async move {
                let limit = Duration::from_millis(50);
                match number % 2 {
                    0 => drop(SimRuntime::timeout(limit, put(follower, "a", 100)).await),
                    _ => drop(SimRuntime::timeout(limit, gets(follower, 0..1)).await),
                }
            };
            join_all((0..64).map(request)).await;
        });
        Ok(())
    }
    .boxed()
}

pub(super) fn lag<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let (leader, cluster) = (&lab.ready().await?, &lab.members.cluster);
        task!(meter, "load", load(leader, 0..384).await?);
        task!(meter, "slow-disk", {
            let stall = Stall::new(Duration::from_millis(60), "");
            let disk = lab.members.host(3).disk().clone();
            disk.set_faults_for(Duration::from_secs(1), |faults| faults.sync_stalls = stall);
            puts_in_a_row(leader, 80, 100).await?;
            converge(lab).await?;
        });
        wait(1_000).await;
        cluster.kill(3);
        task!(meter, "without-follower", puts_at_once(leader, 60, 3_000).await?);
        task!(meter, "dead-follower", wait(1_500).await);
        cluster.restart(3);
        task!(meter, "catch-up", converge(lab).await?);
        cluster.kill(3);
        task!(meter, "purge", {
            for _ in 0..4 {
                puts_at_once(leader, 75, 100).await?;
            }
        });
        cluster.restart(3);
        task!(meter, "snapshot", converge(lab).await?);
        task!(meter, "puts-after-snapshot", puts_in_a_row(&lab.connect(3).await?, 8, 100).await?);
        task!(meter, "idle", wait(1_000).await);
        Ok(())
    }
    .boxed()
}

pub(super) fn leaders<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let (client, cluster) = (&task!(meter, "found", lab.ready().await?), &lab.members.cluster);
        for _ in 0..3 {
            compact(client, put(client, "a", 0).await?).await?;
        }
        task!(meter, "hash-checks", wait(2_100).await);
        task!(meter, "transfer", lab.make_leader(2).await?);
        cluster.isolate(3);
        task!(meter, "isolated-follower", wait(2_500).await);
        cluster.heal_all();
        task!(meter, "healed", lab.await_service(3).await?);
        wait(1_000).await;
        cluster.kill(2);
        task!(meter, "failover", elect(lab).await?);
        task!(meter, "first-put", put(client, "a", 0).await?);
        cluster.restart(2);
        task!(meter, "return", lab.await_service(2).await?);
        lab.make_leader(1).await?;
        task!(meter, "handover", {
            lab.shut_down(1).await?;
            put(&lab.connect(2).await?, "a", 0).await?;
        });
        cluster.restart(1);
        lab.ready().await?;
        task!(meter, "updates", {
            let peer_ur_ls = cluster.founder_config(3).initial_advertise_peer_urls;
            let (update, mut members) = (
                MemberUpdateRequest { id: lab.id(3), peer_ur_ls },
                lab.connect(1).await?.cluster(),
            );
            for _ in 0..24 {
                succeed("an update", members.member_update(update.clone())).await?;
            }
        });
        let voter = task!(meter, "add", lab.grow(false).await?);
        let remove = MemberRemoveRequest { id: lab.id(voter) };
        let mut members = lab.connect(2).await?.cluster();
        task!(meter, "remove", succeed("a removal", members.member_remove(remove)).await?);
        lab.await_removal(voter).await?;
        task!(meter, "after-removal", wait(1_400).await);
        let remove = MemberRemoveRequest { id: lab.id(1) };
        task!(meter, "remove-leader", {
            succeed("a removal", members.member_remove(remove)).await?;
            lab.await_removal(1).await?;
            elect(lab).await?;
        });
        let leader = elect(lab).await?;
        cluster.kill(if leader == 2 { 3 } else { 2 });
        task!(meter, "without-quorum", wait(2_000).await);
        Ok(())
    }
    .boxed()
}
