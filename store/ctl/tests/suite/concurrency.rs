//! `lock` (C38) and `elect` (C39) against a member.

#![expect(clippy::disallowed_methods, reason = "the command run under the lock writes a file")]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use detcd_ctl::failure::Failure;
use detcd_node::node::Node;
use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;
use tokio::task::JoinHandle;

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

struct World {
    node: Node<TokioRuntime>,
    data_dir: std::path::PathBuf,
    port: member::Port,
}

impl World {
    async fn new(name: &str) -> Self {
        let data_dir = member::directory(name);
        let port = member::Port::any();
        Self { node: member::start_at(&data_dir, &port.url()).await, data_dir, port }
    }

    fn endpoint(&self) -> String {
        self.node.client_addresses()[0].clone()
    }

    async fn run(&self, line: &[&str]) -> Result<String, Failure> {
        member::output(&self.endpoint(), line).await
    }

    /// Runs a command until it is aborted.
    fn start(&self, line: &'static [&'static str]) -> (Printed, JoinHandle<()>) {
        Self::start_at(self.endpoint(), line)
    }

    fn start_at(endpoint: String, line: &'static [&'static str]) -> (Printed, JoinHandle<()>) {
        let printed = Printed::default();
        let into = printed.clone();
        let running = tokio::task::spawn(async move {
            let mut say = |text: &[u8]| *into.0.lock().unwrap() += str::from_utf8(text).unwrap();
            member::ctl(&endpoint, line, &mut say).await.unwrap();
        });
        (printed, running)
    }

    /// The remaining TTL of a lease in seconds; `None` if it has expired.
    async fn remaining(&self, lease: &str) -> Option<u64> {
        let told = self.run(&["lease", "timetolive", lease]).await.unwrap();
        let (_, remaining) = told.split_once("remaining(")?;
        Some(remaining.split_once("s)")?.0.parse().unwrap())
    }

    /// Waits until the remaining time grows, which means that the lease was renewed.
    async fn until_renewed(&self, lease: &str) {
        let mut before = u64::MAX;
        loop {
            let now = self.remaining(lease).await.expect("the lease is renewed");
            if now > before {
                return;
            }
            before = now;
            TokioRuntime::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until the store has a key that occurs in none of the `known` strings, and returns it.
    async fn new_key(&self, known: &[&str]) -> String {
        for _ in 0..1_200 {
            let keys = self.run(&["get", "", "--from-key", "--keys-only"]).await.unwrap();
            if let Some(key) = keys.lines().find(|key| !known.iter().any(|text| text.contains(key)))
            {
                return key.to_owned();
            }
            TokioRuntime::sleep(Duration::from_millis(50)).await;
        }
        panic!("no new key appeared besides {known:?}")
    }

    /// Restarts the member at the same address.
    async fn restarted(self) -> Self {
        Self { node: member::restart(self.node, &self.data_dir, &self.port).await, ..self }
    }

    async fn end(self) {
        detcd_embed::stop(self.node).await;
        std::fs::remove_dir_all(&self.data_dir).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_runs_a_command_and_returns_its_exit_code() {
    let world = World::new("lock").await;
    let file = world.data_dir.join("told");
    let script = format!("echo $ETCD_LOCK_KEY $ETCD_LOCK_REV > {}; exit 3", file.display());
    let failure = world.run(&["lock", "job", "--", "sh", "-c", &script]).await.unwrap_err();
    assert_eq!((failure.text.as_deref(), failure.code), (Some("exit status 3"), 3));
    let told = std::fs::read_to_string(&file).unwrap();
    assert!(told.starts_with("job/") && told.ends_with(" 2\n"), "{told}");
    // The lock is released, so the next command does not wait.
    assert_eq!(world.run(&["get", "job/", "--prefix"]).await.unwrap(), "");
    assert_eq!(world.run(&["lease", "list"]).await.unwrap(), "found 0 leases\n");
    assert_eq!(world.run(&["lock", "job", "true"]).await.unwrap(), "");
    let missing = world.run(&["lock", "job", "no such program"]).await.unwrap_err();
    assert_eq!(missing.code, 1);
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_prints_its_key_and_blocks_other_clients() {
    let world = World::new("kept").await;
    let (first, holding) = world.start(&["lock", "job", "--ttl", "10"]);
    let shown = first.until(|text| text.ends_with("\n\n")).await;
    assert!(shown.starts_with("job/"), "{shown}");
    let (second, waiting) = world.start(&["lock", "job", "--ttl=60"]);
    let lease = shown.lines().next().unwrap().strip_prefix("job/").unwrap();
    world.until_renewed(lease).await;
    assert_eq!(second.text(), "");
    // The holder is aborted without unlocking, and the test revokes its lease.
    holding.abort();
    world.run(&["lease", "revoke", lease]).await.unwrap();
    second.until(|text| text.starts_with("job/")).await;
    waiting.abort();
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_kept_when_the_member_restarts() {
    let world = World::new("lock-restart").await;
    let (holder, holding) = world.start(&["lock", "job", "--ttl", "30"]);
    let shown = holder.until(|text| text.ends_with("\n\n")).await;
    let lease = shown.lines().next().unwrap().strip_prefix("job/").unwrap();
    let world = world.restarted().await;
    world.until_renewed(lease).await;
    assert!(!holding.is_finished());
    holding.abort();
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn elect_prints_each_new_leader() {
    let world = World::new("elect").await;
    let (first, leading) = world.start(&["elect", "e", "one"]);
    let elected = first.until(|text| text.ends_with("one\n")).await;
    assert!(elected.starts_with("e/"), "{elected}");
    let (listener, listening) = world.start(&["elect", "-l", "e"]);
    listener.until(|text| text == elected).await;
    let (second, campaigning) = world.start(&["elect", "e", "two"]);
    // The leader is aborted without resigning, and the test revokes its lease.
    leading.abort();
    let lease = elected.lines().next().unwrap().strip_prefix("e/").unwrap().to_owned();
    world.run(&["lease", "revoke", &lease]).await.unwrap();
    let next = second.until(|text| text.ends_with("two\n")).await;
    listener.until(|text| text == format!("{elected}{next}")).await;
    for running in [listening, campaigning] {
        running.abort();
    }
    world.end().await;
}

#[tokio::test]
async fn misuse_is_refused_as_etcdctl_refuses_it() {
    for (line, text) in [
        (&["lock"][..], "lock takes a lock name argument and an optional command to execute"),
        (&["elect"], "elect takes one election name argument and an optional proposal argument"),
        (&["elect", "a"], "no proposal argument but -l not set"),
        (&["elect", "-l", "a", "b"], "proposal given but -l is set"),
    ] {
        let refused = member::ctl("127.0.0.1:1", line, &mut |_| ()).await.unwrap_err();
        assert_eq!((refused.text.as_deref(), refused.code), (Some(text), 128));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_and_listening_continue_after_a_lost_connection() {
    for line in [&["lock", "job", "--ttl=60"], &["elect", "job", "me"]] {
        let world = World::new("lost-wait").await;
        let relay = Relay::to(&world.endpoint()).await;
        world.run(&["put", "job/holder", "v"]).await.unwrap();
        let (listener, listening) = World::start_at(relay.address.clone(), &["elect", "-l", "job"]);
        let first = listener.until(|text| !text.is_empty()).await;
        let (waiter, waiting) = World::start_at(relay.address.clone(), line);
        let lost = world.new_key(&[&first]).await;
        relay.cut(false).await;
        let key = world.new_key(&[&first, &lost]).await;
        assert_eq!(world.remaining(&lost["job/".len()..]).await, None);
        assert_eq!(waiter.text(), "");
        world.run(&["del", "job/holder"]).await.unwrap();
        let second = waiter.until(|text| text.starts_with(&key)).await;
        listener.until(|text| text == format!("{first}{second}")).await;
        waiting.abort();
        listening.abort();
        world.end().await;
    }
}
