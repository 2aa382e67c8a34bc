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
use super::key_values::{KeyValues, Protobuf, WithoutValue};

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
/// A smaller response is never deferred, because it is sent in one part.
const DEFERRED_BYTES_MIN: usize = 64 << 10;
/// The memory of a deferred range besides its keys. Keeping a smaller range costs less.
pub(super) const SOURCE_BYTES: usize = 4 << 10;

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
    fn first_len(&self) -> usize {
        if self.answer.kvs.count() > 0 { self.answer.kvs.encoded_len(0) } else { 0 }
    }
}

/// A range, and the source of its key-values if they did not fit into memory.
pub(super) type Read<R> = (RangeAnswer, Option<Source<R>>);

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
        let (unlimited, value_bytes) = (Account::default(), self.bytes_per_value());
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

    /// The memory to reserve for a value whose size is not known yet.
    pub(super) fn bytes_per_value(&self) -> usize {
        self.sizes().chunk_bytes.min(RESERVED_BYTES_MAX)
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
            let (reader, _pin, revision) = {
                let core = self.read_core();
                let reader = RangeReader::new(&core.machine, range)?;
                let pin = self.pin(reader.revision());
                (reader, pin, core.machine.revision())
            };
            let read = self.read_rows((reader, revision), range, terms, charge, epoch).await?;
            let Some(read) = read.filter(|_| self.is_still(epoch)) else { continue };
            let (answer, deferred) = match read {
                (answer, None) => (answer, None),
                read => {
                    let range = self.deliver(vec![read], charge).remove(0);
                    (range.answer, range.deferred)
                }
            };
            charge.settle();
            return Ok(ChargedRange { answer, deferred, charge: std::mem::take(charge) });
        }
        Err(ReadError::Replaced)
    }

    /// Begins to read the deferred key-values. `charge` keeps counting the memory of all ranges.
    pub(super) fn deliver(&self, reads: Vec<Read<R>>, charge: &mut Charge) -> Vec<ChargedRange> {
        let (answers, sources): (Vec<_>, Vec<_>) =
            reads.into_iter().map(|(answer, source)| ((answer, source.is_some()), source)).unzip();
        let sources = Vec::from_iter(sources.into_iter().flatten());
        // These rows wait for a commit, so they are in memory anyway. Several ranges may share them.
        let uncommitted: usize = sources.iter().map(|source| source.rows.memory_bytes()).sum();
        charge.set(charge.bytes() + uncommitted.min(self.sizes().pending_bytes));
        charge.settle();
        let mut started = Deferred::start(sources).into_iter();
        let range = |(answer, is_deferred)| {
            let deferred = if is_deferred { started.next() } else { None };
            ChargedRange { answer, deferred, charge: Charge::default() }
        };
        answers.into_iter().map(range).collect()
    }

    /// Reads the range that `reader` has pinned, and adds its memory to `charge`. `None` if a snapshot replaced the
    /// state during the read.
    pub(super) async fn read_rows(
        &self,
        (mut reader, revision): (RangeReader, i64),
        range: &Range,
        (account, delivery): (&Account, Delivery),
        charge: &mut Charge,
        epoch: u64,
    ) -> Result<Option<Read<R>>, ReadError> {
        let earlier = charge.bytes();
        let answer = |RangeOutcome { kvs, more, count }| RangeAnswer {
            revision,
            kvs: KeyValues::Shared(kvs),
            more,
            count,
        };
        if range.keys_only {
            let with_values = reader.with_values();
            // The index has the keys, but their copies must stay in memory. Rows can be read again later.
            if range.sort_target != SortTarget::Value {
                // Only the list of a transaction must leave room for further lists.
                let bare_keys = Some(if earlier == 0 { Delivery::Whole } else { delivery });
                match self.select(&mut reader, bare_keys, (account, charge), epoch).await {
                    Err(ReadError::Exhausted(_)) => charge.set(earlier),
                    done => return Ok(done?.map(|_| (answer(reader.finish()), None))),
                }
            }
            reader = with_values;
        }
        let Some(mut wanted) = self.select(&mut reader, None, (account, charge), epoch).await?
        else {
            return Ok(None);
        };
        let RangeOutcome { more, count, .. } = reader.totals();
        let answer = |kvs| answer(RangeOutcome { kvs, more, count });
        // The boxed futures are large and rarely needed. Boxing them keeps the future of every range small.
        if range.sort_target == SortTarget::Value {
            let listed = charge.bytes();
            let keep = |bytes| Ok(self.keep(charge, (listed, bytes), Delivery::InParts)?);
            match Box::pin(self.storage.values_for(&wanted, account, keep)).await {
                Ok(Some(rows)) if self.is_still(epoch) => {
                    reader.accept(rows);
                    let mut kvs = reader.finish().kvs;
                    if range.keys_only {
                        kvs.iter_mut().for_each(|kv| *kv = without_value(kv));
                    }
                    let size = |kv: &Arc<KeyValue>| BARE_KEY_BYTES + kv.key.len() + kv.value.len();
                    charge.set(earlier + kvs.iter().map(size).sum::<usize>());
                    return Ok(Some((answer(kvs), None)));
                }
                Ok(_) => return Ok(None),
                Err(ReadError::Exhausted(_)) => charge.set(listed),
                Err(error) => return Err(error),
            }
            let per_key = (listed - earlier) / wanted.len().max(1);
            let sorted = Box::pin(self.sort_by_value(wanted, range, (account, charge), epoch));
            let Some(sorted) = sorted.await? else { return Ok(None) };
            charge.set(earlier + per_key * sorted.len());
            wanted = sorted;
        }
        drop(reader);
        let listed = charge.bytes();
        if !range.keys_only && wanted.len() <= self.sizes().chunk_rows {
            let keep = |bytes| Ok(self.keep(charge, (listed, bytes), delivery)?);
            match self.storage.values_for(&wanted, account, keep).await {
                Ok(rows) => return Ok(rows.map(|rows| (answer(rows), None))),
                Err(ReadError::Exhausted(_)) if delivery == Delivery::InParts => charge.set(listed),
                Err(error) => return Err(error),
            }
        }
        let rows = (wanted, range.keys_only);
        Box::pin(self.pack(answer(Vec::new()), rows, (account, delivery), charge)).await
    }

    /// Walks the index, and returns the rows that the reader still needs. `bare_keys` is set if the reader collects
    /// the keys themselves.
    pub(super) async fn select(
        &self,
        reader: &mut RangeReader,
        bare_keys: Option<Delivery>,
        (account, charge): (&Account, &mut Charge),
        epoch: u64,
    ) -> Result<Option<Vec<Revision>>, ReadError> {
        let (chunk_rows, mut wanted, mut turn) = (self.sizes().chunk_rows, Vec::new(), None);
        let key_bytes = if bare_keys.is_some() { BARE_KEY_BYTES } else { LISTED_KEY_BYTES };
        let (earlier, mut peak_keys) = (charge.bytes(), 1);
        loop {
            // An error means that the revision being read is gone. `pin` protects it from compaction, so a snapshot
            // must have replaced the state. The caller retries.
            let Ok(chunk) = reader.next(&self.read_core().machine, chunk_rows) else {
                return Ok(None);
            };
            drop(turn.take());
            let listed = reader.selected_count() * key_bytes + reader.copied_key_bytes();
            let more = (earlier + listed).saturating_sub(charge.bytes());
            match bare_keys {
                Some(delivery) => self.keep(charge, (earlier, more), delivery)?,
                None => charge.grow(more)?,
            }
            peak_keys = peak_keys.max(reader.selected_count());
            let is_full = match chunk {
                Chunk::Rows(revisions) => {
                    wanted.extend_from_slice(&revisions);
                    revisions.len() >= chunk_rows
                }
                Chunk::Again => true,
                Chunk::Done => {
                    // A sort with a limit has dropped its other candidates.
                    let per_key = (charge.bytes() - earlier) / peak_keys;
                    charge.set(earlier + per_key * reader.selected_count());
                    return Ok(Some(wanted));
                }
            };
            // Normally, all rows are fetched together at the end, so that each database block is read only once. A
            // keys-only read fetches after every chunk instead, so that it never holds all values in memory.
            if bare_keys.is_some() && !wanted.is_empty() {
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
                keys.insert(revision, without_value(&kv));
            }
        }
        Ok(revisions.iter().map(|revision| keys.remove(revision)).collect())
    }

    /// Adds the key-values of a large range.
    async fn pack(
        &self,
        answer: RangeAnswer,
        (revisions, keys_only): (Vec<Revision>, bool),
        (account, delivery): (&Account, Delivery),
        charge: &mut Charge,
    ) -> Result<Option<Read<R>>, ReadError> {
        let listed = charge.bytes();
        let keep = |bytes| {
            self.keep(charge, (listed, bytes), delivery).inspect_err(|_| charge.set(listed)).is_ok()
        };
        let wanted = match keys_only {
            true => self.storage.packed_values_for::<WithoutValue>(&revisions, account, keep).await,
            false => self.storage.packed_values_for::<Protobuf>(&revisions, account, keep).await,
        };
        match wanted? {
            None => Ok(None),
            Some(Wanted::Kept(rows)) => {
                Ok(Some((RangeAnswer { kvs: KeyValues::Packed(rows), ..answer }, None)))
            }
            Some(Wanted::Measured { .. }) if delivery == Delivery::Whole => Err(Exhausted.into()),
            Some(Wanted::Measured { lens, rows }) => {
                charge.set(listed + SOURCE_BYTES);
                let (account, part_bytes) = (account.clone(), self.sizes().chunk_bytes);
                let (rows, lens) = (rows.into(), lens.into());
                // Reading a key means reading its value, whose size `lens` does not show.
                let part_rows = if keys_only { self.sizes().chunk_rows } else { usize::MAX };
                let source =
                    Source { rows, revisions, account, part_bytes, part_rows, keys_only, lens };
                Ok(Some((answer, Some(source))))
            }
        }
    }

    /// Charges for more `bytes` of the rows that follow the `listed` bytes. Rows that can be read again get only spare
    /// memory.
    fn keep(
        &self,
        charge: &mut Charge,
        (listed, bytes): (usize, usize),
        delivery: Delivery,
    ) -> Result<(), Exhausted> {
        let total = charge.bytes() + bytes;
        let is_small = total <= DEFERRED_BYTES_MIN || total - listed <= SOURCE_BYTES;
        let is_spare =
            charge.has_spare_room() && total / KEPT_CHUNKS_MAX <= self.sizes().chunk_bytes;
        if delivery == Delivery::InParts && !is_small && !is_spare {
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

/// Copies the key, because it shares one buffer with the value.
fn without_value(kv: &KeyValue) -> Arc<KeyValue> {
    Arc::new(KeyValue { key: Bytes::copy_from_slice(&kv.key), value: Bytes::new(), ..*kv })
}
