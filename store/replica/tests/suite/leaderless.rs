//! Tests a cluster without a leader (G18, G52, G93; E44). Requests with the `hasleader` header fail at once, and
//! watches with it end. Other requests that need a quorum wait until the request timeout. An isolated member
//! notices by itself that there is no leader (K12, K26, G70).

use std::time::Duration;

use detcd_api::etcdserverpb::{
    MemberListRequest, PutRequest, RangeRequest, StatusRequest, WatchCreateRequest, WatchRequest,
};
use detcd_api::{Client, Error};
use detcd_transport::Channel;
use futures_util::future::{join, join_all, join3};
use futures_util::{StreamExt, stream};
use openraft_rt::{AsyncRuntime, Instant};
use sim::{ClientHost, Cluster, ClusterConfig, SimInstant, SimRuntime, run_client};
use tonic::{Code, Request, Status};

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(2);
/// The election timeout of the members, which is also etcd's default.
const ELECTION_TIMEOUT: Duration = SECOND;

fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().expect("it is text"));
    request
}

pub(crate) async fn client(host: &ClientHost, member: usize) -> Client<Channel> {
    loop {
        if let Ok(client) = host.api(member, LIMIT).await {
            return client;
        }
        R::sleep(SECOND / 10).await;
    }
}

/// Waits until the cluster acknowledges a write.
pub(crate) async fn until_led(host: &ClientHost) {
    loop {
        let put = PutRequest::new("begun", "");
        let client = client(host, 1).await;
        if matches!(R::timeout(LIMIT, client.kv().put(put)).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// Returns the error of a request that must fail, and the time until the error.
async fn refused<T>(asking: impl Future<Output = Result<T, Status>> + Send) -> (Status, Duration) {
    let begin = SimInstant::now();
    match R::timeout(30 * SECOND, asking).await {
        Ok(Err(status)) => (status, begin.elapsed()),
        Ok(Ok(_)) => panic!("it was answered without a leader"),
        Err(_) => panic!("it was not answered at all"),
    }
}

fn assert_no_leader(status: &Status) {
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    assert_eq!(status.message(), "etcdserver: no leader");
}

/// Waits for a leader, and cuts all links between the three members. Clients still reach all members. Returns the
/// former leader.
async fn tear_apart(cluster: &Cluster, host: &ClientHost) -> usize {
    until_led(host).await;
    let leader = cluster.leader().expect("somebody leads after a write");
    cluster.partition(&[vec![1], vec![2], vec![3]]);
    // etcd's members forget their leader after one to two election timeouts.
    R::sleep(2 * ELECTION_TIMEOUT).await;
    leader
}

#[test]
fn without_a_leader_hasleader_requests_fail_at_once_and_other_requests_time_out() {
    run_client(1, ClusterConfig::default(), async |cluster, host| {
        let leader = tear_apart(&cluster, &host).await;
        for member in cluster.members() {
            let client = client(&host, member).await;
            let put = || PutRequest::new("k", "");
            let range = || RangeRequest::key("k");
            let (mut kv, leads) = (client.kv(), member == leader);
            for (status, took) in [
                refused(kv.put(requiring_leader(put()))).await,
                refused(kv.range(requiring_leader(range()))).await,
            ] {
                assert_no_leader(&status);
                assert!(took < SECOND / 2, "member {member} ({leads}) needed {took:?}");
            }
            for ((status, took), due) in [
                (
                    refused(kv.put(put())).await,
                    (Code::DeadlineExceeded, "context deadline exceeded"),
                ),
                (refused(kv.range(range())).await, (Code::Unavailable, Error::Timeout.message())),
            ] {
                assert_eq!(((status.code(), status.message()), took.as_secs()), (due, 7));
            }
            // A linearizable member list needs a leader, and a local one does not (G68).
            let mut cluster = client.cluster();
            let agreed = MemberListRequest { linearizable: true };
            assert_eq!(
                refused(cluster.member_list(agreed)).await.0.message(),
                Error::Timeout.message()
            );
            let local = MemberListRequest { linearizable: false };
            let list = cluster.member_list(local).await.expect("local reads need no leader");
            assert_eq!(list.into_inner().members.len(), 3);
            let local = RangeRequest { serializable: true, ..range() };
            let read = client.kv().range(local).await.expect("local reads need no leader");
            assert_eq!(read.into_inner().count, 0);
            let status = client.maintenance().status(StatusRequest {}).await;
            let status = status.expect("a status request needs no leader").into_inner();
            assert_eq!((status.leader, status.errors), (0, vec!["etcdserver: no leader".into()]));
        }
        cluster.heal_all();
        R::timeout(20 * SECOND, until_led(&host)).await.expect("it heals");
    });
}

#[test]
fn a_watch_that_requires_a_leader_ends_without_one_and_others_stay() {
    run_client(2, ClusterConfig::default(), async |cluster, host| {
        until_led(&host).await;
        let client = client(&host, 2).await;
        let create = WatchRequest::from(WatchCreateRequest::key("k"));
        let requests = || stream::iter([create.clone()]).chain(stream::pending());
        let mut watch = client.watch();
        let strict = watch.watch(requiring_leader(requests())).await.expect("a leader exists");
        let (mut strict, begin) = (strict.into_inner(), SimInstant::now());
        let calm = watch.watch(requests()).await.expect("a leader exists");
        let mut calm = calm.into_inner();
        assert!(strict.message().await.expect("a leader exists").expect("it is created").created);
        assert!(calm.message().await.expect("a leader exists").expect("it is created").created);
        cluster.partition(&[vec![1], vec![2], vec![3]]);
        let ended = R::timeout(30 * SECOND, strict.message()).await.expect("it is told");
        assert_no_leader(&ended.expect_err("nobody leads"));
        let took = begin.elapsed();
        assert!(took >= 3 * ELECTION_TIMEOUT && took < 7 * ELECTION_TIMEOUT, "{took:?}");
        assert!(R::timeout(5 * SECOND, calm.message()).await.is_err(), "the plain watch ended");
        let refused = refused(client.watch().watch(requiring_leader(requests()))).await;
        assert_no_leader(&refused.0);
        cluster.heal_all();
        until_led(&host).await;
        let again = client.watch().watch(requiring_leader(requests())).await;
        again.expect("a leader exists again");
    });
}

#[test]
fn a_put_to_an_isolated_leader_fails_within_the_request_timeout() {
    run_client(3, ClusterConfig::default(), async |cluster, host| {
        until_led(&host).await;
        let leader = cluster.leader().expect("somebody leads after a write");
        // The leader is isolated and does not know it yet.
        cluster.isolate(leader);
        let mut kv = client(&host, leader).await.kv();
        let (status, took) = refused(kv.put(PutRequest::new("k", ""))).await;
        assert_eq!(status.code(), Code::Unavailable);
        // The request timeout is 5 s plus two election timeouts (G18). The extra half second is tolerance.
        assert!(took <= 7 * SECOND + SECOND / 2, "{took:?}");
        assert_eq!(status.message(), Error::Timeout.message());
    });
}

/// Returns the leader ID and the errors from a member's status. The ID is 0 if the member knows no leader.
async fn status(client: &ClientHost, member: usize) -> (u64, Vec<String>) {
    let mut maintenance =
        client.api(member, LIMIT).await.expect("clients reach everybody").maintenance();
    let status = maintenance.status(StatusRequest {}).await.expect("a member answers for itself");
    let status = status.into_inner();
    (status.leader, status.errors)
}

#[test]
fn an_isolated_member_reports_no_leader() {
    run_client(3, ClusterConfig::default(), async |cluster, host| {
        R::sleep(Duration::from_secs(3)).await;
        let leader = cluster.leader().expect("somebody leads by now");
        let id = cluster.id(leader).expect("it has joined");
        for member in 1..=3 {
            assert_eq!(status(&host, member).await, (id, vec![]), "member {member}");
        }
        cluster.partition(&[vec![1], vec![2], vec![3]]);
        // Waits for two election timeouts and some time for messages in transit.
        R::sleep(Duration::from_millis(2_500)).await;
        for member in 1..=3 {
            let expected = (0, vec![Error::NoLeader.message().to_owned()]);
            assert_eq!(status(&host, member).await, expected, "member {member}");
        }
        cluster.heal_all();
        R::sleep(Duration::from_secs(10)).await;
        for member in 1..=3 {
            assert_ne!(status(&host, member).await.0, 0, "member {member}");
        }
    });
}

#[test]
fn a_restarted_follower_reports_no_leader_before_it_hears_from_one() {
    run_client(4, ClusterConfig::default(), async |cluster, host| {
        let leader = tear_apart(&cluster, &host).await;
        let follower = leader % 3 + 1;
        cluster.kill(follower);
        cluster.restart(follower);
        let begin = SimInstant::now();
        let status = client(&host, follower).await.maintenance().status(StatusRequest {}).await;
        assert!(begin.elapsed() < ELECTION_TIMEOUT, "the stored leader has timed out already");
        assert_eq!(status.expect("the member serves").into_inner().leader, 0);
    });
}

#[test]
fn a_follower_that_is_cut_off_together_with_the_leader_reports_no_leader() {
    run_client(1, ClusterConfig::with_members(5), async |cluster, host| {
        until_led(&host).await;
        let leader = cluster.leader().expect("somebody leads after a write");
        let minority = vec![leader, leader % 5 + 1];
        let majority = cluster.members().filter(|it| !minority.contains(it)).collect();
        cluster.partition(&[minority.clone(), majority]);
        R::sleep(5 * ELECTION_TIMEOUT).await;
        for member in minority {
            let status = client(&host, member).await.maintenance().status(StatusRequest {}).await;
            assert_eq!(status.unwrap().into_inner().leader, 0, "member {member}");
        }
    });
}

#[test]
fn plain_requests_survive_a_slow_election() {
    for seed in 0..6 {
        run_client(seed, ClusterConfig::default(), async move |cluster, host| {
            tear_apart(&cluster, &host).await;
            let client = client(&host, seed as usize % 3 + 1).await;
            let (mut writer, mut reader) = (client.kv(), client.kv());
            let healing = async {
                R::sleep(3 * SECOND).await;
                cluster.heal_all();
            };
            let put = writer.put(PutRequest::new("k", ""));
            let (put, read, ()) = join3(put, reader.range(RangeRequest::key("k")), healing).await;
            assert!(put.is_ok() && read.is_ok(), "seed {seed}: {put:?}, {read:?}");
        });
    }
}

/// Puts new keys until `end`, and returns the answer for each.
async fn write_until(
    client: &Client<Channel>,
    writer: usize,
    end: SimInstant,
) -> Vec<(String, Result<i64, Status>)> {
    let mut answers = Vec::new();
    while SimInstant::now() < end {
        let key = format!("{writer}/{}", answers.len());
        // Large commands do not share the stream to the leader.
        let value = vec![0; if writer == 0 { 40_000 } else { 1 }];
        let put = client.kv().put(PutRequest::new(key.clone(), value)).await;
        answers.push((key, put.map(|it| it.into_inner().header.unwrap_or_default().revision)));
    }
    answers
}

#[test]
fn a_forwarded_write_succeeds_exactly_if_it_outlives_its_leader() {
    for seed in 0..24 {
        run_client(seed, ClusterConfig::default(), async move |cluster, host| {
            until_led(&host).await;
            let leader = cluster.leader().expect("somebody leads after a write");
            let (follower, delay) = (leader % 3 + 1, Duration::from_millis(50 + seed));
            let client = client(&host, follower).await;
            let end = SimInstant::now() + 2 * delay;
            let fault = async {
                R::sleep(delay).await;
                match seed % 3 {
                    0 => cluster.kill(leader),
                    1 => cluster.isolate(leader),
                    _ => cluster.reset_connections(leader, follower),
                }
            };
            let writers: Vec<_> = (0..6).map(|writer| write_until(&client, writer, end)).collect();
            let (answers, ()) = join(join_all(writers), fault).await;
            for (key, answer) in answers.into_iter().flatten() {
                let read = client.kv().range(RangeRequest::key(key)).await.expect("a quorum lives");
                let stored = read.get_ref().kvs.first().map(|it| (it.mod_revision, it.version));
                assert_eq!(
                    stored,
                    answer.as_ref().ok().map(|it| (*it, 1)),
                    "seed {seed}: {answer:?}"
                );
                if let Err(status) = answer {
                    assert!(status.message().starts_with(Error::Timeout.message()), "{status:?}");
                }
            }
        });
    }
}
