//! Checks the membership after everything is healed: pending changes complete, removed members exit, and all members
//! agree on the membership.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::liveness::Liveness;
use crate::run::cluster::roster;

const POLL: Duration = Duration::from_millis(100);

impl Liveness {
    /// Waits until the current membership change is complete and removed members have exited. Time spent waiting for
    /// the operator does not count towards the deadline.
    pub(crate) async fn membership(&mut self, mut deadline: Duration) -> Option<()> {
        self.changes.drop_orders();
        while !self.changes.is_idle() {
            self.restart();
            if let Some(until) = self.changes.waits_until() {
                deadline += until.saturating_sub(self.world.true_time());
                self.world.until(until).await;
            }
            if self.world.true_time() >= deadline {
                let what = "a membership change is still in progress".to_owned();
                return self.missed("liveness: membership", what);
            }
            SimRuntime::sleep(POLL).await;
        }
        let deadline = self.step_deadline();
        let Some(operator) = &mut self.operator else { return Some(()) };
        let listed = loop {
            let via = self.members.leader().unwrap_or_default();
            if let Some(listed) = operator.list(via).await {
                break listed;
            }
            if self.world.true_time() >= deadline {
                let what = "the request to list the members fails".to_owned();
                return self.missed("liveness: membership", what);
            }
            SimRuntime::sleep(POLL).await;
        };
        if let Some(problem) = self.changes.differs(&listed) {
            self.findings.add("membership", problem);
            return None;
        }
        let left: Vec<usize> =
            listed.iter().filter_map(|member| self.members.number(member.id)).collect();
        for member in self.members.all().filter(|member| !left.contains(member)) {
            self.ends(member, deadline).await?;
        }
        Some(())
    }

    /// Waits until the process of a removed member has ended.
    async fn ends(&self, member: usize, deadline: Duration) -> Option<()> {
        while self.members.is_up(member) {
            if self.world.true_time() >= deadline {
                let what = format!("member {member} was removed and still runs");
                return self.missed("liveness: removal", what);
            }
            SimRuntime::sleep(POLL).await;
        }
        roster::retire(&self.members, member);
        Some(())
    }
}
