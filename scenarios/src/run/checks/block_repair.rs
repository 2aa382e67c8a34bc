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
use crate::workload::{MaintenanceSession, Session, is_compaction};

/// On a fast disk, a member stores its rows within this time.
const STORED_WITHIN: Duration = Duration::from_millis(1_300);
/// The first wait between two recoveries of a copy of the disk.
const PAUSE: Duration = Duration::from_millis(150);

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
        members.is_up(other)
            && !members.disks.is_damaged(other)
            && members.cluster.observed().look_from(0, |records| records.iter().any(is_proof))
    };
    // Without an earlier fault, the disks are fast and the cluster has raised its data format.
    file.ends_with(".seg")
        && members.all().count() >= 3
        && members.log.from(0).iter().all(|fault| fault.text.ends_with("preempted"))
        && members.all().all(has_stored)
}

/// The members that must repair their blocks. After a compaction, the others may lack the rows.
fn repairing(members: &Members) -> Vec<usize> {
    let compacts = |it: &Record| matches!(&it.observation, Observation::Applied { command, .. } if is_compaction(command));
    let has_compacted = members.cluster.observed().look_from(0, |all| all.iter().any(compacts));
    let is_alone = |member: &usize| {
        let is_sound =
            |it: usize| !members.disks.is_damaged(it) && !members.status(it).has_lost_disk;
        members.all().all(|other| other == *member || is_sound(other))
    };
    let damaged = members.all().filter(|it| members.disks.has_only_damaged_blocks(*it));
    damaged.filter(is_alone).filter(|_| !has_compacted).collect()
}

impl Liveness {
    /// Makes each such member read all rows, and waits until its files are intact.
    pub(super) async fn blocks_are_repaired(&self, plan: &Plan) -> Option<()> {
        let cluster = &plan.cluster;
        let applies = cluster.self_repair
            && cluster.speeds.is_default()
            && !plan.resizes_cluster()
            && !plan.has_callers();
        for member in repairing(&self.members).into_iter().filter(|_| applies) {
            let is_stop = |it: &Record| {
                it.member == member
                    && matches!(&it.observation, Observation::Failed { reason } if reason.contains("damaged"))
            };
            if let Some(stop) = self.members.records().into_iter().find(is_stop) {
                let message = format!(
                    "member {member} stops although others have its rows{DETAILS}{:?}",
                    stop.observation
                );
                self.findings.add_at(stop.time, "block repair", message);
                return None;
            }
            let (deadline, mut pause) = (self.step_deadline(), PAUSE);
            let session = Session::new(self.session.machine().clone(), self.session.recorder());
            let mut maintenance = MaintenanceSession { session, member };
            loop {
                maintenance.hash(0).await;
                SimRuntime::sleep(pause).await;
                let disk = self.members.host(member).disk().clone();
                let files = disk
                    .names()
                    .into_iter()
                    .filter_map(|it| Some((it.clone(), disk.current_bytes(&it)?)));
                let Err(error) = self.members.cluster.recover_files(files.collect()).await else {
                    break;
                };
                if self.world.true_time() >= deadline {
                    let message =
                        format!("the files of member {member} stay damaged{DETAILS}{error}");
                    self.findings.add("block repair", message);
                    return None;
                }
                pause *= 2;
            }
        }
        Some(())
    }
}
