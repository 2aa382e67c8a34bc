//! `make-mirror` (C37) between two members.

use std::time::Duration;

use detcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};
use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use crate::fixture::Fixture;
use crate::member;
use crate::relay::Relay;

async fn run(endpoint: &str, line: &[&str]) -> String {
    member::output(endpoint, line).await.unwrap()
}

async fn until(endpoint: &str, line: &[&str], expected: &str) {
    let mut printed = String::new();
    for _ in 0..600 {
        printed = run(endpoint, line).await;
        if printed == expected {
            return;
        }
        TokioRuntime::sleep(Duration::from_millis(50)).await;
    }
    panic!("{line:?} printed {printed:?} instead of {expected:?}");
}

#[tokio::test]
async fn keys_and_changes_are_copied_under_another_prefix() {
    let (from, to) = tokio::join!(Fixture::start(), Fixture::start());
    let endpoints = [from.endpoint.clone(), to.endpoint.clone()];
    // Write more keys than fit into one range response or one transaction.
    for number in 0..30 {
        run(&endpoints[0], &["put", &format!("a/{number:02}"), "v"]).await;
    }
    run(&endpoints[0], &["put", "other", "v"]).await;
    let line = ["make-mirror", &endpoints[1], "--prefix=a/", "--dest-prefix=b/", "--max-txn-ops=7"];
    let mut say = |_: &[u8]| ();
    let mirroring = member::ctl(&endpoints[0], &line, &mut say);
    let working = async {
        let keys = ["get", "", "--from-key", "--keys-only"];
        let all: String = (0..30).map(|number| format!("b/{number:02}\n\n")).collect();
        until(&endpoints[1], &keys, &all).await;
        run(&endpoints[0], &["put", "a/00", "new"]).await;
        run(&endpoints[0], &["del", "a/01", "a/30", "--range"]).await;
        until(&endpoints[1], &["get", "", "--from-key"], "b/00\nnew\n").await;
        let success = vec![
            PutRequest::new("a/00", "newer").into(),
            PutRequest::new("a/01", "gone at once").into(),
            DeleteRangeRequest { range_end: "\0".into(), ..DeleteRangeRequest::key("a/01") }.into(),
        ];
        let source = detcd_embed::connect(&endpoints[0]).await.unwrap();
        source.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
        until(&endpoints[1], &["get", "", "--from-key"], "b/00\nnewer\n").await;
        // The destination restarts, and the mirror connects again.
        let _to = to.restarted().await;
        run(&endpoints[0], &["put", "a/02", "late"]).await;
        until(&endpoints[1], &["get", "b/02"], "b/02\nlate\n").await;
    };
    tokio::select! {
        ended = mirroring => panic!("the mirror ended: {ended:?}"),
        () = working => {}
    }
}

#[tokio::test]
async fn the_first_copy_continues_after_the_source_was_lost() {
    let store = Fixture::start().await;
    let endpoint = store.endpoint.clone();
    for number in 0..12 {
        run(&endpoint, &["put", &format!("a/{number:02}"), "v"]).await;
    }
    let source = Relay::to(&endpoint).await;
    // Drop the response with the second page of keys, which contains `a/11`.
    source.lose_answer_with("a/11");
    let (line, mut say) =
        (["make-mirror", &endpoint, "--prefix=a/", "--dest-prefix=b/"], |_: &[u8]| ());
    let all: String = (0..12).map(|number| format!("b/{number:02}\nv\n")).collect();
    tokio::select! {
        ended = member::ctl(&source.address, &line, &mut say) => panic!("it ended: {ended:?}"),
        () = until(&endpoint, &["get", "b/", "--prefix"], &all) => {}
    }
    assert!(source.has_lost_answer());
}
