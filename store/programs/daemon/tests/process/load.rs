//! Writes and watches while members are killed, and checks that no acknowledged write is lost.
//!
//! This file is shared with `jepsen-like/clients`, like `daemon.rs`. So it uses clients only through [`Client`].

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::task::JoinHandle;

use super::daemon::{Cluster, Member, PATIENCE, eventually, pause};

const WRITERS: usize = 6;
/// The number of writes per writer while members are killed.
const WRITES: usize = 100;
/// The number of writes per writer during a rolling restart. It is higher than `WRITES`, because
/// graceful restarts interrupt clients only briefly.
const WRITES_IN_TURN: usize = 300;
/// The numbers of acknowledged writes at which `leader_is_killed` kills the leader (`KILL_AFTER`) and restarts it
/// (`RESTART_AFTER`). `all_are_killed` kills and restarts every member at both counts.
const KILL_AFTER: usize = 150;
const RESTART_AFTER: usize = 350;

const PREFIX: &str = "/load/";
const FIRST: &str = "/load/first";
const LAST: &str = "/load/last";

/// A key's value as it was written at a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    pub key: String,
    pub value: String,
    pub revision: i64,
}

#[derive(Debug, Clone, Copy)]
pub struct Status {
    pub member: u64,
    /// The id of the leader, according to this member.
    pub leader: u64,
}

/// A client of one member. Errors are strings, because a test treats all failures alike.
pub trait Client: Sized + Send + 'static {
    type Watch: Send;

    fn connect(address: &str) -> impl Future<Output = Result<Self, String>> + Send;
    /// Writes a key and returns the revision.
    fn put(&mut self, key: &str, value: &str) -> impl Future<Output = Result<i64, String>> + Send;
    /// Reads a key at a revision; 0 means the current revision.
    fn get(
        &mut self,
        key: &str,
        revision: i64,
    ) -> impl Future<Output = Result<Option<Row>, String>> + Send;
    fn status(&mut self) -> impl Future<Output = Result<Status, String>> + Send;
    fn watch(
        &mut self,
        prefix: &str,
        from: i64,
    ) -> impl Future<Output = Result<Self::Watch, String>> + Send;
    /// Waits for further changes.
    fn changes(watch: &mut Self::Watch) -> impl Future<Output = Result<Vec<Row>, String>> + Send;
}

/// Waits until a member reports that it leads, and returns it.
pub async fn leader<C: Client>(cluster: &Cluster) -> &Member {
    eventually("a leader", async || {
        for member in &cluster.members {
            let status = async { C::connect(&member.address()).await?.status().await };
            if status.await.is_ok_and(|status| status.leader == status.member) {
                return Some(member);
            }
        }
        None
    })
    .await
}

/// Kills the leader while clients write through every member, and restarts it while they still write.
pub async fn leader_is_killed<C: Client>(cluster: &Cluster) {
    let leader = leader::<C>(cluster).await;
    let load = Load::start::<C>(cluster, leader, WRITES).await;
    load.reaches(KILL_AFTER).await;
    leader.kill();
    load.reaches(RESTART_AFTER).await;
    leader.start();
    load.ends_well::<C>(cluster).await;
}

/// Kills all members twice while clients write, and restarts them at once each time.
pub async fn all_are_killed<C: Client>(cluster: &Cluster) {
    let load = Load::start::<C>(cluster, &cluster.members[0], WRITES).await;
    for acknowledged in [KILL_AFTER, RESTART_AFTER] {
        load.reaches(acknowledged).await;
        cluster.members.iter().for_each(Member::kill);
        cluster.members.iter().for_each(Member::start);
    }
    load.ends_well::<C>(cluster).await;
}

/// Restarts the members one after the other while clients write, like an upgrade.
pub async fn members_are_restarted_in_turn<C: Client>(cluster: &Cluster) {
    let first = leader::<C>(cluster).await;
    let load = Load::start::<C>(cluster, first, WRITES_IN_TURN).await;
    for (member, acknowledged) in cluster.members.iter().zip((100..).step_by(100)) {
        load.reaches(acknowledged).await;
        member.stop().await;
        member.start();
    }
    load.ends_well::<C>(cluster).await;
}

/// The clients that write and watch during a test.
struct Load {
    acknowledged: Arc<AtomicUsize>,
    writers: Vec<JoinHandle<Vec<Row>>>,
    watcher: JoinHandle<Vec<Row>>,
}

impl Load {
    /// Starts the writers, spread over the members, and one watcher, initially connected to `watched`.
    async fn start<C: Client>(cluster: &Cluster, watched: &Member, writes: usize) -> Self {
        let from = put::<C>(&cluster.addresses(), FIRST).await;
        let mut addresses = cluster.addresses();
        let acknowledged = Arc::new(AtomicUsize::new(0));
        let mut writers = Vec::new();
        for number in 0..WRITERS {
            addresses.rotate_left(1);
            let writing = write::<C>(addresses.clone(), number, writes, acknowledged.clone());
            writers.push(tokio::spawn(writing));
        }
        while addresses[0] != watched.address() {
            addresses.rotate_left(1);
        }
        let watcher = tokio::spawn(watch::<C>(addresses, from));
        Self { acknowledged, writers, watcher }
    }

    /// Waits for this many acknowledged writes.
    async fn reaches(&self, count: usize) {
        let what = format!("{count} acknowledged writes");
        let seen = || self.acknowledged.load(Ordering::Relaxed) >= count;
        eventually(&what, async || seen().then_some(())).await;
    }

    /// Waits for the clients, and compares the acknowledged writes with the watched events and the stored data.
    async fn ends_well<C: Client>(self, cluster: &Cluster) {
        let mut acknowledged = Vec::new();
        for writer in self.writers {
            acknowledged
                .extend(patiently("the end of a writer", writer).await.expect("no writer panics"));
        }
        put::<C>(&cluster.addresses(), LAST).await;
        let seen = patiently("the last event", self.watcher).await.expect("all events in order");
        let seen: BTreeMap<i64, Row> = seen.into_iter().map(|row| (row.revision, row)).collect();
        for row in &acknowledged {
            assert_eq!(seen.get(&row.revision), Some(row), "acknowledged, and seen by the watcher");
        }
        for member in &cluster.members {
            let what = format!("{} has every acknowledged write", member.name);
            patiently(&what, reads_back::<C>(member, &acknowledged)).await;
        }
    }
}

async fn patiently<T>(what: &str, doing: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(PATIENCE, doing).await;
    done.unwrap_or_else(|_| panic!("timed out after {PATIENCE:?} waiting for: {what}"))
}

/// Writes a key through any member that accepts the write, and returns the revision.
async fn put<C: Client>(addresses: &[String], key: &str) -> i64 {
    eventually("a member that takes a write", async || {
        for address in addresses {
            let put = async { C::connect(address).await?.put(key, "mark").await };
            if let Ok(revision) = put.await {
                return Some(revision);
            }
        }
        None
    })
    .await
}

/// Writes until `writes` puts are acknowledged, and returns those. Each attempt uses a new value, because a failed put
/// may still have taken effect.
async fn write<C: Client>(
    addresses: Vec<String>,
    number: usize,
    writes: usize,
    acknowledged: Arc<AtomicUsize>,
) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut attempt = 0;
    for address in addresses.iter().cycle() {
        let Ok(mut client) = C::connect(address).await else {
            pause().await;
            continue;
        };
        loop {
            if rows.len() == writes {
                return rows;
            }
            attempt += 1;
            let key = format!("{PREFIX}{number}/{}", attempt % 7);
            let value = format!("{number}-{attempt}");
            let Ok(revision) = client.put(&key, &value).await else { break };
            rows.push(Row { key, value, revision });
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        pause().await;
    }
    unreachable!("the addresses are cycled")
}

/// Watches from the revision `from` until the key [`LAST`] is written. If the stream breaks, continues at the next
/// member.
async fn watch<C: Client>(addresses: Vec<String>, from: i64) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for address in addresses.iter().cycle() {
        let next = from + i64::try_from(rows.len()).expect("the count fits in i64");
        let opened = async { C::connect(address).await?.watch(PREFIX, next).await };
        if let Ok(mut stream) = opened.await {
            while let Ok(changes) = C::changes(&mut stream).await {
                for row in changes {
                    let next = from + i64::try_from(rows.len()).expect("the count fits in i64");
                    assert_eq!(row.revision, next, "every revision once and in order: {row:?}");
                    rows.push(row);
                }
                if rows.last().is_some_and(|row| row.key == LAST) {
                    return rows;
                }
            }
        }
        pause().await;
    }
    unreachable!("the addresses are cycled")
}

/// Checks that the member has each write at its revision.
async fn reads_back<C: Client>(member: &Member, acknowledged: &[Row]) {
    let mut client = eventually("a member that serves reads", async || {
        let mut client = C::connect(&member.address()).await.ok()?;
        client.get(LAST, 0).await.ok()?.map(|_| client)
    })
    .await;
    for row in acknowledged {
        let found = client.get(&row.key, row.revision).await.expect("the old revision is readable");
        assert_eq!(found.as_ref(), Some(row), "read back from {}", member.name);
    }
}
