//! Tests calls at a follower whose leader fails.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{
    LeaseGrantRequest, MemberAddRequest, MemberListRequest, RangeRequest,
};
use detcd_api::v3lockpb::LockRequest;
use detcd_node::grpc::Channel;
use futures_util::future::join;
use openraft_rt::AsyncRuntime;
use sim::{Cluster, ClusterConfig, SimRuntime as R, World, run};

const SECOND: Duration = Duration::from_secs(1);

fn at_follower<F: Future<Output: Send> + Send + 'static>(
    seed: u64,
    test: impl FnOnce(Cluster, Client<Channel>) -> F + Send + 'static,
) -> F::Output {
    run(seed, move || async move {
        let cluster = Cluster::boot(&World::default(), &ClusterConfig::with_members(3));
        R::sleep(10 * SECOND).await;
        let (host, follower) = (cluster.client("client", 1), cluster.leader().unwrap() % 3 + 1);
        let own = host.clone();
        let test = async move { test(cluster, own.api(follower, SECOND).await.unwrap()).await };
        host.host().spawn(test).await.unwrap()
    })
}

#[test]
fn a_membership_change_succeeds_exactly_if_it_takes_effect() {
    let added = Vec::from_iter((0..60).map(|seed| {
        at_follower(seed, move |cluster, client| async move {
            let learner = MemberAddRequest {
                peer_ur_ls: vec!["http://10.9.9.9:2380".into()],
                is_learner: true,
            };
            let failure = async {
                R::sleep(Duration::from_millis(seed / 2)).await;
                cluster.kill(cluster.leader().unwrap());
            };
            let (answer, ()) = join(client.cluster().member_add(learner), failure).await;
            R::sleep(5 * SECOND).await;
            let listed =
                client.cluster().member_list(MemberListRequest { linearizable: true }).await;
            assert_eq!(answer.is_ok(), listed.unwrap().get_ref().members.len() == 4, "seed {seed}");
            answer.is_ok()
        })
    }));
    assert!(added.contains(&false) && added.contains(&true), "{added:?}");
}

#[test]
fn a_lock_that_is_cancelled_without_a_leader_is_never_taken() {
    at_follower(1, |cluster, client| async move {
        client.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 1 }).await.unwrap();
        cluster.partition(&[vec![1], vec![2], vec![3]]);
        R::sleep(5 * SECOND).await;
        let request = LockRequest { name: "lock".into(), lease: 1 };
        R::timeout(SECOND / 5, client.lock().lock(request)).await.unwrap_err();
        R::sleep(SECOND / 5).await;
        cluster.heal_all();
        R::sleep(10 * SECOND).await;
        assert_eq!(client.kv().range(RangeRequest::all()).await.unwrap().get_ref().count, 0);
    });
}
