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
/// The drill waits this long before it counts costs, because the members first commit their earlier changes.
const SETTLING: Duration = Duration::from_secs(2);
/// The maximum traffic between the leader and one follower in a heartbeat interval, in bytes.
const BYTES_PER_HEARTBEAT: u64 = 300;

impl Instructor {
    /// A cluster without clients and leases appends no entries, except automatic compactions. It only sends heartbeats.
    pub(super) async fn idle(&mut self) -> Checked {
        let view = self.members.cluster.look(self.leader_among(1)?, 0);
        view.filter(|view| view.leases == 0).ok_or(Trouble::Unsuitable)?;
        let observed = self.members.cluster.observed();
        let seen = observed.look_from(0, <[_]>::len);
        SimRuntime::sleep(SETTLING).await;
        let before = self.expenses();
        SimRuntime::sleep(IDLE.saturating_sub(SETTLING)).await;
        let entry =
            observed.records_from(seen).into_iter().find_map(|record| match record.observation {
                Observation::Applied { index, command, .. } if !is_compaction(&command) => {
                    Some(index)
                }
                _ => None,
            });
        require(entry.is_none(), || {
            format!("the idle cluster applies entry {}", entry.unwrap_or_default())
        })?;
        if !self.plan.auto_compaction.is_zero() || !self.plan.corruption_checks.is_zero() {
            return Ok(());
        }
        let heartbeats = self.heartbeats_in(IDLE.saturating_sub(SETTLING));
        let followers = self.members.count() as u64 - 1;
        // TLS adds a handshake, and a header and a tag per message.
        let bytes =
            heartbeats * BYTES_PER_HEARTBEAT * followers * if self.plan.tls { 2 } else { 1 };
        // The leader asks each follower for its version on a new connection.
        let limits = [("syncs", 0), ("new connections", followers), ("bytes of traffic", bytes)];
        let costs = self.expenses().into_iter().zip(before).map(|(after, before)| after - before);
        costs.zip(limits).try_for_each(|(cost, (name, limit))| {
            require(cost <= limit, || {
                format!("the idle cluster needs {cost} {name}, but at most {limit} are allowed")
            })
        })
    }

    /// Counts the syncs, connection attempts and transferred bytes so far.
    fn expenses(&self) -> [u64; 3] {
        let syncs = |member| self.members.host(member).disk().counters().syncs;
        let network = self.members.world.network();
        [self.members.all().map(syncs).sum(), network.dials(), network.counters().bytes]
    }
}
