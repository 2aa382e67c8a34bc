//! The drill in which nothing may happen.

use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::Instructor;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::is_compaction;

/// Longer than the interval at which the leader compares the members' versions.
const IDLE: Duration = Duration::from_secs(5);

impl Instructor {
    /// A cluster without clients and leases appends no entries, except automatic compactions.
    pub(super) async fn idle(&mut self) -> Checked {
        let view = self.members.cluster.look(self.leader_among(1)?, 0);
        view.filter(|view| view.leases == 0).ok_or(Trouble::Unsuitable)?;
        let observed = self.members.cluster.observed();
        let seen = observed.look_from(0, <[_]>::len);
        SimRuntime::sleep(IDLE).await;
        let entry =
            observed.records_from(seen).into_iter().find_map(|record| match record.observation {
                Observation::Applied { index, command, .. } if !is_compaction(&command) => {
                    Some(index)
                }
                _ => None,
            });
        require(entry.is_none(), || {
            format!("the idle cluster applies entry {}", entry.unwrap_or_default())
        })
    }
}
