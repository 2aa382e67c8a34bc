//! Work that members do on a schedule comes neither early nor late.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::config::Retention;

use crate::operator::*;

#[test]
fn compaction_by_time_keeps_one_period_under_any_leader() {
    const PERIOD_MS: u64 = 4_000;
    let retention = Retention::Period(Duration::from_millis(PERIOD_MS));
    operate(1, settings(2, |it| it.auto_compaction = retention), async |op| {
        let (api, mut writes) = (op.ready().await, Vec::new());
        for step in 1..=100 {
            writes.push((put(&api, "a", 0).await, op.now_ms()));
            if step % 15 == 0 {
                op.make_leader(1 + step / 15 % 2).await;
            }
            wait(PERIOD_MS / 20).await;
            let before = |age| writes.iter().rfind(|it| it.1 + age <= op.now_ms()).map(|it| it.0);
            let allowed = before(PERIOD_MS * 9 / 4).unwrap_or(-1)..=before(PERIOD_MS).unwrap_or(1);
            let compacted = op.cluster.look(1, 0).unwrap().compact_revision;
            assert!(allowed.contains(&compacted), "{compacted} is not in {allowed:?}");
        }
    });
}

#[test]
fn a_new_leader_continues_a_lease_from_its_checkpoint_or_a_later_renewal() {
    const TTL: i64 = 300;
    let config = settings(2, |it| {
        (it.heartbeat_interval_ms, it.election_timeout_ms) = (500, 4_000);
        it.lease_checkpoint_interval = Duration::from_secs(10);
    });
    operate(1, config, async |op| {
        let api = op.ready().await;
        let left_under = async |leader| {
            op.make_leader(leader).await;
            let request = LeaseTimeToLiveRequest { id: 1, keys: false };
            api.lease().lease_time_to_live(request).await.unwrap().into_inner().ttl
        };
        api.lease().lease_grant(LeaseGrantRequest { id: 1, ttl: TTL }).await.unwrap();
        // The renewal arrives while the first checkpoint waits for a slow sync.
        wait(9_900).await;
        op.stall_log(2, 2_300, 2_300);
        wait(1_000).await;
        renew(&api, 1).await;
        put(&api, "a", 0).await;
        assert!(left_under(2).await >= TTL);
        wait(35_000).await;
        // The checkpoint is 5 s old, and each new leader adds its election timeout.
        let (left, expected) = (left_under(1).await, TTL - 30 + 2 * 4);
        assert!(left.abs_diff(expected) <= 3, "{left} s are left");
    });
}
