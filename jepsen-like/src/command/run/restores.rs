//! Adds restored revisions to the history of a round, where the checker of snapshots judges them.

use std::error::Error;

use jepsen_like::history::{Event, History, MaintenanceLine, MaintenanceRecord};
use jepsen_like::workload::World;

use super::Run;
use crate::backups::Coverage;

const RESTORES_PER_ROUND: usize = 3;

impl Run<'_> {
    pub(super) async fn restores(&mut self, round: u64, history: &mut History) {
        if let Err(problem) = self.each_restore(round, history).await {
            let rule = "The backup job keeps running, and each stored revision can be restored.";
            self.add(self.finding("backup", rule, problem.to_string()));
        }
    }

    async fn each_restore(
        &mut self,
        round: u64,
        history: &mut History,
    ) -> Result<(), Box<dyn Error>> {
        let Some(backups) = &mut self.backups else { return Ok(()) };
        let (location, last) =
            (backups.location()?, self.recorder.knowledge(|known| known.revision));
        let offered = self.attend(location.offered(last)).await??;
        let Coverage { stored, missing } = Coverage::of(history, last, &offered)?;
        let stored = self.world.dice(&format!("restores of round {round}")).shuffled(stored);
        // A later time would prolong the history, in which the watches would then seem late.
        let time = history.events.last().map_or(0, Event::time);
        for &revision in stored.iter().take(RESTORES_PER_ROUND) {
            let kvs = self.attend(location.keys_at(revision)).await??;
            let record = MaintenanceRecord::Snapshot { revision, kvs };
            // The members of the cluster are numbered from 1.
            history.events.push(Event::Upkeep(MaintenanceLine {
                time,
                called: time,
                member: 0,
                record,
            }));
        }
        if let Some(backups) = &mut self.backups {
            backups.restored += stored.len().min(RESTORES_PER_ROUND);
            backups.stored += stored.len();
            backups.missing += missing;
        }
        Ok(())
    }
}
