//! What the health checks report.

use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use tonic::body::Body;
use tonic::codegen::{Service, http};

use crate::operator::*;

/// The results of `/health`, `/readyz` and `/livez`.
async fn checks(op: &Operator, member: usize) -> [bool; 3] {
    let passes = async |path| {
        let mut channel = op.client.connect(member, Duration::from_secs(1)).await.unwrap();
        let request = http::Request::get(format!("http://member/{path}")).body(Body::empty());
        channel.call(request.unwrap()).await.unwrap().status().is_success()
    };
    [passes("health").await, passes("readyz").await, passes("livez").await]
}

#[test]
fn a_member_is_not_ready_while_its_log_hangs() {
    const HANG_MS: u64 = 30_000;
    for (members, member) in [(1, 1), (3, 1), (3, 3)] {
        operate(1, settings(members, |_| {}), async move |op| {
            let api = op.ready().await;
            for (sync_ms, is_ready) in [(1_000, true), (HANG_MS, false)] {
                op.stall_log(member, sync_ms, HANG_MS);
                timeout(500, api.kv().put(PutRequest::new("key", ""))).await;
                let expected = [is_ready, is_ready, true];
                assert_eq!(checks(op, member).await, expected, "member {member} of {members}");
                wait(HANG_MS).await;
            }
            assert_eq!(checks(op, member).await, [true; 3], "member {member} of {members}");
        });
    }
}
