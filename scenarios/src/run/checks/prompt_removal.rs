//! Checks that a removed follower stops as soon as a peer refuses its call.
//!
//! The follower must not wait for a later answer, because the operator may stop its peers first.

use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::findings::{Findings, seconds};
use crate::plan::ClusterPlan;
use crate::run::cluster::members::Members;

/// A follower calls the others after two silent heartbeat intervals, and then once in each interval.
const HEARTBEATS: u32 = 5;
/// As in etcd, a member runs this long after it has learned of its removal.
const GRACE: Duration = Duration::from_secs(1);

pub(crate) fn time_limit(cluster: &ClusterPlan) -> Duration {
    cluster.heartbeat * HEARTBEATS + GRACE + cluster.speeds.slack()
}

/// Call this once the cluster has confirmed the removal. It checks nothing if a fault happens around that time.
/// `final_membership` still checks that the member stops by the end of the run.
pub(crate) async fn check(members: Members, findings: Findings, member: usize, limit: Duration) {
    let removed_at = members.world.true_time();
    if !follows_the_leader(&members, member) {
        return;
    }
    SimRuntime::sleep(limit).await;
    let calm_from = removed_at.saturating_sub(limit);
    let is_calm = members.log.from(0).iter().all(|fault| fault.to.is_some_and(|to| to < calm_from));
    if is_calm && members.is_up(member) && !members.status(member).is_removed() {
        let message = format!(
            "member {member} still runs {} after its removal, although no fault kept it from its peers",
            seconds(limit)
        );
        findings.add_since(removed_at, "liveness: removal", message);
    }
}

fn follows_the_leader(members: &Members, member: usize) -> bool {
    let Some(leader) = members.leader().filter(|leader| *leader != member) else { return false };
    let starts = members.status(member).starts;
    let followed = members.cluster.observed().look_from(0, |records| {
        let mut own = records.iter().filter(|it| (it.member, it.incarnation) == (member, starts));
        match own.rfind(|it| matches!(it.observation, Observation::Role { .. }))?.observation {
            Observation::Role { leader, .. } => leader,
            _ => None,
        }
    });
    members.serving().contains(&member) && followed.is_some_and(|id| members.id(leader) == Some(id))
}
