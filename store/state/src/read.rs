//! Reads ranges at a pinned revision in bounded chunks.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_budget::{Account, Charge, Exhausted};
use detcd_machine::{
    Chunk, KeyValue, Range, RangeOutcome, RangeReader, Rejection, Revision, Row, SortTarget,
};
use detcd_runtime::Runtime;
use detcd_storage::{Error, Wanted};
use openraft_rt::Instant;

use super::State;
use super::deferred::{Deferred, Source};
use super::key_values::{KeyValues, Protobuf};

/// Maximum number of attempts. An attempt fails if a snapshot replaces the state during the read. The next attempt
/// waits for the end of that installation, so only a member that never catches up reaches the limit.
pub(super) const ATTEMPTS_MAX: usize = 100;
/// The memory of a selected key in the lists of a range, and of a key that has its own allocations.
const LISTED_KEY_BYTES: usize = 80;
const BARE_KEY_BYTES: usize = 200;
/// A range of more chunks is deferred even if the budget has room.
const KEPT_CHUNKS_MAX: usize = 512;
/// The read of a single key reserves one chunk, up to this size. A chunk may be unlimited.
const RESERVED_BYTES_MAX: usize = 1 << 20;
/// A smaller range is never deferred, because its response is sent in one part.
const DEFERRED_BYTES_MIN: usize = 64 << 10;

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

/// A range with the memory that it holds.
#[derive(Debug)]
pub struct ChargedRange {
    pub answer: RangeAnswer,
    /// The key-values if they did not fit into memory. `answer` has none then.
    pub deferred: Option<Deferred>,
    pub charge: Charge,
}

impl ChargedRange {
    fn new(answer: RangeAnswer, deferred: Option<Deferred>, charge: &mut Charge) -> Self {
        charge.settle();
        Self { answer, deferred, charge: std::mem::take(charge) }
    }

    fn first_len(&self) -> usize {
        if self.answer.kvs.count() > 0 { self.answer.kvs.encoded_len(0) } else { 0 }
    }
}

/// How the caller can use the key-values of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Whole,
    InParts,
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
    #[error(transparent)]
    Exhausted(#[from] Exhausted),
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
        Ok(self.range_for(range, &Account::default(), Delivery::Whole).await?.answer)
    }

    /// Like [`Self::range`], within the memory and the turns of a client.
    pub async fn range_for(
        &self,
        range: &Range,
        account: &Account,
        delivery: Delivery,
    ) -> Result<ChargedRange, ReadError> {
        let (begin, is_single) = (R::Instant::now(), range.range_end.is_empty());
        // A single key waits for memory, and is then neither deferred nor refused.
        let (unlimited, value_bytes) =
            (Account::default(), self.sizes().chunk_bytes.min(RESERVED_BYTES_MAX));
        let terms = if is_single { (&unlimited, Delivery::Whole) } else { (account, delivery) };
        let (mut charge, mut room_for_value) = (terms.0.result(), None);
        let answer = loop {
            let place = terms.0.begin_range().await;
            let room = match room_for_value {
                None => account.reserve(if is_single { value_bytes } else { 0 }).await,
                Some(_) => Charge::default(),
            };
            let answer = self.range_with_retries(range, terms, &mut charge).await;
            drop((place, room));
            let bytes = match answer {
                Err(ReadError::Exhausted(_))
                    if Box::pin(account.wait_for_room(&mut charge)).await.is_ok() =>
                {
                    continue;
                }
                Ok(read)
                    if is_single
                        && room_for_value.is_none()
                        && !account.may_keep(read.first_len()) =>
                {
                    read.first_len()
                }
                answer => break answer,
            };
            room_for_value = Some(account.reserve_part(bytes).await);
        };
        self.meter.read(answer.is_ok(), begin.elapsed());
        answer
    }

    pub(super) async fn unmetered_range(&self, range: &Range) -> Result<RangeAnswer, ReadError> {
        let terms = (&Account::default(), Delivery::Whole);
        Ok(self.range_with_retries(range, terms, &mut Charge::default()).await?.answer)
    }

    async fn range_with_retries(
        &self,
        range: &Range,
        terms: (&Account, Delivery),
        charge: &mut Charge,
    ) -> Result<ChargedRange, ReadError> {
        for _ in 0..ATTEMPTS_MAX {
            let epoch = self.settled().await;
            charge.set(0);
            if let Some((answer, deferred)) = self.try_range(range, terms, charge, epoch).await?
                && self.is_still(epoch)
            {
                return Ok(ChargedRange::new(answer, deferred, charge));
            }
        }
        Err(ReadError::Replaced)
    }

    /// Makes one attempt to read the range. `None` if a snapshot replaced the state during the read.
    async fn try_range(
        &self,
        range: &Range,
        (account, delivery): (&Account, Delivery),
        charge: &mut Charge,
        epoch: u64,
    ) -> Result<Option<(RangeAnswer, Option<Deferred>)>, ReadError> {
        let (mut reader, _pin, revision) = {
            let core = self.read_core();
            let reader = RangeReader::new(&core.machine, range)?;
            let pin = self.pin(reader.revision());
            (reader, pin, core.machine.revision())
        };
        let Some(wanted) = self.select(&mut reader, range, (account, charge), epoch).await? else {
            return Ok(None);
        };
        let (is_plain, listed) = (reader.returns_rows_as_they_are(), charge.bytes());
        let delivery = if is_plain { delivery } else { Delivery::Whole };
        if !is_plain || wanted.len() <= self.sizes().chunk_rows {
            let keep = |bytes| Ok(self.keep(charge, bytes, delivery)?);
            match self.storage.values_for(&wanted, account, keep).await {
                Ok(Some(rows)) if self.is_still(epoch) => {
                    reader.accept(rows);
                    let RangeOutcome { kvs, more, count } = reader.finish();
                    let answer = RangeAnswer { revision, kvs: KeyValues::Shared(kvs), more, count };
                    return Ok(Some((answer, None)));
                }
                Ok(_) => return Ok(None),
                Err(ReadError::Exhausted(_)) if delivery == Delivery::InParts => charge.set(listed),
                Err(error) => return Err(error),
            }
        }
        let RangeOutcome { kvs, more, count } = reader.totals();
        drop(reader);
        let answer = RangeAnswer { revision, kvs: KeyValues::Shared(kvs), more, count };
        // This future is large and rarely needed. Boxing it keeps the future of every range small.
        Box::pin(self.pack(answer, wanted, (account, delivery), charge)).await
    }

    /// Walks the index, and returns the rows that the reader still needs.
    async fn select(
        &self,
        reader: &mut RangeReader,
        range: &Range,
        (account, charge): (&Account, &mut Charge),
        epoch: u64,
    ) -> Result<Option<Vec<Revision>>, ReadError> {
        let (chunk_rows, mut wanted, mut turn) = (self.sizes().chunk_rows, Vec::new(), None);
        let key_bytes = if range.keys_only { BARE_KEY_BYTES } else { LISTED_KEY_BYTES };
        loop {
            // An error means that the revision being read is gone. `pin` protects it from compaction, so a snapshot
            // must have replaced the state. The caller retries.
            let Ok(chunk) = reader.next(&self.read_core().machine, chunk_rows) else {
                return Ok(None);
            };
            drop(turn.take());
            let listed = reader.selected_count() * key_bytes + reader.copied_key_bytes();
            charge.grow(listed.saturating_sub(charge.bytes()))?;
            let is_full = match chunk {
                Chunk::Rows(revisions) => {
                    wanted.extend_from_slice(&revisions);
                    revisions.len() >= chunk_rows
                }
                Chunk::Again => true,
                Chunk::Done => return Ok(Some(wanted)),
            };
            // Normally, all rows are fetched together at the end, so that each database block is read only once. A
            // keys-only read fetches after every chunk instead, so that it never holds all values in memory.
            if range.keys_only && range.sort_target != SortTarget::Value && !wanted.is_empty() {
                let rows =
                    Box::pin(self.without_values(std::mem::take(&mut wanted), account)).await?;
                let Some(rows) = rows.filter(|_| self.is_still(epoch)) else { return Ok(None) };
                reader.accept(rows);
            }
            if is_full {
                R::yield_now().await;
                turn = Some(account.read_turn(chunk_rows * key_bytes).await);
            }
        }
    }

    /// The keys at `revisions`, in the same order; `None` if one is missing.
    async fn without_values(
        &self,
        revisions: Vec<Revision>,
        account: &Account,
    ) -> Result<Option<Vec<Arc<KeyValue>>>, Error> {
        let (mut sorted, mut keys) = (revisions.clone(), BTreeMap::new());
        sorted.sort_unstable();
        while keys.len() < sorted.len() {
            let Some(rows) = self.storage.fetch_step(&sorted[keys.len()..], account).await? else {
                return Ok(None);
            };
            for (revision, row) in rows {
                let Row::Value(kv) = row else { return Ok(None) };
                // The key and the value share one buffer.
                let (key, value) = (Bytes::copy_from_slice(&kv.key), Bytes::new());
                keys.insert(revision, Arc::new(KeyValue { key, value, ..*kv }));
            }
        }
        Ok(revisions.iter().map(|revision| keys.remove(revision)).collect())
    }

    /// Adds the key-values of a large range.
    async fn pack(
        &self,
        answer: RangeAnswer,
        revisions: Vec<Revision>,
        (account, delivery): (&Account, Delivery),
        charge: &mut Charge,
    ) -> Result<Option<(RangeAnswer, Option<Deferred>)>, ReadError> {
        let listed = charge.bytes();
        let keep =
            |bytes| self.keep(charge, bytes, delivery).inspect_err(|_| charge.set(listed)).is_ok();
        match self.storage.packed_values_for::<Protobuf>(&revisions, account, keep).await? {
            None => Ok(None),
            Some(Wanted::Kept(rows)) => {
                Ok(Some((RangeAnswer { kvs: KeyValues::Packed(rows), ..answer }, None)))
            }
            Some(Wanted::Measured { .. }) if delivery == Delivery::Whole => Err(Exhausted.into()),
            Some(Wanted::Measured { lens, rows }) => {
                // These rows wait for a commit, so they are in memory anyway.
                charge.set(listed + rows.memory_bytes());
                let (account, part_bytes) = (account.clone(), self.sizes().chunk_bytes);
                let source = Source { rows: rows.into(), revisions, account, part_bytes };
                Ok(Some((answer, Some(Deferred::start(source, lens)))))
            }
        }
    }

    /// Charges for more rows. Rows that can be read again get only spare memory.
    fn keep(&self, charge: &mut Charge, bytes: usize, delivery: Delivery) -> Result<(), Exhausted> {
        let total = charge.bytes() + bytes;
        let is_spare =
            charge.has_spare_room() && total / KEPT_CHUNKS_MAX <= self.sizes().chunk_bytes;
        if delivery == Delivery::InParts && total > DEFERRED_BYTES_MIN && !is_spare {
            return Err(Exhausted);
        }
        charge.grow(bytes)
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
