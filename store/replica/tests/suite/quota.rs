//! Tests who raises and clears the NOSPACE alarm (G71, G72).

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, PutRequest};
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime, run_client};

use crate::leaderless::{client, until_led};

#[test]
fn the_smallest_quota_stops_writes_through_any_member() {
    for (seed, (small, asked)) in (0..).zip([(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)]) {
        run_client(seed, ClusterConfig::default(), async move |cluster, host| {
            until_led(&host).await;
            SimRuntime::sleep(Duration::from_secs(1)).await;
            let reloaded = cluster.reload(small, |it| it.quota_backend_bytes = 65_536).await;
            assert_eq!(reloaded, Some(Ok(())));
            let client = client(&host, asked).await;
            for (bytes, due) in
                [(50_000, None), (20_000, None), (1, Some(Error::NoSpace.message()))]
            {
                let put = client.kv().put(PutRequest::new("k", vec![0; bytes])).await;
                assert_eq!(put.as_ref().err().map(|it| it.message()), due);
                SimRuntime::sleep(Duration::from_secs(1)).await;
            }
            let listed = client.maintenance().alarm(AlarmRequest::default()).await.unwrap();
            let owners = listed.get_ref().alarms.iter().map(|it| cluster.member(it.member_id));
            assert_eq!(owners.collect::<Vec<_>>(), [Some(small)]);
        });
    }
}

#[test]
fn an_alarm_that_a_client_has_raised_stays() {
    run_client(1, ClusterConfig::default(), async |cluster, host| {
        until_led(&host).await;
        let client = client(&host, 2).await;
        let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Nospace.into());
        let raise = AlarmRequest { action, member_id: cluster.id(1).unwrap(), alarm };
        client.maintenance().alarm(raise).await.unwrap();
        SimRuntime::sleep(Duration::from_secs(12)).await;
        let refusal = client.kv().put(PutRequest::new("k", "")).await.unwrap_err();
        assert_eq!(refusal.message(), Error::NoSpace.message());
    });
}
