//! Draws the drills of a plan, and the settings that they need. Most drills are cheap, so a plan has several.

use crate::dice::Dice;
use crate::plan::{ClusterPlan, Drill};
use crate::sizes::Sizes;

pub(super) fn draw(dice: &mut Dice, cluster: &mut ClusterPlan) {
    // `churn` takes as long as a whole run.
    let may_churn = !dice.percent(50);
    draw_among(dice, cluster, may_churn);
}

/// Draws `churn` only for a single member, because that drill is slow with replication.
pub(super) fn draw_cheap(dice: &mut Dice, cluster: &mut ClusterPlan) {
    draw_among(dice, cluster, cluster.members == 1);
    cluster.auto_disarm = cluster.drills.contains(&Drill::Alarm) && dice.percent(50);
}

fn draw_among(dice: &mut Dice, cluster: &mut ClusterPlan, may_churn: bool) {
    let own = Drill::ALL.iter().filter(|it| !Drill::IN_LAB.contains(it));
    let (last, mut others): (Vec<Drill>, Vec<Drill>) = own.partition(|it| it.is_last());
    others.retain(|drill| may_churn || *drill != Drill::Churn);
    // `scaling` needs tiny chunks, and these two need the default ones.
    let omitted: &[Drill] =
        if dice.percent(35) { &[Drill::Costs, Drill::Churn] } else { &[Drill::Scaling] };
    others.retain(|drill| !omitted.contains(drill));
    for _ in 0..dice.between(2..=5) {
        cluster.drills.push(others.swap_remove(dice.index(others.len())));
    }
    cluster.drills.extend(dice.percent(65).then(|| *dice.pick(&last)));
    if cluster.drills.contains(&Drill::Scaling) {
        (cluster.sizes.chunk_rows, cluster.sizes.pending_bytes) = (Some(7), None);
    }
    if cluster.drills.contains(&Drill::Streams) {
        cluster.max_request_bytes = *dice.pick(&[0, 64 << 10]);
    }
    if cluster.drills.contains(&Drill::Costs) {
        cluster.sizes =
            Sizes { chunk_rows: None, cache_bytes: None, pending_bytes: None, ..cluster.sizes };
    }
    if cluster.drills.contains(&Drill::CatchUp) {
        // The drill limits the traffic only if the follower needs no snapshot.
        cluster.snapshot_count = *dice.pick(&[1, 20, 1_000]);
    }
    if cluster.drills.contains(&Drill::Scaling) {
        cluster.snapshot_count = cluster.snapshot_count.max(100);
    }
    if cluster.drills.contains(&Drill::Churn) {
        // The log must reach its final size within a few rounds, and tiny chunks would make them slow.
        cluster.snapshot_count = 20;
        (cluster.sizes.segment_bytes, cluster.sizes.chunk_rows) = (Some(4 << 10), None);
    }
}
