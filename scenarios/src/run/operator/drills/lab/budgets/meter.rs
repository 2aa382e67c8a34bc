//! Counts the work of all members during a task.

use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft_rt::AsyncRuntime;
use sim::{Cluster, SimRuntime};

use crate::run::operator::mistakes::Checked;

/// The unit of each meter, and its slack: the cost of a heartbeat or a commit that happens to fall into a task.
pub(super) const METERS: [(&str, u64); 14] = [
    ("microseconds", 500),
    ("polls", 30),
    ("allocations", 150),
    ("allocated bytes", 40_000),
    ("bytes of memory at the peak", 10_000),
    ("bytes of memory afterwards", 2_000),
    ("disk calls", 10),
    ("read bytes", 16_384),
    ("written bytes", 16_384),
    ("syncs", 1),
    ("bytes on the disks afterwards", 4_096),
    ("bytes of traffic", 500),
    ("connection attempts", 1),
    ("log lines", 1),
];

/// The time after a task in which the members commit its changes.
const REST: Duration = Duration::from_millis(150);

/// Each task with its costs, in the order of [`METERS`].
pub(super) type Costs = Vec<(&'static str, [u64; METERS.len()])>;

pub(super) struct Meter {
    cluster: Cluster,
    costs: Costs,
}

/// The places of the two meters of memory in [`METERS`].
const PEAK: usize = 4;
const LIVE: usize = 5;

impl Meter {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, costs: Costs::new() }
    }

    pub(super) async fn task<T>(
        &mut self,
        name: &'static str,
        task: BoxFuture<'_, Checked<T>>,
    ) -> Checked<T> {
        let mut before = self.read();
        before[PEAK] = before[LIVE];
        let result = task.await?;
        SimRuntime::sleep(REST).await;
        before[0] += REST.as_micros() as u64;
        let after = self.read();
        self.costs.push((name, std::array::from_fn(|at| after[at].saturating_sub(before[at]))));
        Ok(result)
    }

    pub(super) fn finish(self) -> Costs {
        self.costs
    }

    fn read(&self) -> [u64; METERS.len()] {
        let (world, network) = (self.cluster.world(), self.cluster.world().network());
        let hosts: Vec<_> = (1..=self.cluster.size()).map(|it| self.cluster.host(it)).collect();
        let usages: Vec<_> =
            hosts.iter().map(|host| host.take_usage().expect("the meter is on")).collect();
        let memory = |read: fn(&sim::Usage) -> u64| usages.iter().map(read).sum();
        let disk =
            |read: fn(&sim::disk::SimDisk) -> u64| hosts.iter().map(|host| read(host.disk())).sum();
        [
            world.true_time().as_micros() as u64,
            memory(|it| it.polls),
            memory(|it| it.allocations),
            memory(|it| it.allocated_bytes),
            memory(|it| it.peak_bytes),
            memory(|it| it.live_bytes),
            disk(|it| it.counters().operations),
            disk(|it| it.bytes_read()),
            disk(|it| it.counters().bytes_written),
            disk(|it| it.counters().syncs),
            disk(|it| it.used_bytes()),
            network.counters().bytes,
            network.dials(),
            sim::log::lines(),
        ]
    }
}

/// Measures a block as a task, and returns its result.
macro_rules! task {
    ($meter:expr, $name:literal, $block:expr) => {
        $meter.task($name, Box::pin(async { Ok($block) })).await?
    };
}
pub(super) use task;
