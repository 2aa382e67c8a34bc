//! Checks that a member repairs a damaged block of its database from the other members, and does not stop for it.

use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;

use super::findings::DETAILS;
use super::liveness::Liveness;
use crate::plan::Plan;
use crate::run::cluster::members::Members;
use crate::run::faults::fault_log::Place;
use crate::workload::{MaintenanceSession, Session, is_compaction};

/// On a fast disk, a member stores its rows within this time.
const STORED_WITHIN: Duration = Duration::from_millis(1_300);
/// The first wait between two recoveries of a copy of the disk.
const PAUSE: Duration = Duration::from_millis(150);
/// The wait doubles each time. When it reaches this length, the check restarts the member, because only a start or a
/// scrub reads the sorted keys of a segment.
const RESTART_PAUSE: Duration = PAUSE.saturating_mul(16);
/// Only the scrub finds damage below the page cache. It begins 60 flush intervals after a start.
const SCRUB_DELAY_MAX: Duration = Duration::from_secs(60);

/// Whether the other members can supply every row of this file of `member`.
pub(crate) fn has_copies(members: &Members, member: usize, file: &str) -> bool {
    let (now, revision) = (members.world.true_time(), members.status(member).revision);
    let has_stored = |other: usize| {
        let starts = members.status(other).starts;
        let is_proof = |it: &Record| {
            it.member == other
                && it.incarnation == starts
                && it.time + STORED_WITHIN <= now
                && matches!(it.observation, Observation::Applied { revision: own, .. } if own >= revision)
        };
        members.is_up(other) && !members.disks.is_damaged(other) && members.any_record(is_proof)
    };
    // Without an earlier fault, the disks are fast and the cluster has raised its data format.
    file.ends_with(".seg")
        && members.all().count() >= 3
        && members.log.from(0).iter().all(|it| it.place == Place::Process && it.outage.is_none())
        && members.all().all(has_stored)
}

/// The member that must repair its blocks. It may fail to after a compaction, or after another fault of a disk.
fn repairing(members: &Members) -> Option<usize> {
    let compacts = |it: &Record| matches!(&it.observation, Observation::Applied { command, .. } if is_compaction(command));
    let has_compacted = members.any_record(compacts);
    let disk_faults = members.log.from(0).iter().filter(|it| it.place == Place::Disk).count();
    let has_lost_disk = members.all().any(|member| members.status(member).has_lost_disk);
    let damaged = members.all().find(|member| members.disks.has_only_damaged_blocks(*member));
    damaged.filter(|_| disk_faults == 1 && !has_lost_disk && !has_compacted)
}

impl Liveness {
    /// Makes the damaged member read all rows, and waits until its files are intact. A copy of the files does not show
    /// an unreadable sector, so only a stop can reveal that such a sector was not repaired.
    pub(super) async fn blocks_are_repaired(&self, plan: &Plan) -> Option<()> {
        let (members, cluster) = (&self.members, &plan.cluster);
        let applies = cluster.self_repair
            && cluster.speeds.is_default()
            && !plan.resizes_cluster()
            && !plan.has_callers();
        let (deadline, mut pause) = (self.step_deadline() + SCRUB_DELAY_MAX, PAUSE);
        while let Some(member) = repairing(members).filter(|_| applies) {
            let is_stop = |it: &Record| {
                it.member == member && matches!(it.observation, Observation::Failed { .. })
            };
            if let Some(Record { time, observation, .. }) =
                members.records().into_iter().find(is_stop)
            {
                let message = format!(
                    "member {member} stops although others have its rows{DETAILS}{observation:?}"
                );
                self.findings.add_at(time, "block repair", message);
                return None;
            }
            let disk = members.host(member).disk().clone();
            let file = |name: String| Some((name.clone(), disk.current_bytes(&name)?));
            let files = disk.names().into_iter().filter_map(file).collect();
            match members.cluster.recover_files(files).await {
                Ok(_) if pause > PAUSE => break,
                Err(error) if self.world.true_time() >= deadline => {
                    let message =
                        format!("the files of member {member} stay damaged{DETAILS}{error}");
                    self.findings.add("block repair", message);
                    return None;
                }
                Err(_) if pause == RESTART_PAUSE => {
                    members.processes.kill(member);
                    members.processes.restart(member);
                }
                _ => {}
            }
            let session = Session::new(self.session.machine().clone(), self.session.recorder());
            MaintenanceSession { session, member }.hash(0).await;
            SimRuntime::sleep(pause).await;
            pause *= 2;
        }
        Some(())
    }
}
