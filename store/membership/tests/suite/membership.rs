//! A cluster refuses membership changes while it is new or a member is unavailable (G63, K8).

use std::time::Duration;

use detcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, PutRequest};
use detcd_api::{Client, Error};
use detcd_config::Config;
use detcd_transport::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, World, run_client};

const LIMIT: Duration = Duration::from_secs(2);

async fn connect(client: &ClientHost, member: usize) -> Client<Channel> {
    client.api(member, LIMIT).await.expect("it is up")
}

/// Sends `MemberAdd` for a voter to member number `through`. `Err` holds the status message.
async fn add(client: &ClientHost, through: usize) -> Result<(), String> {
    add_at(client, through, 99, false).await.map(drop)
}

/// Adds a member with the peer IP `10.0.0.<number>` and returns its id.
async fn add_at(
    client: &ClientHost,
    through: usize,
    number: u8,
    is_learner: bool,
) -> Result<u64, String> {
    let mut cluster = connect(client, through).await.cluster();
    let peer_ur_ls = vec![format!("http://10.0.0.{number}:2380")];
    let added = cluster.member_add(MemberAddRequest { peer_ur_ls, is_learner }).await;
    let added = added.map_err(|status| status.message().to_owned())?;
    Ok(added.into_inner().member.expect("the response names the member").id)
}

async fn remove(client: &ClientHost, through: usize, id: u64) -> Result<(), String> {
    let mut cluster = connect(client, through).await.cluster();
    let removed = cluster.member_remove(MemberRemoveRequest { id }).await;
    removed.map(drop).map_err(|status| status.message().to_owned())
}

/// Stops a member.
type Ending = fn(&Cluster, usize);

/// Stops a follower in a cluster of three with `end`. Checks that `MemberAdd` is refused until the follower has been
/// back for several seconds.
fn add_while_one_is_gone(seed: u64, end: Ending) {
    run_client(seed, ClusterConfig::default(), async move |cluster, client| {
        SimRuntime::sleep(Duration::from_secs(10)).await;
        let leader = cluster.leader().expect("somebody leads by now");
        let gone = cluster.members().find(|member| *member != leader).expect("three members");
        let third = 6 - leader - gone;
        let unhealthy = Err(Error::Unhealthy.message().to_owned());
        end(&cluster, gone);
        assert_eq!(add(&client, leader).await, unhealthy, "at once");
        SimRuntime::sleep(Duration::from_secs(3)).await;
        assert_eq!(add(&client, third).await, unhealthy, "a while later");
        cluster.restart(gone);
        cluster.heal_all();
        SimRuntime::sleep(Duration::from_secs(4)).await;
        assert_eq!(add(&client, leader).await, unhealthy, "too soon after the restart");
        SimRuntime::sleep(Duration::from_secs(4)).await;
        assert_eq!(add(&client, third).await, Ok(()), "it is back");
    });
}

#[test]
fn member_add_is_refused_as_soon_as_a_member_is_killed() {
    for seed in 0..4 {
        add_while_one_is_gone(seed, |cluster, member| cluster.kill(member));
    }
}

#[test]
fn member_add_is_refused_as_soon_as_a_member_loses_power() {
    for seed in 0..4 {
        add_while_one_is_gone(seed, |cluster, member| cluster.power_loss(member));
    }
}

#[test]
fn member_add_is_refused_as_soon_as_a_new_leader_loses_a_follower() {
    // A new leader counts a follower as available as soon as the follower has answered. If that follower is killed
    // right after the election, the leader must still refuse `MemberAdd`.
    for seed in 0..4 {
        run_client(seed, ClusterConfig::with_members(5), async |cluster, client| {
            SimRuntime::sleep(Duration::from_secs(10)).await;
            let first = cluster.leader().expect("somebody leads by now");
            cluster.kill(first);
            let second = loop {
                SimRuntime::sleep(Duration::from_millis(20)).await;
                if let Some(leader) = cluster.leader().filter(|leader| *leader != first) {
                    break leader;
                }
            };
            SimRuntime::sleep(Duration::from_millis(150)).await;
            let next = cluster.members().find(|member| ![first, second].contains(member));
            cluster.kill(next.expect("five members"));
            let unhealthy = Err(Error::Unhealthy.message().to_owned());
            // The addition must be refused: only three members run, and a cluster of six needs a quorum of four.
            assert_eq!(add(&client, second).await, unhealthy);
        });
    }
}

/// Runs `test` with several seeds, each time as soon as a new cluster of three has acknowledged its first write.
fn in_a_new_cluster<F>(edit: fn(&mut Config), test: fn(World, Cluster, ClientHost) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    for seed in 0..6 {
        let mut config = ClusterConfig::default();
        edit(&mut config.member);
        run_client(seed, config, async move |cluster, client| {
            let world = cluster.world().clone();
            while cluster.members().any(|member| cluster.look(member, 0).is_none()) {
                assert!(world.true_time() < 2 * LIMIT, "the members do not start");
                SimRuntime::sleep(Duration::from_millis(1)).await;
            }
            let put = PutRequest::new("k", "");
            connect(&client, 1).await.kv().put(put).await.expect("the cluster serves");
            test(world, cluster, client).await;
        });
    }
}

/// Adds and removes a voter and a learner through each member, and then removes a founder.
async fn change_freely(cluster: &Cluster, client: &ClientHost) {
    let requests = cluster.members().flat_map(|through| [(through, false), (through, true)]);
    for (number, (through, is_learner)) in (90..).zip(requests.collect::<Vec<_>>()) {
        let id = add_at(client, through, number, is_learner).await.expect("it is added");
        assert_eq!(remove(client, through, id).await, Ok(()));
    }
    let leader = cluster.leader().expect("somebody leads");
    let follower = cluster.id(leader % 3 + 1).expect("a founder");
    assert_eq!(remove(client, leader, follower).await, Ok(()));
}

#[test]
fn a_new_cluster_refuses_all_additions_and_removals_for_five_seconds() {
    in_a_new_cluster(
        |_| (),
        |world, cluster, client| async move {
            let unhealthy = Some(Error::Unhealthy.message().to_owned());
            for moment in [world.true_time(), Duration::from_millis(4_500)] {
                world.until(moment).await;
                for through in cluster.members() {
                    for is_learner in [false, true] {
                        assert_eq!(add_at(&client, through, 99, is_learner).await.err(), unhealthy);
                    }
                    for member in cluster.members() {
                        let id = cluster.id(member).expect("a founder");
                        assert_eq!(remove(&client, through, id).await.err(), unhealthy);
                    }
                }
            }
            world.until(Duration::from_millis(5_500)).await;
            change_freely(&cluster, &client).await;
        },
    );
}

#[test]
fn without_the_strict_check_a_new_cluster_changes_at_once() {
    in_a_new_cluster(
        |config| config.strict_reconfig_check = false,
        |world, cluster, client| async move {
            change_freely(&cluster, &client).await;
            assert!(world.true_time() < Duration::from_secs(5), "the cluster is no longer new");
        },
    );
}

#[test]
fn max_learners_limits_the_learners() {
    in_a_new_cluster(
        |config| config.max_learners = 2,
        |world, _, client| async move {
            world.until(Duration::from_secs(6)).await;
            let first = add_at(&client, 1, 91, true).await.expect("the first is added");
            add_at(&client, 2, 92, true).await.expect("the second is added");
            let too_many = Err(Error::TooManyLearners.message().to_owned());
            assert_eq!(add_at(&client, 3, 93, true).await, too_many);
            assert_eq!(remove(&client, 1, first).await, Ok(()));
            add_at(&client, 3, 93, true).await.expect("a place is free again");
        },
    );
}

/// As in etcd's `TestReproduce20340`, the others do not stay long enough to answer the member's regular question.
#[test]
fn one_refused_call_stops_a_removed_member() {
    for seed in 0..6 {
        run_client(seed, ClusterConfig::default(), async |cluster, client| {
            SimRuntime::sleep(Duration::from_secs(10)).await;
            let leader = cluster.leader().expect("somebody leads by now");
            let gone = leader % 3 + 1;
            cluster.isolate(gone);
            SimRuntime::sleep(Duration::from_secs(1)).await;
            assert_eq!(
                remove(&client, leader, cluster.id(gone).expect("it has run")).await,
                Ok(())
            );
            cluster.heal_all();
            SimRuntime::sleep(Duration::from_millis(400)).await;
            cluster.members().filter(|it| *it != gone).for_each(|it| cluster.kill(it));
            SimRuntime::sleep(Duration::from_secs(3)).await;
            assert!(cluster.observed().status(gone).is_removed());
        });
    }
}
