//! Tests a cluster without a leader (G18, G52, G93; E44). Requests with the `hasleader` header fail at once, and
//! watches with it end. Other requests that need a quorum wait until the request timeout. An isolated member
//! notices by itself that there is no leader (K12, K26, G70). The election timeout is a second, as in etcd.

use std::fmt::Debug;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use futures_util::future::join3;
use futures_util::{StreamExt, stream};
use tonic::{Code, Request, Status};

use crate::operator::*;

fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request
}

/// Checks that a call fails with `due` after this many whole seconds.
async fn assert_fails<T: Debug>(
    op: &Operator,
    call: impl Future<Output = Result<T, Status>>,
    due: impl Into<Status>,
    seconds: u64,
) {
    let (begin, status, due) = (op.now_ms(), call.await.unwrap_err(), due.into());
    assert_eq!((status.code(), status.message()), (due.code(), due.message()));
    assert_eq!((op.now_ms() - begin) / 500, 2 * seconds, "half seconds until {status}");
}

/// Cuts all links between the three members. Clients still reach all members.
async fn tear_apart(op: &Operator) {
    op.ready().await;
    op.partition(&[vec![1], vec![2], vec![3]]);
    // etcd's members forget their leader after one to two election timeouts.
    wait(2_000).await;
}

#[test]
fn without_a_leader_hasleader_requests_fail_at_once_and_other_requests_time_out() {
    operate(1, defaults(3, |_| {}), async |op| {
        tear_apart(op).await;
        wait(500).await;
        for member in op.members() {
            let status = op.status(member).await;
            assert_eq!((status.leader, status.errors), (0, vec![Error::NoLeader.message().into()]));
        }
        for member in op.members() {
            let (api, put, get) =
                (op.api(member).await, PutRequest::new("k", ""), RangeRequest::key("k"));
            let (mut kv, mut cluster) = (api.kv(), api.cluster());
            assert_fails(op, kv.put(requiring_leader(put.clone())), Error::NoLeader, 0).await;
            assert_fails(op, kv.range(requiring_leader(get.clone())), Error::NoLeader, 0).await;
            let expiry = Status::new(Code::DeadlineExceeded, "context deadline exceeded");
            assert_fails(op, kv.put(put), expiry, 7).await;
            assert_fails(op, kv.range(get.clone()), Error::Timeout, 7).await;
            let local = kv.range(RangeRequest { serializable: true, ..get }).await.unwrap();
            assert_eq!(local.get_ref().count, 0);
            // A linearizable member list needs a leader, and a local one does not (G68).
            let list = |linearizable| MemberListRequest { linearizable };
            assert_fails(op, cluster.member_list(list(true)), Error::Timeout, 7).await;
            assert_eq!(cluster.member_list(list(false)).await.unwrap().get_ref().members.len(), 3);
        }
        op.heal_all();
        op.ready().await;
        for member in op.members() {
            op.await_service(member).await;
            let status = op.status(member).await;
            assert_eq!((status.leader, status.errors), (op.id(1), vec![]));
        }
    });
}

#[test]
fn a_watch_that_requires_a_leader_ends_without_one_and_others_stay() {
    operate(2, defaults(3, |_| {}), async |op| {
        op.ready().await;
        let mut watch = op.api(2).await.watch();
        let create = || WatchRequest::from(WatchCreateRequest::key("k"));
        let requests = || stream::iter([create()]).chain(stream::pending());
        let mut strict = watch.watch(requiring_leader(requests())).await.unwrap().into_inner();
        let mut calm = watch.watch(requests()).await.unwrap().into_inner();
        for stream in [&mut strict, &mut calm] {
            assert!(stream.message().await.unwrap().unwrap().created);
        }
        op.partition(&[vec![1], vec![2], vec![3]]);
        assert!(timeout(2_990, strict.message()).await.is_none(), "the watch ends early");
        let end = timeout(4_000, strict.message()).await.unwrap().unwrap_err();
        assert_eq!(known(end), Error::NoLeader);
        assert!(timeout(5_000, calm.message()).await.is_none(), "the plain watch ends");
        assert_fails(op, watch.watch(requiring_leader(requests())), Error::NoLeader, 0).await;
        op.heal_all();
        op.await_service(2).await;
        watch.watch(requiring_leader(requests())).await.unwrap();
    });
}

#[test]
fn a_put_to_an_isolated_leader_fails_within_the_request_timeout() {
    operate(3, defaults(3, |_| {}), async |op| {
        let mut kv = op.ready().await.kv();
        op.isolate(1);
        // The request timeout is 5 s plus two election timeouts (G18).
        assert_fails(op, kv.put(PutRequest::new("k", "")), Error::Timeout, 7).await;
    });
}

#[test]
fn a_restarted_follower_reports_no_leader_before_it_hears_from_one() {
    operate(4, defaults(3, |_| {}), async |op| {
        tear_apart(op).await;
        op.kill(2);
        op.restart(2);
        assert!(within(900, || op.has_started(2)).await, "the stored leader has timed out");
        assert_eq!(op.status(2).await.leader, 0);
    });
}

#[test]
fn a_follower_that_is_cut_off_together_with_the_leader_reports_no_leader() {
    operate(1, defaults(5, |_| {}), async |op| {
        op.ready().await;
        op.partition(&[vec![1, 2], vec![3, 4, 5]]);
        wait(5_000).await;
        assert_eq!((op.status(1).await.leader, op.status(2).await.leader), (0, 0));
    });
}

#[test]
fn plain_requests_survive_a_slow_election() {
    operate_each(0..6, defaults(3, |_| {}), async |op, seed| {
        tear_apart(op).await;
        let api = op.api(seed as usize % 3 + 1).await;
        let healing = async {
            wait(3_000).await;
            op.heal_all();
        };
        join3(put(&api, "k", 0), api.kv().range(RangeRequest::all()), healing).await.1.unwrap();
    });
}
