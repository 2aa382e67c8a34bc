//! The faults of members and links.

use std::time::Duration;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest, WatchRequest};
use tokio::time::{sleep, timeout};

use crate::served::Served;

async fn retried<T, E>(call: impl AsyncFn() -> Result<T, E>) -> T {
    for _ in 0..300 {
        if let Ok(Ok(answer)) = timeout(Duration::from_secs(2), call()).await {
            return answer;
        }
        sleep(Duration::from_millis(100)).await;
    }
    panic!("the cluster does not serve");
}

async fn put(served: &Served, member: usize, value: &'static str) {
    retried(async || served.client(member).kv().put(PutRequest::new("k", value)).await).await;
}

async fn get(served: &Served, member: usize, serializable: bool) -> (String, i64) {
    let request = || RangeRequest { serializable, ..RangeRequest::key("k") };
    let read =
        retried(async || served.client(member).kv().range(request()).await).await.into_inner();
    (String::from_utf8_lossy(&read.kvs[0].value).into_owned(), read.header.unwrap().revision)
}

#[tokio::test]
async fn killed_members_return_with_their_ports_and_data() {
    let served = Served::start(&["--members=5"]);
    put(&served, 1, "kept").await;
    served.inject("pause 1 for 60m");
    let paused = served.client(1);
    let answer = timeout(Duration::from_millis(300), paused.kv().range(RangeRequest::all())).await;
    answer.expect_err("a paused member does not answer");
    served.inject("kill all");
    assert!(served.client(2).kv().range(RangeRequest::all()).await.is_err());
    served.inject("restart all");
    assert_eq!(get(&served, 1, false).await.0, "kept");
}

#[tokio::test]
async fn a_member_that_is_cut_off_serves_stale_reads() {
    let served = Served::start(&[]);
    for step in ["partition {3} {1 2}", "stale-reads for 60m", "cut 3 from all"] {
        put(&served, 3, "old").await;
        served.inject(step);
        put(&served, 1, "new").await;
        assert_eq!(get(&served, 3, true).await.0, "old");
        served.inject("heal");
        assert_eq!(get(&served, 3, false).await.0, "new");
    }
}

#[tokio::test]
async fn a_restore_takes_the_keys_back() {
    let served = Served::start(&["--members=1"]);
    put(&served, 1, "old").await;
    let saved = get(&served, 1, false).await;
    served.inject("save-snapshot");
    put(&served, 1, "new").await;
    served.inject("restore-snapshot");
    assert!(served.holds("key k = old"));
    assert_eq!(get(&served, 1, false).await, saved);
    put(&served, 1, "newer").await;
    assert!(served.holds("key k = newer"));
    served.inject("restore-snapshot bumped");
    assert!(get(&served, 1, false).await.1 > 1_000_000_000);
}

#[tokio::test]
async fn a_reset_breaks_open_streams() {
    let served = Served::start(&["--members=1"]);
    let (client, create) = (served.client(1), WatchRequest::from(WatchCreateRequest::key("k")));
    let mut stream = client.watch().watch(tokio_stream::iter([create])).await.unwrap().into_inner();
    assert!(stream.message().await.unwrap().unwrap().created);
    served.inject("reset clients - all");
    stream.message().await.unwrap_err();
    assert_eq!(served.control("GET /v1/status", "").1["findings"][0]["checker"], "lost-watch");
}

#[tokio::test]
async fn the_leadership_moves() {
    let served = Served::start(&[]);
    retried(async || {
        served.control("POST /v1/faults", r#"{"step": "move-leader 3"}"#);
        (served.control("GET /v1/status", "").1["leader"] == 3).then_some(()).ok_or(())
    })
    .await;
}
