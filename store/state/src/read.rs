//! Reads ranges at a pinned revision in bounded chunks.

use std::collections::BTreeMap;

use detcd_machine::{
    Chunk, Command, Outcome, Range, RangeOutcome, RangeReader, Rejection, Revision, Txn,
};
use detcd_runtime::Runtime;
use detcd_storage::Error;
use openraft_rt::Instant;

use super::apply::Fetched;
use super::key_values::{KeyValues, Protobuf};
use super::{Answer, State};

/// Maximum number of attempts. An attempt fails if a snapshot replaces the state during the read. The next attempt
/// waits for the end of that installation, so only a member that never catches up reaches the limit.
pub(super) const ATTEMPTS_MAX: usize = 100;

#[derive(Debug, Clone)]
pub struct RangeAnswer {
    /// The store's revision at the start of the read.
    pub revision: i64,
    pub kvs: KeyValues,
    /// Whether the limit has cut off key-values.
    pub more: bool,
    /// The number of keys in the range, regardless of the limit and the filters.
    pub count: i64,
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The revision is compacted or in the future.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The disk failed, so the member is about to stop.
    #[error(transparent)]
    Storage(#[from] Error),
    /// Snapshots replaced the state repeatedly during the read.
    #[error("the state was replaced while it was read")]
    Replaced,
}

/// Protects the rows of a revision from compaction until this guard is dropped.
pub(super) struct Pin<'a, R: Runtime> {
    state: &'a State<R>,
    revision: i64,
}

impl<R: Runtime> Drop for Pin<'_, R> {
    fn drop(&mut self) {
        let mut pins = self.state.pins.lock().expect("no panic happens while the lock is held");
        let count = pins.get_mut(&self.revision).expect("a pin is counted until it is dropped");
        *count -= 1;
        if *count == 0 {
            pins.remove(&self.revision);
        }
    }
}

impl<R: Runtime> State<R> {
    /// Reads a range of the local state at the current or an older revision.
    pub async fn range(&self, range: &Range) -> Result<RangeAnswer, ReadError> {
        let begin = R::Instant::now();
        let answer = self.range_with_retries(range).await;
        self.meter.read(answer.is_ok(), begin.elapsed());
        answer
    }

    async fn range_with_retries(&self, range: &Range) -> Result<RangeAnswer, ReadError> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(answer) = self.try_range(range).await? {
                return Ok(answer);
            }
        }
        Err(ReadError::Replaced)
    }

    /// Makes one attempt to read the range. `None` if a snapshot replaced the state during the read.
    async fn try_range(&self, range: &Range) -> Result<Option<RangeAnswer>, ReadError> {
        let epoch = self.settled().await;
        let (mut reader, _pin, revision) = {
            let core = self.read_core();
            let reader = RangeReader::new(&core.machine, range)?;
            let pin = self.pin(reader.revision());
            (reader, pin, core.machine.revision())
        };
        let chunk_rows = self.sizes().chunk_rows;
        let mut wanted = Vec::new();
        loop {
            // An error means that the revision being read is gone. `pin` protects it from compaction, so a snapshot
            // must have replaced the state. The caller retries.
            let Ok(chunk) = reader.next(&self.read_core().machine, chunk_rows) else {
                return Ok(None);
            };
            let (is_full, is_done) = match chunk {
                Chunk::Rows(revisions) => {
                    wanted.extend_from_slice(&revisions);
                    (revisions.len() >= chunk_rows, false)
                }
                Chunk::Again => (true, false),
                Chunk::Done => (false, true),
            };
            if is_done && wanted.len() > chunk_rows && reader.returns_rows_as_they_are() {
                let RangeOutcome { more, count, .. } = reader.totals();
                drop(reader);
                // This future is large and rarely needed. Boxing it keeps the future of every range small.
                let rows = Box::pin(self.storage.packed_values::<Protobuf>(wanted)).await?;
                let kvs = rows.filter(|_| self.is_still(epoch)).map(KeyValues::Packed);
                return Ok(kvs.map(|kvs| RangeAnswer { revision, kvs, more, count }));
            }
            // Normally, fetch all rows together at the end, so that each database block is read only once. A keys-only
            // read fetches after every chunk instead, so that it never holds all values in memory.
            if is_done || range.keys_only {
                let rows = self.storage.values(std::mem::take(&mut wanted)).await?;
                let Some(rows) = rows.filter(|_| self.is_still(epoch)) else { return Ok(None) };
                reader.accept(rows);
            }
            if is_done {
                break;
            }
            if is_full {
                R::yield_now().await;
            }
        }
        let RangeOutcome { kvs, more, count } = reader.finish();
        Ok(Some(RangeAnswer { revision, kvs: KeyValues::Shared(kvs), more, count }))
    }

    /// Executes a read-only transaction and returns the result with its revision. Starts over if a concurrent write
    /// changes the transaction's keys while their rows are being fetched. Returns `None` if that happens on every
    /// attempt.
    pub async fn read_txn(&self, txn: &Txn) -> Result<Option<Answer>, ReadError> {
        let command = Command::Txn(txn.clone());
        let mut rows = BTreeMap::new();
        let mut epoch = self.settled().await;
        for _ in 0..self.sizes().txn_attempts {
            let missing: Vec<Revision> = {
                let core = self.read_core();
                if core.epoch == epoch {
                    let mut needed = core.machine.rows_needed(&command);
                    needed.retain(|revision| !rows.contains_key(revision));
                    if needed.is_empty() {
                        let outcome = core.machine.read_txn(txn, &Fetched { rows });
                        let revision = core.machine.revision();
                        let outcome = outcome.map(Outcome::Txn);
                        if let Ok(outcome) = &outcome {
                            self.meter.count(outcome, &[]);
                        }
                        return Ok(Some(Answer { revision, outcome }));
                    }
                    needed
                } else {
                    rows.clear();
                    Vec::new()
                }
            };
            // Writes that are applied during this fetch may change which rows the transaction needs. The next iteration
            // checks again and fetches the missing ones.
            rows.extend(self.storage.fetch(missing).await?);
            if !self.is_still(epoch) {
                rows.clear();
                epoch = self.settled().await;
            }
        }
        Ok(None)
    }

    pub(super) fn pin(&self, revision: i64) -> Pin<'_, R> {
        let mut pins = self.pins.lock().expect("no panic happens while the lock is held");
        *pins.entry(revision).or_default() += 1;
        Pin { state: self, revision }
    }

    pub(super) fn oldest_pin(&self) -> Option<i64> {
        let pins = self.pins.lock().expect("no panic happens while the lock is held");
        pins.first_key_value().map(|(revision, _)| *revision)
    }
}
