//! `lock` (C38) and `elect` (C39) against a member.

#![expect(clippy::disallowed_methods, reason = "the command run under the lock writes a file")]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;
use tokio::task::JoinHandle;

use crate::fixture::Fixture;
use crate::member;
use crate::relay::Relay;

/// Collects the output of a long-running command.
#[derive(Clone, Default)]
struct Printed(Arc<Mutex<String>>);

impl Printed {
    fn text(&self) -> String {
        self.0.lock().unwrap().clone()
    }

    async fn until(&self, wanted: impl Fn(&str) -> bool) -> String {
        for _ in 0..6_000 {
            if wanted(&self.text()) {
                return self.text();
            }
            TokioRuntime::sleep(Duration::from_millis(10)).await;
        }
        panic!("it printed {:?}", self.text())
    }
}

/// Runs a command until it is aborted.
fn start(endpoint: &str, line: &'static [&'static str]) -> (Printed, JoinHandle<()>) {
    let endpoint = endpoint.to_owned();
    let printed = Printed::default();
    let into = printed.clone();
    let running = tokio::task::spawn(async move {
        let mut say = |text: &[u8]| *into.0.lock().unwrap() += str::from_utf8(text).unwrap();
        member::ctl(&endpoint, line, &mut say).await.unwrap();
    });
    (printed, running)
}

/// The remaining TTL of a lease in seconds; `None` if it has expired.
async fn remaining(store: &Fixture, lease: &str) -> Option<u64> {
    let told = store.output(&["lease", "timetolive", lease]).await.unwrap();
    let (_, remaining) = told.split_once("remaining(")?;
    Some(remaining.split_once("s)")?.0.parse().unwrap())
}

/// Waits until the remaining time grows, which means that the lease was renewed.
async fn until_renewed(store: &Fixture, lease: &str) {
    let mut before = u64::MAX;
    loop {
        let now = remaining(store, lease).await.expect("the lease is renewed");
        if now > before {
            return;
        }
        before = now;
        TokioRuntime::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until the store has a key that occurs in none of the `known` strings, and returns it.
async fn new_key(store: &Fixture, known: &[&str]) -> String {
    for _ in 0..1_200 {
        let keys = store.output(&["get", "", "--from-key", "--keys-only"]).await.unwrap();
        if let Some(key) = keys.lines().find(|key| !known.iter().any(|text| text.contains(key))) {
            return key.to_owned();
        }
        TokioRuntime::sleep(Duration::from_millis(50)).await;
    }
    panic!("no new key appeared besides {known:?}")
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_runs_a_command_and_returns_its_exit_code() {
    let store = Fixture::start().await;
    let file = store.folder.path().join("told");
    let script = format!("echo $ETCD_LOCK_KEY $ETCD_LOCK_REV > {}; exit 3", file.display());
    let failure = store.output(&["lock", "job", "--", "sh", "-c", &script]).await.unwrap_err();
    assert_eq!((failure.text.as_deref(), failure.code), (Some("exit status 3"), 3));
    let told = std::fs::read_to_string(&file).unwrap();
    assert!(told.starts_with("job/") && told.ends_with(" 2\n"), "{told}");
    // The lock is released, so the next command does not wait.
    assert_eq!(store.output(&["get", "job/", "--prefix"]).await.unwrap(), "");
    assert_eq!(store.output(&["lease", "list"]).await.unwrap(), "found 0 leases\n");
    assert_eq!(store.output(&["lock", "job", "true"]).await.unwrap(), "");
    let missing = store.output(&["lock", "job", "no such program"]).await.unwrap_err();
    assert_eq!(missing.code, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_prints_its_key_and_blocks_other_clients() {
    let store = Fixture::start().await;
    let (first, holding) = start(&store.endpoint, &["lock", "job", "--ttl", "10"]);
    let shown = first.until(|text| text.ends_with("\n\n")).await;
    assert!(shown.starts_with("job/"), "{shown}");
    let (second, waiting) = start(&store.endpoint, &["lock", "job", "--ttl=60"]);
    let lease = shown.lines().next().unwrap().strip_prefix("job/").unwrap();
    until_renewed(&store, lease).await;
    assert_eq!(second.text(), "");
    // The holder is aborted without unlocking, and the test revokes its lease.
    holding.abort();
    store.output(&["lease", "revoke", lease]).await.unwrap();
    second.until(|text| text.starts_with("job/")).await;
    waiting.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_kept_when_the_member_restarts() {
    let store = Fixture::start().await;
    let (holder, holding) = start(&store.endpoint, &["lock", "job", "--ttl", "30"]);
    let shown = holder.until(|text| text.ends_with("\n\n")).await;
    let lease = shown.lines().next().unwrap().strip_prefix("job/").unwrap();
    let store = store.restarted().await;
    until_renewed(&store, lease).await;
    assert!(!holding.is_finished());
    holding.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn elect_prints_each_new_leader() {
    let store = Fixture::start().await;
    let (first, leading) = start(&store.endpoint, &["elect", "e", "one"]);
    let elected = first.until(|text| text.ends_with("one\n")).await;
    assert!(elected.starts_with("e/"), "{elected}");
    let (listener, listening) = start(&store.endpoint, &["elect", "-l", "e"]);
    listener.until(|text| text == elected).await;
    let (second, campaigning) = start(&store.endpoint, &["elect", "e", "two"]);
    // The leader is aborted without resigning, and the test revokes its lease.
    leading.abort();
    let lease = elected.lines().next().unwrap().strip_prefix("e/").unwrap().to_owned();
    store.output(&["lease", "revoke", &lease]).await.unwrap();
    let next = second.until(|text| text.ends_with("two\n")).await;
    listener.until(|text| text == format!("{elected}{next}")).await;
    for running in [listening, campaigning] {
        running.abort();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_and_listening_continue_after_a_lost_connection() {
    for line in [&["lock", "job", "--ttl=60"], &["elect", "job", "me"]] {
        let store = Fixture::start().await;
        let relay = Relay::to(&store.endpoint).await;
        store.output(&["put", "job/holder", "v"]).await.unwrap();
        let (listener, listening) = start(&relay.address, &["elect", "-l", "job"]);
        let first = listener.until(|text| !text.is_empty()).await;
        let (waiter, waiting) = start(&relay.address, line);
        let lost = new_key(&store, &[&first]).await;
        relay.cut(false).await;
        let key = new_key(&store, &[&first, &lost]).await;
        assert_eq!(remaining(&store, &lost["job/".len()..]).await, None);
        assert_eq!(waiter.text(), "");
        store.output(&["del", "job/holder"]).await.unwrap();
        let second = waiter.until(|text| text.starts_with(&key)).await;
        listener.until(|text| text == format!("{first}{second}")).await;
        waiting.abort();
        listening.abort();
    }
}
