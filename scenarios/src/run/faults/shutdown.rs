//! Executes the step `shut-down`, and checks that a clean stop leaves nothing to replay.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::View;

use super::fault_log::{FaultRecord, Outage};
use crate::run::steps::Steps;

/// The time limits inside a shutdown add up to less than 20 s.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);

impl Steps {
    /// Returns when the member's process has ended.
    pub(super) async fn shut_down(&self, member: usize) {
        let members = &self.members;
        if !members.cluster.terminate(member) {
            return members.processes.kill(member);
        }
        members.log.note(&format!("member {member} is asked to stop"));
        let crashes = || members.host(member).disk().counters().crashes;
        let (faults, starts, crashes_before) =
            (members.log.count(), members.status(member).starts, crashes());
        let begin = self.world.true_time();
        while members.is_up(member) && members.status(member).starts == starts {
            if self.world.true_time() >= begin + PATIENCE {
                let is_hindered = |it: &FaultRecord| {
                    it.member == Some(member) && it.to.is_none_or(|to| to > begin)
                };
                if !members.log.from(0).iter().any(is_hindered) {
                    self.findings.add_since(
                        begin,
                        "clean stop",
                        format!("member {member} does not stop"),
                    );
                }
                return members.processes.kill(member);
            }
            SimRuntime::sleep(POLL).await;
        }
        let has_ended_otherwise =
            members.log.from(faults).iter().any(|it| it.ended() == Some(member));
        if has_ended_otherwise || !members.cluster.is_here(member) || members.is_up(member) {
            return;
        }
        members.log.begin_outage(member, Outage::ShutDown);
        let is_disk_faulty = crashes() > crashes_before
            || members.allowed_stops.lock().applies_after(member, begin, &members.log.from(0))
            || members.disks.is_damaged(member);
        if !is_disk_faulty {
            self.check_database(member).await;
        }
    }

    /// A replayed entry would appear twice in the audit log.
    async fn check_database(&self, member: usize) {
        let cluster = &self.members.cluster;
        let applied = self.members.status(member).applied;
        let problem = match cluster.read_copy(&cluster.copy_disk(member, View::Durable)).await {
            Ok(content) if content.applied.unwrap_or(0) >= applied => return,
            Ok(content) => format!("its database ends at index {}", content.applied.unwrap_or(0)),
            Err(error) => format!("its data cannot be read: {error}"),
        };
        let message =
            format!("member {member} stopped cleanly after index {applied}, but {problem}");
        self.findings.add("clean stop", message);
    }
}
