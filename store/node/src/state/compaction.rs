//! Removes compacted rows in bounded steps between applied entries. Rows that readers still need stay.

use super::State;
use crate::config::Sizes;
use crate::runtime::Runtime;

impl<R: Runtime> State<R> {
    /// Executes scheduled compactions until the member stops or its disk fails.
    pub async fn compact(&self) {
        loop {
            loop {
                if let Err(error) = self.settle_hashes().await {
                    tracing::debug!(%error, "compaction stopped");
                    return;
                }
                if !self.compact_step() {
                    break;
                }
                R::sleep(self.sizes().compaction_pause).await;
            }
            self.compaction.notified().await;
        }
    }

    /// Removes one batch of compacted rows. Returns whether more remain.
    fn compact_step(&self) -> bool {
        let mut core = self.write_core();
        if core.replacing || !core.machine.compaction_pending() {
            return false;
        }
        if core.machine.hash_owed().is_some() {
            // Another compaction was applied since `settle_hashes` ran. The hash of the key space at its revision needs
            // the rows that would be removed here, so let the caller run `settle_hashes` again first.
            return true;
        }
        let pinned = self.oldest_pin();
        let Sizes { compaction_rows, chunk_rows, .. } = self.sizes();
        let rows = if compaction_rows == 0 { chunk_rows } else { compaction_rows };
        let changes = core.machine.compact_step(rows, pinned);
        if !changes.is_empty() {
            self.meter.compacted(&changes, R::wall_clock());
            self.storage.stage(core.mark.clone(), changes);
        }
        let pending = core.machine.compaction_pending();
        let compacted = core.machine.compact_revision();
        drop(core);
        if !pending {
            self.progressed(|progress| progress.compacted = progress.compacted.max(compacted));
        }
        pending
    }

    /// Waits until the removal of the rows before `revision` is durable.
    pub async fn compacted(&self, revision: i64) -> std::io::Result<()> {
        self.wait(|progress| progress.compacted >= revision).await?;
        self.storage.flush().await.map_err(std::io::Error::other)?;
        Ok(())
    }
}
