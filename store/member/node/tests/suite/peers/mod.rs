//! Tests of the peer protocol: simulated members talk to a scripted peer.

mod admission;
mod bootstrap;
mod elections;
mod follower;
mod forwarding;
mod fuzzing;
mod leader;
mod random_message;
mod scripted_peer;
mod snapshots;

use std::ops::Range;

use detcd_node::config::Config;
use sim::Stream;
use sim::random::dice::Dice;

use crate::operator::*;

/// The time in which a member must answer, start or stop.
const PATIENCE: u64 = 10_000;

trait Test: AsyncFn(&Operator, &mut Dice) + Copy + Send + 'static {}
impl<T: AsyncFn(&Operator, &mut Dice) + Copy + Send + 'static> Test for T {}

/// Runs `test` on three members, once for each seed.
fn simulate(seeds: Range<u64>, test: impl Test) {
    simulate_with(seeds, |_, _| {}, test);
}

fn simulate_with(seeds: Range<u64>, configure: fn(&mut Config, u64), test: impl Test) {
    for seed in seeds {
        let config = settings(3, |it| {
            (it.wal_segment_bytes, it.strict_reconfig_check) = (1 << 16, true);
            configure(it, seed);
        });
        operate(seed, config, async move |op| {
            op.observed().tolerate_violations();
            test(op, &mut Dice::new(op.world().streams().source(Stream::Workload, "test"))).await;
        });
    }
}

/// Makes member 1 the leader, and waits until the cluster is idle.
async fn settle(op: &Operator) {
    for member in op.members() {
        op.await_service(member).await;
    }
    wait(300).await;
    op.make_leader(1).await;
    wait(300).await;
}
