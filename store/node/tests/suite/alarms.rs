//! Who clears a NOSPACE alarm.

use std::time::Duration;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, PutRequest};
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime, run_client};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn an_alarm_that_a_client_has_raised_survives_restarts_until_it_is_disarmed() {
    run_client(1, ClusterConfig::with_members(1), async |cluster, host| {
        let connect = async || {
            SimRuntime::sleep(20 * SECOND).await;
            host.api(1, SECOND).await.expect("the member listens")
        };
        let member_id = cluster.id(1).expect("a founder has an id");
        for (action, is_writable) in
            [(AlarmAction::Activate, false), (AlarmAction::Deactivate, true)]
        {
            let request =
                AlarmRequest { action: action.into(), member_id, alarm: AlarmType::Nospace.into() };
            connect().await.maintenance().alarm(request).await.expect("the member serves");
            for _ in 0..2 {
                SimRuntime::sleep(20 * SECOND).await;
                cluster.power_loss(1);
                cluster.restart(1);
                let put = connect().await.kv().put(PutRequest::new("k", "")).await;
                assert_eq!(put.is_ok(), is_writable, "{put:?}");
            }
        }
    });
}
