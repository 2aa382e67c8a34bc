//! Checks `detcd backup undo` after a round.

use std::error::Error;

use jepsen_like::workload::World;
use tokio::time::sleep;

use super::Run;
use crate::backups::{UndoError, check_undo};
use crate::command::say;
use crate::trials::PATIENCE;

const ATTEMPTS: usize = 3;

impl Run<'_> {
    pub(super) async fn undo(&mut self, round: u64) {
        if let Err(problem) = self.attempt_undo(round).await {
            let rule = "A confirmed undo sets its prefix back, and changes nothing else.";
            self.add(self.finding("undo", rule, problem.to_string()));
        }
    }

    async fn attempt_undo(&mut self, round: u64) -> Result<(), Box<dyn Error>> {
        let Some(backups) = &mut self.backups else { return Ok(()) };
        let (location, clients) = (backups.location()?, self.clients());
        // Each attempt draws the same writes, so that a bug shows again.
        let dice = self.world.dice(&format!("undo of round {round}"));
        let mut attempt = 1;
        let keys = loop {
            match self.attend(check_undo(&location, &clients, dice.clone())).await? {
                Err(UndoError::Disturbed(problem)) if attempt < ATTEMPTS => {
                    say(&format!("repeating the check of the undo: {problem}"));
                    self.attend(sleep(PATIENCE)).await?;
                    attempt += 1;
                }
                result => break result?,
            }
        };
        if let Some(backups) = &mut self.backups {
            backups.undone.push(keys);
        }
        Ok(())
    }
}
