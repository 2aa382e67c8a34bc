//! A simulated cluster on fixed hardware, whose tasks are measured.

use std::cell::RefCell;
use std::time::Duration;

use detcd_api::etcdserverpb::{AuthStatusRequest, MoveLeaderRequest};
use openraft_rt::AsyncRuntime;
use send_wrapper::SendWrapper;
use sim::disk::{Stall, Timing};
use sim::network::LinkOptions;
use sim::{ClientHost, Cluster, ClusterConfig, Hardware, SimRuntime, World};

use crate::Workload;
use crate::meter::{self, Costs, LIVE, PEAK, TIME};
use crate::requests::Api;

pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// The time after a task in which the members commit its changes.
const REST_MILLIS: u64 = 150;

pub(super) struct Testbed {
    pub(super) cluster: Cluster,
    pub(super) client: ClientHost,
    costs: RefCell<Costs>,
}

pub(super) fn measure((name, members, configure, tasks): Workload, seed: u64) -> Costs {
    let constant = |micros| Duration::from_micros(micros)..Duration::from_micros(micros + 1);
    let disk = Timing { sync: constant(700), ..Timing::default() };
    let link = Some(LinkOptions { latency: constant(400), ..LinkOptions::default() });
    let hardware = Hardware { disk, link };
    let mut config = ClusterConfig { members, hardware, ..ClusterConfig::default() };
    let member = &mut config.member;
    (member.election_timeout_ms, member.flush_interval) = (500, Duration::from_millis(100));
    (member.wal_segment_bytes, member.bcrypt_cost) = (1 << 20, 4);
    configure(member);
    sim::run(seed, move || async move {
        let world = World::default();
        world.measure_memory();
        // A printed log would cost the members memory.
        let _silence = sim::log::count_warnings();
        let cluster = Cluster::boot(&world, &config);
        let client = cluster.client("client", 1);
        let running = client.host().clone().spawn(SendWrapper::new(async move {
            let testbed = Testbed { cluster, client, costs: RefCell::default() };
            tasks(&testbed).await;
            testbed.costs.into_inner()
        }));
        let ended = SimRuntime::timeout(Duration::from_secs(120), running).await;
        ended.unwrap_or_else(|_| panic!("a task of {name} does not end")).unwrap()
    })
}

pub(super) async fn wait(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}

pub(super) async fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        wait(10).await;
    }
}

impl Testbed {
    pub(super) async fn task<T>(&self, name: &'static str, task: impl Future<Output = T>) -> T {
        let mut before = meter::read(&self.cluster);
        (before[PEAK], before[TIME]) = (before[LIVE], before[TIME] + 1_000 * REST_MILLIS);
        let result = task.await;
        wait(REST_MILLIS).await;
        let after = meter::read(&self.cluster);
        let costs = std::array::from_fn(|at| after[at].saturating_sub(before[at]));
        self.costs.borrow_mut().push((name, costs));
        result
    }

    pub(super) async fn connect(&self, member: usize) -> Api {
        self.client.api(member, PATIENCE).await.unwrap()
    }

    pub(super) async fn await_service(&self, member: usize) {
        loop {
            if let Ok(client) = self.client.api(member, PATIENCE).await
                && client.auth().auth_status(AuthStatusRequest {}).await.is_ok()
            {
                return;
            }
            wait(100).await;
        }
    }

    /// Waits until all members serve, and connects to member 1, which is made the leader.
    pub(super) async fn ready(&self) -> Api {
        for member in self.cluster.members() {
            self.await_service(member).await;
        }
        self.make_leader(1).await;
        self.connect(1).await
    }

    pub(super) async fn leader(&self) -> usize {
        until(|| self.cluster.leader().is_some()).await;
        self.cluster.leader().unwrap()
    }

    pub(super) async fn make_leader(&self, member: usize) {
        let (leader, target_id) = (self.leader().await, self.cluster.id(member).unwrap());
        if leader != member {
            let mut maintenance = self.connect(leader).await.maintenance();
            maintenance.move_leader(MoveLeaderRequest { target_id }).await.unwrap();
        }
        self.await_service(member).await;
    }

    pub(super) async fn shut_down(&self, member: usize) {
        self.cluster.terminate(member);
        until(|| !self.cluster.is_up(member)).await;
    }

    /// For one second, delays each sync of the files with this prefix.
    pub(super) fn stall(&self, member: usize, files: &str, millis: u64) {
        let stall = Stall::new(Duration::from_millis(millis), files);
        let host = self.cluster.host(member);
        host.disk().set_faults_for(Duration::from_secs(1), |faults| faults.sync_stalls = stall);
    }
}
