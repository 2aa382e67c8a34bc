//! No lease expires early, and each expires soon after its TTL (G54 to G61).

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::future::join;
use futures_util::{StreamExt, stream};

use crate::operator::*;

const TTL_MS: u64 = 5_000;
/// How late a lease may expire. The leader checks leases twice a second, and each revocation takes a moment.
const LATE_MS: u64 = 1_000;

async fn grant_with_key(api: &Api, id: i64) {
    api.lease().lease_grant(LeaseGrantRequest { id, ttl: TTL_MS as i64 / 1_000 }).await.unwrap();
    api.kv().put(PutRequest { lease: id, ..PutRequest::new(format!("k{id}"), "") }).await.unwrap();
}

async fn leased_keys(api: &Api) -> i64 {
    let all = RangeRequest { count_only: true, ..RangeRequest::between("k", "l") };
    api.kv().range(all).await.unwrap().into_inner().count
}

#[test]
fn a_lease_survives_leader_changes_and_expires_after_renewals_stop() {
    operate_each(0..6, defaults(3, |_| {}), async |op, _| {
        grant_with_key(&op.ready().await, 7).await;
        for round in 0..8 {
            let leader = op.leader().unwrap();
            match round % 3 {
                0 => {}
                1 => op.power_loss(leader),
                _ => op.isolate(leader),
            }
            op.await_service(leader % 3 + 1).await;
            for _ in 0..4 {
                renew(&op.api(leader % 3 + 1).await, 7).await;
                wait(2_000).await;
            }
            op.restart_all();
            wait(500).await;
        }
        let (api, renewed) = (op.api(op.leader().unwrap()).await, op.now_ms());
        renew(&api, 7).await;
        while leased_keys(&api).await == 1 {
            assert!(op.now_ms() <= renewed + TTL_MS + LATE_MS, "the lease ends late");
            wait(50).await;
        }
        assert!(op.now_ms() >= renewed + TTL_MS, "the lease ends early");
    });
}

#[test]
fn twenty_thousand_leases_end_within_two_seconds_and_delay_no_put() {
    const LEASES: i64 = 20_000;
    operate(1, defaults(3, |_| {}), async |op| {
        let (api, first) = (op.ready().await, op.now_ms());
        stream::iter(1..=LEASES).for_each_concurrent(500, |id| grant_with_key(&api, id)).await;
        let last = op.now_ms();
        assert!(last < first + TTL_MS, "granting the leases took longer than their TTL");
        while let left @ 1.. = leased_keys(&api).await {
            assert!(left == LEASES || op.now_ms() >= first + TTL_MS, "a lease ends early");
            assert!(op.now_ms() <= last + TTL_MS + 2 * LATE_MS, "{left} leases end late");
            assert!(timeout(100, put(&api, "other", 0)).await.is_some());
            wait(50).await;
        }
        assert!(op.now_ms() >= first + TTL_MS, "all leases end early");
    });
}

#[test]
fn neither_the_expiry_nor_the_checkpoint_of_a_lease_hits_a_later_lease_with_its_id() {
    // During the stall, the shorter lease expires, and the longer one is due for a checkpoint.
    for first_ttl in [2, 20] {
        let config = defaults(1, |it| it.lease_checkpoint_interval = Duration::from_secs(2));
        operate(1, config, async move |op| {
            let api = op.ready().await;
            let grant_after = async |millis, ttl| {
                wait(millis).await;
                api.lease().lease_grant(LeaseGrantRequest { id: 7, ttl }).await.unwrap();
            };
            grant_after(1_500, first_ttl).await;
            wait(1_000).await;
            op.stall_log(1, 2_500, 50);
            let revocation = LeaseRevokeRequest { id: 7 };
            join(api.lease().lease_revoke(revocation), grant_after(50, 100)).await.0.unwrap();
            wait(100).await;
            // A new leader takes the remaining time from the last checkpoint.
            op.kill(1);
            op.restart(1);
            op.await_service(1).await;
            let request = LeaseTimeToLiveRequest { id: 7, keys: false };
            let left = op.api(1).await.lease().lease_time_to_live(request).await.unwrap();
            assert!(left.get_ref().ttl > 90, "{left:?} after a lease of {first_ttl} s");
        });
    }
}
