//! Who raises and clears the NOSPACE alarm (G71, G72).

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, PutRequest};

use crate::operator::*;

#[test]
fn the_smallest_quota_stops_writes_through_any_member() {
    for (seed, (small, asked)) in (0..).zip([(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)]) {
        operate(seed, defaults(3, |_| {}), async move |op| {
            op.ready().await;
            assert_eq!(op.reload(small, |it| it.quota_backend_bytes = 65_536).await, Some(Ok(())));
            let api = op.api(asked).await;
            for (bytes, due) in [(50_000, None), (20_000, None), (1, Some(Error::NoSpace))] {
                let put = api.kv().put(PutRequest::new("k", vec![0; bytes])).await;
                assert_eq!(put.err().map(known), due);
                wait(1_000).await;
            }
            let listed = api.maintenance().alarm(AlarmRequest::default()).await.unwrap();
            let owners = listed.get_ref().alarms.iter().map(|it| op.member(it.member_id));
            assert_eq!(Vec::from_iter(owners), [Some(small)]);
        });
    }
}

#[test]
fn an_alarm_that_a_client_has_raised_survives_restarts_until_it_is_disarmed() {
    for members in [1, 3] {
        operate(1, defaults(members, |_| {}), async move |op| {
            op.ready().await;
            for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
                let (member_id, alarm) = (op.id(1), AlarmType::Nospace.into());
                let request = AlarmRequest { action: action.into(), member_id, alarm };
                op.api(members).await.maintenance().alarm(request).await.unwrap();
                for _ in 0..3 {
                    wait(20_000).await;
                    let put = op.api(1).await.kv().put(PutRequest::new("k", "")).await;
                    let due = (action == AlarmAction::Activate).then_some(Error::NoSpace);
                    assert_eq!(put.err().map(known), due);
                    op.power_loss(1);
                    op.restart(1);
                }
                op.await_service(1).await;
            }
        });
    }
}
