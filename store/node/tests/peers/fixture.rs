//! A simulated cluster of three members, and the client requests that the tests share.

use std::cell::Cell;
use std::ops::{Deref, Range};
use std::pin::pin;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_node::config::Config;
use detcd_node::grpc::Channel;
use detcd_node::observer::Observation;
use futures_util::future::{Either, select};
use openraft_rt::AsyncRuntime;
use sim::cluster::Status;
use sim::random::dice::Dice;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, Stream, run_client, spawn_local};

/// The time in which a member must answer, start or stop. All times in these tests are milliseconds.
pub(crate) const PATIENCE: u64 = 10_000;

pub(crate) struct Fixture {
    cluster: Cluster,
    pub(crate) host: ClientHost,
    records_seen: Cell<usize>,
}

pub(crate) trait Test: AsyncFn(&Fixture, &mut Dice) + Copy + Send + 'static {}
impl<T: AsyncFn(&Fixture, &mut Dice) + Copy + Send + 'static> Test for T {}

/// Runs `test` once for each seed. No member may fail, unless the test takes that failure.
pub(crate) fn simulate(seeds: Range<u64>, test: impl Test) {
    simulate_with(seeds, |_, _| {}, test);
}

pub(crate) fn simulate_with(seeds: Range<u64>, configure: fn(&mut Config, u64), test: impl Test) {
    for seed in seeds {
        let mut config = ClusterConfig::with_members(3);
        config.member.election_timeout_ms = 500;
        config.member.flush_interval = Duration::from_millis(100);
        config.member.wal_segment_bytes = 1 << 16;
        configure(&mut config.member, seed);
        run_client(seed, config, async move |cluster, host| {
            // A local task frees the tests from `Send`.
            let testing = spawn_local(async move {
                cluster.observed().tolerate_violations();
                let source = cluster.world().streams().source(Stream::Workload, "test");
                let fixture = Fixture { cluster, host, records_seen: Cell::new(0) };
                test(&fixture, &mut Dice::new(source)).await;
                assert_eq!(fixture.take_failures(), [""; 0]);
            });
            testing.await.unwrap();
        });
    }
}

pub(crate) async fn wait(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}

pub(crate) async fn timeout<T>(millis: u64, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(wait(millis))).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

/// Whether `holds` becomes true in time.
pub(crate) async fn within(millis: u64, holds: impl AsyncFn() -> bool) -> bool {
    let polling = async {
        while !holds().await {
            wait(10).await;
        }
    };
    timeout(millis, polling).await.is_some()
}

impl Deref for Fixture {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Fixture {
    pub(crate) fn id(&self, member: usize) -> u64 {
        self.cluster.id(member).unwrap()
    }

    pub(crate) fn state(&self, member: usize) -> Status {
        self.observed().status(member)
    }

    /// The errors with which members have stopped since the last call.
    pub(crate) fn take_failures(&self) -> Vec<String> {
        let records = self.observed().records_from(self.records_seen.get());
        self.records_seen.update(|seen| seen + records.len());
        let failures = records.into_iter().filter_map(|record| match record.observation {
            Observation::Failed { reason } => Some(reason),
            _ => None,
        });
        // The storage turns a panic into an error.
        failures.inspect(|reason| assert!(!reason.contains("panicked"), "{reason}")).collect()
    }

    pub(crate) fn has_data(&self, member: usize) -> bool {
        !self.host(member).disk().names().is_empty()
    }

    pub(crate) async fn api(&self, member: usize) -> Client<Channel> {
        self.host.api(member, Duration::from_secs(1)).await.unwrap()
    }

    pub(crate) async fn status(&self, member: usize) -> StatusResponse {
        self.api(member).await.maintenance().status(StatusRequest {}).await.unwrap().into_inner()
    }

    /// Whether the member answers a linearizable read in time.
    pub(crate) async fn serves(&self, member: usize, millis: u64) -> bool {
        let reads = async || match self.host.api(member, Duration::from_secs(1)).await {
            Ok(client) => client.kv().range(RangeRequest::key("a")).await.is_ok(),
            Err(_) => false,
        };
        within(millis, reads).await
    }

    /// Makes member 1 the leader, and waits until the cluster is idle.
    pub(crate) async fn settle(&self) {
        for member in 1..=3 {
            assert!(self.serves(member, PATIENCE).await);
        }
        wait(300).await;
        let mut maintenance = self.api(self.leader().unwrap()).await.maintenance();
        maintenance.move_leader(MoveLeaderRequest { target_id: self.id(1) }).await.unwrap();
        wait(300).await;
    }
}
