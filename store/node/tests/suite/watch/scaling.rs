//! Tests that the work per watcher does not grow with the number of watchers on a stream.
//!
//! valgrind counts the instructions, so the result does not depend on the speed of the machine.

use std::process::Command;

use detcd_api::etcdserverpb::WatchCreateRequest;

use super::world::{World, from, key};

/// Creates `count` watchers on one stream, sends an event to each, and cancels them. Half of them share a key, and each
/// of the others has its own range.
async fn serve(count: i64) {
    let world = World::new();
    let mut client = world.connect();
    for id in 0..count {
        let range_end = if id % 2 == 0 { String::new() } else { format!("b{id:06}") };
        client.create(from(2, WatchCreateRequest { range_end: range_end.into(), ..key("a") }));
        let response = client.next().await;
        assert_eq!((response.watch_id, response.created), (id, true));
    }
    world.put("a", "v");
    for id in 0..count {
        let response = client.next().await;
        assert_eq!((response.watch_id, response.events.len()), (id, 1));
    }
    for id in 0..count {
        client.cancel(id);
        let response = client.next().await;
        assert_eq!((response.watch_id, response.canceled), (id, true));
    }
}

#[tokio::test]
async fn a_stream_serves_1_000_watchers() {
    serve(1_000).await;
}

#[tokio::test]
async fn a_stream_serves_20_000_watchers() {
    serve(20_000).await;
}

/// Runs a test of this module in a new process, and counts its instructions.
fn instructions(test: &str) -> u64 {
    let output = Command::new("valgrind")
        .args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("watch::scaling::{test}")])
        .output()
        .expect("this test needs valgrind, which .ci/install installs");
    assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed;"), "{output:?}");
    let summary = String::from_utf8_lossy(&output.stderr);
    let (_, count) =
        summary.lines().find_map(|line| line.split_once("refs:")).expect("valgrind prints a count");
    count.trim().replace(',', "").parse().unwrap()
}

#[test]
fn instructions_grow_linearly_with_the_watchers_of_a_stream() {
    let few = instructions("a_stream_serves_1_000_watchers") / 1_000;
    let many = instructions("a_stream_serves_20_000_watchers") / 20_000;
    // Search trees are up to 1.43 times as deep with 20,000 entries as with 1,000.
    assert!(many < few * 3 / 2, "instructions per watcher rose from {few} to {many}");
}
