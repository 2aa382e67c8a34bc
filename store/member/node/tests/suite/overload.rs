//! A careless client stays within the memory budget, and hardly delays a polite one.

use detcd_api::etcdserverpb::*;
use detcd_node::config::Config;
use futures_util::future::{join, join_all};
use futures_util::stream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tonic::Streaming;

use crate::logins::signed;
use crate::operator::*;

pub(crate) const BUDGET_BYTES: usize = 4 << 20;
/// This many values exceed the largest result that the budget holds.
const KEYS: usize = 120;
const VALUE_BYTES: usize = 30_000;

type Watch = (UnboundedSender<WatchRequest>, Streaming<WatchResponse>);

pub(crate) fn shrink_budget(it: &mut Config) {
    (it.memory_budget_bytes, it.sizes.chunk_bytes) = (BUDGET_BYTES, 64 << 10);
    (it.sizes.row_cache_bytes, it.sizes.log_cache_bytes) = (0, 0);
}

async fn fill(api: &Api) {
    for key in 0..KEYS {
        put(api, &format!("{key:03}"), VALUE_BYTES).await;
    }
    wait(COMMIT_MS).await;
}

async fn within_budget<T>(op: &Operator, work: impl Future<Output = T>) -> T {
    let (before, result) = (op.usage().live_bytes, work.await);
    let held = op.usage().peak_bytes - before;
    assert!((1..BUDGET_BYTES as u64).contains(&held), "the member holds {held} bytes");
    result
}

fn charged_bytes(op: &Operator) -> usize {
    op.held(1).iter().filter(|it| it.0.contains("budget")).map(|it| it.1).sum()
}

pub(crate) async fn open_watch(api: &Api) -> Option<Watch> {
    let (sender, mut receiver) = unbounded_channel();
    let requests = stream::poll_fn(move |task| receiver.poll_recv(task));
    Some((sender, api.watch().watch(requests).await.ok()?.into_inner()))
}

/// Each of the streams asks for the whole history.
async fn replays(api: &Api, count: usize) -> Vec<Watch> {
    let watches = join_all((0..count).map(async |_| open_watch(api).await.unwrap())).await;
    let create = WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::all() };
    watches.iter().for_each(|watch| watch.0.send(create.clone().into()).unwrap());
    wait(1_000).await;
    watches
}

#[test]
fn unpaged_reads_keep_their_revision_through_a_compaction() {
    operate(1, settings(1, shrink_budget), async |op| {
        let (polite, careless) = (op.ready().await, op.api_with_window(1, 8 << 10).await);
        fill(&polite).await;
        // This row still waits for its commit when the reads begin.
        put(&polite, &KEYS.to_string(), VALUE_BYTES).await;
        let read = async |_| {
            let kvs = careless.kv().range(RangeRequest::all()).await.unwrap().into_inner().kvs;
            let expected = (0..=KEYS).map(|key| value_of(&format!("{key:03}"), VALUE_BYTES));
            assert!(kvs.iter().map(|kv| &kv.value).eq(&Vec::from_iter(expected)));
        };
        let removal = async {
            assert!(within(REACTION_MS, || charged_bytes(op) > 100_000).await);
            polite.kv().delete_range(DeleteRangeRequest::all()).await.unwrap();
            compact(&polite, put(&polite, "polite", 0).await).await;
            assert!(charged_bytes(op) > 0, "the reads have ended before the compaction");
        };
        within_budget(op, join(join_all((0..3).map(read)), removal)).await;
    });
}

#[test]
fn unread_watches_leave_room_for_others_and_lose_their_connection() {
    operate(1, settings(1, shrink_budget), async |op| {
        let (polite, careless) = (op.ready().await, op.api_with_window(1, 1 << 10).await);
        fill(&polite).await;
        let _unread = within_budget(op, replays(&careless, 30)).await;
        let (mut watch, mut events) = (replays(&polite, 1).await.remove(0), 0);
        while events < KEYS {
            events += watch.1.message().await.unwrap().unwrap().events.len();
        }
        drop(watch);
        // The first period of 30 s may still have seen progress.
        wait(63_000).await;
        assert_eq!(charged_bytes(op), 0);
    });
}

#[test]
fn renewals_and_heartbeats_pass_when_a_connection_has_used_up_its_memory() {
    operate(1, settings(3, shrink_budget), async |op| {
        let (polite, careless) = (op.ready().await, op.api(1).await);
        fill(&polite).await;
        let mut watches = replays(&op.api_with_window(1, 1 << 10).await, 30).await;
        while let Some(watch) = open_watch(&careless).await {
            assert!(watches.len() < 450, "the member refuses no stream");
            watches.push(watch);
        }
        let elections = op.observed().elections();
        polite.lease().lease_grant(LeaseGrantRequest { id: 1, ttl: 1 }).await.unwrap();
        for _ in 0..10 {
            renew(&careless, 1).await;
            careless.maintenance().status(StatusRequest {}).await.unwrap();
            put(&polite, "polite", 0).await;
            wait(300).await;
        }
        assert_eq!(op.observed().elections(), elections);
    });
}

#[test]
fn a_client_that_cancels_its_writes_gets_no_more_turns_than_one_that_waits() {
    const IN_FLIGHT: i64 = 16;
    operate(1, settings(1, |_| {}), async |op| {
        let (polite, careless) = (op.ready().await, op.api(1).await);
        let first = put(&polite, "polite", 0).await;
        op.stall_log(1, 2_000, 1_000);
        for _ in 0..2 * IN_FLIGHT {
            timeout(30, put(&careless, "flood", 256 << 10)).await;
        }
        let ahead = put(&polite, "polite", 0).await - first - 1;
        assert!(ahead <= IN_FLIGHT, "a polite write waits for {ahead} writes");
    });
}

/// No single connection of the flood has enough writes to count as one.
#[test]
fn a_users_flood_is_restrained_when_it_meets_another_user() {
    const WRITERS: usize = 48;
    operate(1, settings(1, |it| it.wal_segment_bytes = 16 << 20), async |op| {
        let polite = op.ready().await;
        let careless = join_all((0..WRITERS / 4).map(|_| op.api(1))).await;
        for user in ["root", "ann"] {
            polite.auth().user_add(AuthUserAddRequest::new(user, user)).await.unwrap();
            let grant = AuthUserGrantRoleRequest { user: user.into(), role: "root".into() };
            polite.auth().user_grant_role(grant).await.unwrap();
        }
        polite.auth().auth_enable(AuthEnableRequest {}).await.unwrap();
        let log_in = async |user: &str| {
            let login = AuthenticateRequest { name: user.into(), password: user.into() };
            polite.auth().authenticate(login).await.unwrap().into_inner().token
        };
        let (root, ann) = (log_in("root").await, log_in("ann").await);
        let write = async |api: &Api, token: &str, bytes| {
            let request = signed(token, PutRequest::new("key", vec![0; bytes]));
            api.kv().put(request).await.unwrap().into_inner().header.unwrap().revision
        };
        let writer = async |number: usize| {
            for _ in 0..3 {
                write(&careless[number / 4], &root, 64 << 10).await;
            }
        };
        op.stall_log(1, 200, REACTION_MS);
        let polite_writes = async {
            wait(150).await;
            write(&polite, &ann, 0).await;
            let second = write(&polite, &ann, 0).await;
            write(&polite, &ann, 0).await - second - 1
        };
        let (_, between) = join(join_all((0..WRITERS).map(writer)), polite_writes).await;
        assert!(between < WRITERS as i64, "the flood gets {between} writes between two others");
    });
}
