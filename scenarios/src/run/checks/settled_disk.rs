//! Checks that the disk of an idle member catches up with its memory.
//!
//! A commit, a purge or a removal of rows that never reaches the disk changes no response. It only makes restarts slow
//! and fills the disk.

use std::time::Duration;

use detcd_node::inspect;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::{Content, View};

use super::background_work::REVISIONS_MAX;
use super::liveness::Liveness;
use crate::plan::Plan;

/// The first wait between two recoveries of a copy of the disk. It doubles, because a recovery takes CPU time.
const PAUSE: Duration = Duration::from_millis(150);

impl Liveness {
    /// Examines one member, because a recovery takes CPU time. The revision selects the member.
    pub(super) async fn settled_disk(&self, plan: &Plan) -> Option<()> {
        let (cluster, serving) = (&self.members.cluster, self.members.serving());
        let revision = self.session.recorder().knowledge(|known| known.revision);
        let member = *serving.get(revision.unsigned_abs() as usize % serving.len().max(1))?;
        let view = cluster.look(member, 0)?;
        let is_quick = revision <= REVISIONS_MAX && plan.cluster.speeds.is_default();
        let deadline = self.step_deadline() + self.compaction_time(member, plan);
        let (begin, mut pause) = (self.world.true_time(), PAUSE);
        loop {
            SimRuntime::sleep(pause).await;
            let lag = match cluster.read_copy(&cluster.copy_disk(member, View::Durable)).await {
                Ok(content) => lag(&view, &content, is_quick)?,
                Err(error) => format!("cannot be recovered: {error}"),
            };
            // A late fault of its disk may have stopped the member.
            self.members.is_up(member).then_some(())?;
            if self.world.true_time() >= deadline {
                let message = format!("the disk of member {member} {lag}");
                self.findings.add_since(begin, "settled disk", message);
                return None;
            }
            pause *= 2;
        }
    }
}

/// What the disk lacks of the earlier state `view`.
fn lag(view: &inspect::View, disk: &Content, awaits_compaction: bool) -> Option<String> {
    let index = |index: Option<u64>| index.unwrap_or(0);
    let (applied, purged) = (index(view.raft.applied), index(view.raft.purged));
    if index(disk.applied) < applied {
        Some(format!("has applied {} of {applied} entries", index(disk.applied)))
    } else if index(disk.purged) < purged {
        Some(format!("has purged {} of {purged} entries", index(disk.purged)))
    } else if !disk.is_compacting && disk.obsolete_rows > 0 {
        Some(format!("keeps {} obsolete rows after its compaction has ended", disk.obsolete_rows))
    } else {
        let lags = disk.is_compacting && disk.compact_revision <= view.compact_revision;
        (lags && awaits_compaction)
            .then(|| format!("keeps rows before revision {}", view.compact_revision))
    }
}
