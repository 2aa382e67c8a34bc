//! Draws the programs that run beside the members: a proxy and the audit log.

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
    let is_removal = |step: &&Step| {
        matches!(
            step.action,
            Action::Membership(MembershipChange::Remove(_) | MembershipChange::Replace(_))
        )
    };
    // A proxy may never learn of new members, so one of its first endpoints must remain.
    if !cluster.tls && steps.iter().filter(is_removal).count() < cluster.members {
        cluster.proxy =
            [None, Some(Proxy::Gateway), Some(Proxy::Grpc)][dice.weighted(&[85, 3, 12])];
    }
    if cluster.proxy == Some(Proxy::Grpc) {
        // Only watchers of the same keys share a watch.
        workload.watchers += dice.index(4);
    }
}
