//! Gives each member's wall clock a random offset at the start of a run.

use std::time::Duration;

use sim::World;
use sim::cluster::Cluster;
use sim::random::{Key, Stream};

/// Moves each wall clock forward or backward by up to `offset_max`, before any member has read its clock.
pub(crate) fn set(world: &World, cluster: &Cluster, offset_max: Duration) {
    let span = nanos(offset_max).saturating_mul(2);
    for member in cluster.members().filter(|_| span > 0) {
        let key = Key::of("wall clock offset").number(member as u64);
        let drawn = world.streams().draw(Stream::Clock, key).below(span + 1);
        cluster.host(member).step_wall_clock(drawn.cast_signed() - nanos(offset_max).cast_signed());
    }
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX / 4)
}
