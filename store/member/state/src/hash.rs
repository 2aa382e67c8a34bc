//! The hash of the key space at a revision, as etcd defines it.
//!
//! Rows are read in bounded chunks, and log entries may be applied between two chunks. A pin keeps compaction from
//! removing the rows meanwhile. Members remove compacted rows at different times. So that they all get the same hash,
//! rows that a compaction has made obsolete are skipped even if they are still stored.
//!
//! Concurrent calls for the same span share one pass. A later call reads the rows again, because it verifies the files.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use detcd_etcd_format::RowHasher;
use detcd_machine::{HashSource, HashSpan, KeptRows, Machine, Revision, SpanHash};
use detcd_runtime::Runtime;
use detcd_storage as storage;
use openraft_rt::Instant;
use tokio::sync::OnceCell;

use super::State;
use super::read::{ATTEMPTS_MAX, ReadError};

/// A hash and the store's revision at the time of the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HashAnswer {
    pub revision: i64,
    pub hash: SpanHash,
}

/// The result of one pass over the rows; see [`State::hash_span`].
type Pass = OnceCell<Option<u32>>;

/// The hashes that are being computed, so that a call for the same epoch and span can wait for the result.
#[derive(Default)]
pub(super) struct Passes(Mutex<Vec<(u64, HashSpan, Weak<Pass>)>>);

impl Passes {
    fn join(&self, epoch: u64, span: HashSpan) -> Arc<Pass> {
        let mut passes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        passes.retain(|(.., pass)| pass.upgrade().is_some_and(|pass| !pass.initialized()));
        let running = passes.iter().find(|it| (it.0, it.1) == (epoch, span));
        running.and_then(|(.., pass)| pass.upgrade()).unwrap_or_else(|| {
            let pass = Arc::default();
            passes.push((epoch, span, Arc::downgrade(&pass)));
            pass
        })
    }
}

impl<R: Runtime> State<R> {
    /// The hash at `revision`, as [`Machine::hash_source`] defines it.
    pub async fn hash_at(&self, revision: i64) -> Result<HashAnswer, ReadError> {
        self.measured_hash(Some(revision)).await
    }

    /// The hash at the current revision, even after a compaction of revision 0.
    pub async fn newest_hash(&self) -> Result<HashAnswer, ReadError> {
        self.measured_hash(None).await
    }

    async fn measured_hash(&self, revision: Option<i64>) -> Result<HashAnswer, ReadError> {
        let begin = R::Instant::now();
        let answer = self.try_hash_at(revision, |_| {}).await;
        self.meter.hashed(begin.elapsed());
        answer
    }

    /// Returns the current revision, and a hash of the key space, users, roles, leases and alarms.
    pub async fn hash_whole(&self) -> Result<(i64, u32), ReadError> {
        let begin = R::Instant::now();
        let mut metadata = 0;
        let HashAnswer { revision, hash } =
            self.try_hash_at(None, |machine| metadata = machine.metadata_digest()).await?;
        self.meter.hashed_whole(begin.elapsed());
        Ok((revision, crc32c::crc32c_append(hash.hash, &metadata.to_be_bytes())))
    }

    /// `None` means the current revision. Each attempt calls `observe` with the state that the attempt hashes.
    async fn try_hash_at(
        &self,
        revision: Option<i64>,
        mut observe: impl FnMut(&Machine),
    ) -> Result<HashAnswer, ReadError> {
        for _ in 0..ATTEMPTS_MAX {
            let epoch = self.settled().await;
            let (span, current, _pin) = {
                let core = self.read_core();
                observe(&core.machine);
                let current = core.machine.revision();
                let compact_revision = core.machine.compact_revision();
                let source = match revision {
                    Some(revision) => core.machine.hash_source(revision)?,
                    None => HashSource::Rows(HashSpan { compact_revision, revision: current }),
                };
                match source {
                    HashSource::Known(hash) => return Ok(HashAnswer { revision: current, hash }),
                    HashSource::Rows(span) => (span, current, self.pin(span.compact_revision)),
                }
            };
            let pass = self.hash_passes.join(epoch, span);
            if let Some(hash) = *pass.get_or_try_init(|| self.hash_span(span, epoch)).await? {
                return Ok(HashAnswer { revision: current, hash: SpanHash { span, hash } });
            }
        }
        Err(ReadError::Replaced)
    }

    /// Computes and stores the hash of the key space for each pending compaction. This must happen before the
    /// compaction removes rows, because the hash covers them.
    pub(super) async fn settle_hashes(&self) -> Result<(), storage::Error> {
        loop {
            let epoch = self.settled().await;
            let Some(span) = self.with_machine(|machine| machine.hash_owed()) else {
                return Ok(());
            };
            let Some(hash) = self.hash_span(span, epoch).await? else { continue };
            let mut core = self.write_core();
            if core.epoch == epoch {
                let changes = core.machine.hashed(SpanHash { span, hash });
                self.storage.stage(core.last_applied.clone(), changes);
            }
        }
    }

    /// Computes the hash of a span of revisions. `None` if a snapshot replaced the state during the computation.
    pub(super) async fn hash_span(
        &self,
        span: HashSpan,
        epoch: u64,
    ) -> Result<Option<u32>, storage::Error> {
        if span.revision < 0 {
            return Ok(Some(RowHasher::new(span.compact_revision, Vec::new()).finish()));
        }
        let Some(kept) = self.kept_rows(span, epoch).await else { return Ok(None) };
        let mut hasher = RowHasher::new(span.compact_revision, kept);
        let end = Revision { main: span.revision.saturating_add(1), sub: 0 };
        let mut next = Some(Revision::default());
        while let Some(from) = next.filter(|_| self.is_still(epoch)) {
            (hasher, next) = self.storage.fold(from, end, hasher, RowHasher::take).await?;
        }
        Ok(self.is_still(epoch).then(|| hasher.finish()))
    }

    /// Runs a [`KeptRows`] walk in chunks. `None` if a snapshot replaced the state meanwhile.
    async fn kept_rows(&self, span: HashSpan, epoch: u64) -> Option<Vec<Revision>> {
        let (mut kept, chunk_rows) = (KeptRows::new(span), self.sizes().chunk_rows);
        while self.with_machine(|machine| kept.step(machine, chunk_rows)) {
            R::yield_now().await;
            if !self.is_still(epoch) {
                return None;
            }
        }
        let rows = R::blocking(move || kept.finish()).await;
        self.is_still(epoch).then_some(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_joins_only_a_running_pass_of_the_same_rows() {
        let (passes, span) = (Passes::default(), HashSpan { compact_revision: 3, revision: 9 });
        let running = passes.join(1, span);
        let joins = |epoch, span| Arc::ptr_eq(&passes.join(epoch, span), &running);
        assert!(joins(1, span));
        assert!(!joins(2, span));
        assert!(!joins(1, HashSpan { revision: 10, ..span }));
        assert!(!joins(1, HashSpan { compact_revision: 4, ..span }));
        running.set(Some(7)).unwrap();
        assert!(!joins(1, span));
    }
}
