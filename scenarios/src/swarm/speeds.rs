//! Gives some random clusters disks or links that are slow for the whole run.
//!
//! The speeds are drawn from their own random stream, so the rest of a plan does not depend on them.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::dice::Dice;
use crate::plan::{ClusterPlan, Speeds};

/// The choices for the maximum round-trip time, from machines in one rack to machines on opposite sides of the world.
const ROUND_TRIPS_US: [u64; 7] = [100, 2_000, 20_000, 60_000, 120_000, 200_000, 300_000];
/// The choices for the maximum duration of an fsync, from a disk with a battery-backed cache to an overloaded shared
/// disk.
const FSYNCS_US: [u64; 7] = [100, 3_000, 10_000, 40_000, 100_000, 350_000, 500_000];
const BANDWIDTHS: [u64; 3] = [500_000, 2_000_000, 10_000_000];
/// An fsync at least this long counts as slow, because it exceeds a client's pause between two requests.
const SLOW_FSYNC: Duration = Duration::from_millis(100);
/// etcd's default heartbeat interval and election timeout.
const DEFAULT_FLAGS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// Makes one cluster in three slow.
pub(super) fn draw(mut dice: Dice, cluster: &mut ClusterPlan) {
    if dice.below(3) == 0 {
        slow_down(&mut dice, cluster);
    }
}

/// Usually all members are slow, and sometimes only one.
pub(super) fn slow_down(dice: &mut Dice, cluster: &mut ClusterPlan) {
    let what = dice.weighted(&[35, 35, 30]);
    let mut speeds = Speeds::default();
    if what != 1 {
        speeds.round_trip = Some(range(dice, &ROUND_TRIPS_US));
        speeds.bandwidth = dice.percent(25).then(|| *dice.pick(&BANDWIDTHS));
    }
    if what != 0 {
        speeds.fsync = Some(range(dice, &FSYNCS_US));
    }
    if dice.percent(20) && cluster.members > 1 {
        speeds.slow_members.insert(1 + dice.index(cluster.members));
    }
    // Half of the slow clusters keep the default timeouts. That is a fair test: even at the slowest speeds, etcd keeps
    // its leader with them, and replaces a dead leader within 10 s.
    (cluster.heartbeat, cluster.election_timeout) =
        if dice.percent(50) { tuned_flags(&speeds) } else { DEFAULT_FLAGS };
    cluster.speeds = speeds;
}

/// Gives all members disks that are about as slow as the default timeouts allow.
pub(super) fn slowest_disks(dice: &mut Dice, cluster: &mut ClusterPlan) {
    cluster.speeds.fsync = Some(range(dice, &FSYNCS_US[FSYNCS_US.len() - 2..]));
    (cluster.heartbeat, cluster.election_timeout) = DEFAULT_FLAGS;
}

/// The minimum number of clients that hold leases. Clusters with slow fsyncs get several, because revocations there
/// take long enough to race with renewals.
pub(super) fn holders(speeds: &Speeds) -> usize {
    if longest(&speeds.fsync) >= SLOW_FSYNC { 8 } else { 0 }
}

/// Draws a range of durations. Its end is one of `longest_us`, and its start is 10% to 100% of its end.
fn range(dice: &mut Dice, longest_us: &[u64]) -> RangeInclusive<Duration> {
    let longest = *dice.pick(longest_us);
    let shortest = longest / *dice.pick(&[1, 2, 5, 10]);
    Duration::from_micros(shortest)..=Duration::from_micros(longest)
}

fn longest(range: &Option<RangeInclusive<Duration>>) -> Duration {
    range.as_ref().map_or(Duration::ZERO, |range| *range.end())
}

/// The flags that etcd's tuning guide recommends: a heartbeat interval of about the longest round trip, and an
/// election timeout of at least ten times as long.
fn tuned_flags(speeds: &Speeds) -> (Duration, Duration) {
    let round_trip = longest(&speeds.round_trip).as_millis() as u64;
    let heartbeat = Duration::from_millis(round_trip.max(10));
    let election_timeout = (heartbeat * 10).max(longest(&speeds.fsync) * 10);
    (heartbeat, election_timeout.max(Duration::from_millis(500)))
}
