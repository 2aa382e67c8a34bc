//! Draws the drills of a short plan, and the settings that they need. A drill costs much less than the run before it,
//! so a plan has several.

use crate::dice::Dice;
use crate::plan::{ClusterPlan, Drill};

pub(super) fn draw(dice: &mut Dice, cluster: &mut ClusterPlan) {
    let (last, mut others): (Vec<Drill>, Vec<Drill>) =
        Drill::ALL.iter().partition(|it| it.is_last());
    // This drill takes as long as a whole run.
    if dice.percent(50) {
        others.retain(|drill| *drill != Drill::Churn);
    }
    for _ in 0..dice.between(2..=5) {
        cluster.drills.push(others.swap_remove(dice.index(others.len())));
    }
    cluster.drills.extend(dice.percent(50).then(|| *dice.pick(&last)));
    if cluster.drills.contains(&Drill::CatchUp) {
        // The drill limits the traffic only if the follower needs no snapshot.
        cluster.snapshot_count = *dice.pick(&[1, 20, 1_000]);
    }
    if cluster.drills.contains(&Drill::Churn) {
        // The log must reach its final size within a few rounds, and tiny chunks would make them slow.
        cluster.snapshot_count = 20;
        (cluster.sizes.segment_bytes, cluster.sizes.chunk_rows) = (Some(4 << 10), None);
    }
}
