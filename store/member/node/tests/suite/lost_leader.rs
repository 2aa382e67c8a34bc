//! Tests calls at a follower whose leader fails.

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use detcd_api::v3lockpb::LockRequest;
use futures_util::future::{join, join_all};

use crate::operator::*;

#[test]
fn a_forwarded_write_succeeds_exactly_if_it_outlives_its_leader() {
    operate_each(0..24, defaults(3, |_| {}), async |op, seed| {
        op.ready().await;
        let (api, end) = (op.api(2).await, op.now_ms() + 2 * (50 + seed));
        let write_until_end = async |writer| {
            let mut answers = Vec::new();
            while op.now_ms() < end {
                let key = format!("{writer}/{}", answers.len());
                // Large commands do not share the stream to the leader.
                let value = vec![0; if writer == 0 { 40_000 } else { 1 }];
                answers.push((key.clone(), api.kv().put(PutRequest::new(key, value)).await));
            }
            answers
        };
        let fault = async {
            wait(50 + seed).await;
            match seed % 3 {
                0 => op.kill(1),
                1 => op.isolate(1),
                _ => op.reset_connections(1, 2),
            }
        };
        let (answers, ()) = join(join_all((0..6).map(write_until_end)), fault).await;
        for (key, answer) in answers.into_iter().flatten() {
            let read = api.kv().range(RangeRequest::key(key)).await.unwrap().into_inner();
            let stored = read.kvs.first().map(|it| (it.mod_revision, it.version));
            let answer = answer.map(|it| (it.into_inner().header.unwrap().revision, 1));
            assert_eq!(stored.as_ref(), answer.as_ref().ok(), "seed {seed}: {answer:?}");
            if let Err(status) = answer {
                assert!(status.message().starts_with(Error::Timeout.message()), "{status:?}");
            }
        }
    });
}

#[test]
fn a_membership_change_succeeds_exactly_if_it_takes_effect() {
    let added = Vec::from_iter((0..60).map(|seed| {
        operate(seed, defaults(3, |_| {}), async move |op| {
            op.ready().await;
            wait(6_000).await;
            let mut cluster = op.api(2).await.cluster();
            let learner = MemberAddRequest { peer_ur_ls: vec![absent_url(1)], is_learner: true };
            let failure = async {
                wait(seed / 2).await;
                op.kill(1);
            };
            let (answer, ()) = join(cluster.member_add(learner), failure).await;
            wait(5_000).await;
            let listed = cluster.member_list(MemberListRequest { linearizable: true }).await;
            assert_eq!(answer.is_ok(), listed.unwrap().get_ref().members.len() == 4, "seed {seed}");
            answer.is_ok()
        })
    }));
    assert!(added.contains(&false) && added.contains(&true), "{added:?}");
}

#[test]
fn a_lock_that_is_cancelled_without_a_leader_is_never_taken() {
    operate(1, defaults(3, |_| {}), async |op| {
        op.ready().await;
        let api = op.api(2).await;
        api.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 1 }).await.unwrap();
        op.partition(&[vec![1], vec![2], vec![3]]);
        wait(5_000).await;
        let request = LockRequest { name: "lock".into(), lease: 1 };
        assert!(timeout(200, api.lock().lock(request)).await.is_none());
        wait(200).await;
        op.heal_all();
        wait(10_000).await;
        assert_eq!(op.keys(2).await, []);
    });
}
