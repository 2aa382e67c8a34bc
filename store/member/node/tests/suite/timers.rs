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
            let compacted = op.look(1, 0).unwrap().compact_revision;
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

async fn overwrite(api: &Api, times: usize) {
    for _ in 0..times {
        put(api, "k", 0).await;
    }
}

#[test]
fn g37_a_physical_compaction_has_no_timeout() {
    let config = defaults(1, |it| it.sizes.compaction_rows = 1);
    let limit_ms = config.member.request_timeout().as_millis() as u64;
    operate(1, config, async move |op| {
        let api = op.ready().await;
        overwrite(&api, 1_000).await;
        let begin = op.now_ms();
        compact(&api, 1_001).await;
        assert!(op.now_ms() > begin + limit_ms, "the compaction was too fast");
    });
}

#[test]
fn k17_compaction_by_revision_keeps_the_retention_of_the_last_valid_reload() {
    operate(1, defaults(1, |it| it.auto_compaction = Retention::Revisions(30)), async |op| {
        let compacted_after = async |seconds: u64| {
            wait(seconds * 1_000).await;
            op.look(1, 0).unwrap().compact_revision
        };
        let retain = async |it| op.reload(1, move |config| config.auto_compaction = it).await;
        let (never, api) = (compacted_after(5).await, op.ready().await);
        overwrite(&api, 50).await;
        assert_eq!(compacted_after(290).await, never, "the interval is five minutes");
        assert_eq!(compacted_after(10).await, 51 - 30);
        assert_eq!(retain(Retention::Revisions(10)).await, Some(Ok(())));
        assert_eq!(compacted_after(301).await, 51 - 10);

        let broken = op.reload(1, |it| {
            (it.auto_compaction, it.max_request_bytes) = (Retention::Revisions(1), usize::MAX);
        });
        assert!(matches!(broken.await, Some(Err(_))));
        overwrite(&op.api(1).await, 50).await;
        assert_eq!(compacted_after(150).await, 51 - 10);
        assert_eq!(retain(Retention::Revisions(10)).await, Some(Ok(())));
        assert_eq!(compacted_after(151).await, 101 - 10, "the same retention keeps the schedule");

        assert_eq!(retain(Retention::Everything).await, Some(Ok(())));
        overwrite(&op.api(1).await, 50).await;
        assert_eq!(compacted_after(301).await, 101 - 10);
    });
}

#[test]
fn an_idle_cluster_logs_no_further_automatic_compactions() {
    let retention = Retention::Period(Duration::from_secs(1));
    operate(1, defaults(1, |it| it.auto_compaction = retention), async |op| {
        overwrite(&op.ready().await, 3).await;
        wait(5_000).await;
        assert_eq!(op.look(1, 0).unwrap().compact_revision, 4);
        let applied = op.state(1).applied;
        wait(10_000).await;
        assert_eq!(op.state(1).applied, applied);
    });
}
