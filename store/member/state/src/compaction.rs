//! Removes compacted rows in bounded steps between applied entries. Rows that readers still need stay.
//!
//! The index is ordered by key, but the database is ordered by revision. Removing rows in the order of the index would
//! read a block for each row. So the revisions are first collected from the index, and then removed in sorted order.

use detcd_config::Sizes;
use detcd_machine::{Change, Machine, Revision};
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::State;

/// Without `--compaction-batch-limit`, one step removes this many chunks of rows.
const CHUNKS_PER_STEP: usize = 5;
/// A compaction waits when its pending removals would fill this many commits. A larger backlog would delay writes.
const COMMITS_AHEAD: usize = 2;

/// Rows that the index has dropped, but that are still in the database.
#[derive(Default)]
struct Garbage {
    revisions: Vec<Revision>,
    /// The change that marks the compaction as complete, if the pass over the index has ended.
    completion: Option<Change>,
}

impl<R: Runtime> State<R> {
    /// Executes scheduled compactions until the member stops or its disk fails.
    pub async fn compact(&self) {
        let mut begin = None;
        loop {
            if self.with_machine(Machine::compaction_pending) {
                begin.get_or_insert_with(R::Instant::now);
            }
            if let Err(error) = self.settle_hashes().await {
                tracing::debug!(%error, "compaction stopped");
                return;
            }
            let epoch = self.settled().await;
            let garbage = self.collect(epoch).await;
            self.remove(garbage, epoch).await;
            match self.complete(epoch) {
                Some(revision) => {
                    if let Some(begin) = begin.take() {
                        let took = begin.elapsed();
                        self.meter.compaction_ended(took);
                        tracing::info!(
                            "compact-revision" = revision,
                            ?took,
                            "finished scheduled compaction"
                        );
                    }
                    self.compaction.notified().await;
                }
                None => R::sleep(self.sizes().compaction_pause).await,
            }
        }
    }

    /// Wakes the callers of [`Self::compacted`], and returns the compacted revision.
    /// `None` if work is left, or if a snapshot has replaced the state of `epoch`.
    fn complete(&self, epoch: u64) -> Option<i64> {
        // Installing a snapshot may reset `compacted`. Without this lock, `raise` could undo that reset.
        let core = self.read_core();
        if core.epoch != epoch || core.machine.compaction_pending() {
            return None;
        }
        let revision = core.machine.compact_revision();
        self.compacted.raise(revision);
        Some(revision)
    }

    async fn collect(&self, epoch: u64) -> Garbage {
        let mut garbage = Garbage::default();
        while garbage.completion.is_none()
            && size_of_val(garbage.revisions.as_slice()) <= self.sizes().pending_bytes
            && let Some(changes) = self.compact_index(epoch)
        {
            for change in changes {
                match change {
                    Change::Remove { revision } => garbage.revisions.push(revision),
                    completion => garbage.completion = Some(completion),
                }
            }
            R::yield_now().await;
        }
        garbage
    }

    /// Compacts the next chunk of the index. `None` if no work is left or the compaction must wait.
    fn compact_index(&self, epoch: u64) -> Option<Vec<Change>> {
        let mut core = self.write_core();
        let pinned = self.oldest_pin().into_iter().chain(core.fingerprints.pinned()).min();
        // A hash is owed if another compaction was applied since `settle_hashes` ran. That hash needs the old rows.
        let must_wait = core.machine.hash_owed().is_some()
            || pinned.is_some_and(|pinned| core.machine.compaction_blocked(pinned));
        let may_run = core.epoch == epoch && core.machine.compaction_pending() && !must_wait;
        let Sizes { compaction_rows, chunk_rows, .. } = self.sizes();
        let keys = if compaction_rows == 0 { chunk_rows } else { compaction_rows.min(chunk_rows) };
        let begin = R::Instant::now();
        let changes = may_run.then(|| core.machine.compact_step(keys, pinned))?;
        self.meter.index_paused(begin.elapsed());
        Some(changes)
    }

    /// Removes the oldest rows first. After a crash, each key therefore still has a history without gaps.
    async fn remove(&self, Garbage { mut revisions, completion }: Garbage, epoch: u64) {
        let Sizes { compaction_rows, chunk_rows, compaction_pause, .. } = self.sizes();
        let rows = if compaction_rows == 0 {
            chunk_rows.saturating_mul(CHUNKS_PER_STEP)
        } else {
            compaction_rows
        };
        let sorted = R::blocking(move || {
            revisions.sort_unstable();
            revisions
        });
        let removals = sorted.await.into_iter().map(|revision| Change::Remove { revision });
        let mut changes = removals.chain(completion).peekable();
        let uncommitted_max = self.sizes().flush_changes.saturating_mul(COMMITS_AHEAD);
        let mut uncommitted = 0;
        while changes.peek().is_some() {
            if uncommitted >= uncommitted_max {
                // The storage reports its own failure, which stops the member.
                let _ = self.storage.flush().await;
                uncommitted = 0;
            }
            uncommitted += rows.min(uncommitted_max);
            self.storage.room().await;
            if !self.stage_removals(changes.by_ref().take(rows).collect(), epoch) {
                return;
            }
            if changes.peek().is_some() {
                R::sleep(compaction_pause).await;
            }
        }
    }

    /// Returns false, and stages nothing, if a snapshot has replaced the state of `epoch`.
    fn stage_removals(&self, changes: Vec<Change>, epoch: u64) -> bool {
        let core = self.read_core();
        if core.epoch == epoch {
            let begin = R::Instant::now();
            self.meter.compacted(&changes, R::wall_clock());
            self.storage.stage(core.last_applied.clone(), changes);
            self.meter.removal_paused(begin.elapsed());
        }
        core.epoch == epoch
    }

    /// Waits until the removal of the rows before `revision` is durable.
    pub async fn compacted(&self, revision: i64) -> std::io::Result<()> {
        loop {
            let epoch = self.settled().await;
            self.compacted.reached(revision).await;
            self.storage.flush().await.map_err(std::io::Error::other)?;
            // The flush also returns when a snapshot replaces the database. That snapshot may still have the rows.
            if self.is_still(epoch) {
                return Ok(());
            }
        }
    }
}
