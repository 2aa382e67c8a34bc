//! A member that must stop ends its process soon, whatever it is doing.

use detcd_api::etcdserverpb::*;
use detcd_node::storage::STATE_FILE;
use futures_util::future::{join, join_all};
use sim::disk::{Aim, Call, Faults};

use crate::operator::*;

fn fail_always(op: &Operator, member: usize, call: Call, files: &str) {
    op.disk(member).set_faults(|faults| _ = faults.fails.insert(call, Aim::always(files)));
}

/// A failed sync leaves data in the page cache that is not on the disk, so only a reboot is safe.
fn reboot(op: &Operator, member: usize) {
    op.power_loss(member);
    op.disk(member).set_faults(|faults| *faults = Faults::default());
    op.restart_all();
}

async fn work(op: &Operator, api: Api) {
    let writer = async |_| while api.kv().put(PutRequest::new("a", "")).await.is_ok() {};
    let long_request = async {
        wait(below(20) as u64).await;
        match below(4) {
            0 => _ = api.maintenance().move_leader(MoveLeaderRequest { target_id: op.id(3) }).await,
            1 => _ = api.maintenance().defragment(DefragmentRequest {}).await,
            2 => _ = api.maintenance().hash_kv(HashKvRequest::default()).await,
            _ => {
                let request =
                    MemberAddRequest { peer_ur_ls: vec![absent_url(1)], is_learner: true };
                _ = api.cluster().member_add(request).await;
            }
        }
    };
    join(join_all((0..3).map(writer)), long_request).await;
}

#[test]
fn a_busy_member_ends_on_sigterm_and_after_a_failed_sync() {
    operate_each(0..8, settings(3, |_| {}), async |op, seed| {
        op.ready().await;
        let member = pick(&[1, 1, 2]);
        if below(3) == 0 {
            op.host(3).pause();
        }
        let stop = async {
            wait(below(25) as u64).await;
            if seed % 2 == 0 {
                op.terminate(member);
            } else {
                op.allow_failure(member);
                fail_always(op, member, Call::Sync, "wal");
                assert!(within(REACTION_MS, || !op.disk(member).strikes().is_empty()).await);
            }
            if pick(&[false, true]) {
                op.isolate(member);
            }
            op.await_exit(member).await;
        };
        join(timeout(REACTION_MS, work(op, op.api(member).await)), stop).await;
        op.host(3).resume();
        reboot(op, member);
        op.await_service(member).await;
    });
}

#[test]
fn a_disk_that_fails_during_a_start_or_a_stop_ends_the_member_and_loses_no_write() {
    operate(1, settings(1, |it| it.wal_segment_bytes = 1 << 10), async |op| {
        op.allow_failure(1);
        let (mut revision, strikes) = (1, || op.disk(1).strikes().values().sum::<u64>());
        for call in Call::ALL {
            for files in ["", "wal", STATE_FILE, "state-"] {
                revision += 1;
                assert_eq!(put(&op.ready().await, "a", 300).await, revision);
                fail_always(op, 1, call, files);
                op.terminate(1);
                op.await_exit(1).await;
                reboot(op, 1);

                wait(pick(&[0, below(12) as u64])).await;
                let before = strikes();
                fail_always(op, 1, call, files);
                let is_over = within(REACTION_MS, || !op.is_up(1) || op.has_started(1));
                assert!(is_over.await, "a start hangs if {call} of {files}* fails");
                if strikes() > before {
                    op.await_exit(1).await;
                }
                reboot(op, 1);
            }
        }
    });
}
