//! Counts the work of all members.

use sim::Cluster;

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
/// The places of three meters in [`METERS`].
pub(super) const TIME: usize = 0;
pub(super) const PEAK: usize = 4;
pub(super) const LIVE: usize = 5;

/// Each task with its costs, in the order of [`METERS`].
pub(super) type Costs = Vec<(&'static str, [u64; METERS.len()])>;

pub(super) fn read(cluster: &Cluster) -> [u64; METERS.len()] {
    let (world, network) = (cluster.world(), cluster.world().network());
    let hosts: Vec<_> = (1..=cluster.size()).map(|it| cluster.host(it)).collect();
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
