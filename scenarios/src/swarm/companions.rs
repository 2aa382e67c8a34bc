//! Draws whether clients use a proxy, JSON or deadlines, and whether there are audit logs and backups.

use std::time::Duration;

use crate::dice::Dice;
use crate::plan::{Action, ClusterPlan, Proxy, Step, Workload};
use crate::step::MembershipChange;

pub(super) fn draw(
    mut dice: Dice,
    cluster: &mut ClusterPlan,
    workload: &mut Workload,
    steps: &[Step],
) {
    if cluster.overwrites > 0 {
        return;
    }
    cluster.audit = dice.percent(15);
    cluster.backups = workload.users == 0 && dice.percent(6);
    let is_removal = |step: &&Step| {
        matches!(
            step.action,
            Action::Membership(MembershipChange::Remove(_) | MembershipChange::Replace(_))
        )
    };
    // A proxy may never learn of new members, so one of its first endpoints must remain.
    if steps.iter().filter(is_removal).count() < cluster.members {
        cluster.proxy =
            [None, Some(Proxy::Gateway), Some(Proxy::Grpc)][dice.weighted(&[85, 3, 12])];
    }
    if cluster.proxy == Some(Proxy::Grpc) {
        // Only watchers of the same keys share a watch.
        workload.watchers += dice.index(4);
    } else {
        cluster.json = dice.percent(10);
    }
    if dice.percent(25) {
        let slack = Duration::from_millis(cluster.speeds.slack().as_millis() as u64);
        cluster.deadline = slack + Duration::from_millis(*dice.pick(&[20, 300, 1_500]));
    }
}
