//! Counts the current keys below a prefix or in another range, and the bytes of those keys and their values.
//!
//! The index has no sizes. So the first count reads all values, and later counts follow the history.

use bytes::Bytes;
use detcd_budget::Account;
use detcd_machine::{Chunk, EventKind, Range, RangeReader, Revision, Row};
use detcd_runtime::Runtime;

use super::{KeyValues, ReadError, State, replaced_rows};

const NO_END: &[u8] = &[0];

/// A count that survives the cancellation of its update, so that impatient clients still complete it.
#[derive(Debug)]
pub struct PrefixUsage {
    range: Range,
    count: Option<Count>,
}

#[derive(Debug)]
struct Count {
    /// The revision for which `bytes` holds, once `reader` and `unread` are done.
    revision: i64,
    bytes: i64,
    reader: Option<RangeReader>,
    /// The rows whose sizes have yet to be added, or subtracted if `sign` is -1.
    unread: Vec<Revision>,
    sign: i64,
}

impl PrefixUsage {
    /// `None` means that the range has no end.
    pub fn new(start: Bytes, end: Option<Bytes>) -> Self {
        let range_end = end.unwrap_or(Bytes::from_static(NO_END));
        Self { range: Range { key: start, range_end, ..Range::default() }, count: None }
    }

    pub async fn keys<R: Runtime>(&self, state: &State<R>) -> Result<i64, ReadError> {
        Ok(state.unmetered_range(&Range { count_only: true, ..self.range.clone() }).await?.count)
    }

    pub async fn bytes<R: Runtime>(&mut self, state: &State<R>) -> Result<i64, ReadError> {
        let revision = state.with_machine(|machine| machine.revision());
        // After many changes, reading the prefix again is cheaper than following them.
        let changes_max =
            self.keys(state).await?.saturating_add_unsigned(state.sizes().chunk_rows as u64);
        self.count
            .take_if(|count| count.reader.is_none() && revision - count.revision > changes_max);
        loop {
            let count = match &mut self.count {
                Some(count) => count,
                None => {
                    state.settled().await;
                    let reader = state.with_machine(|it| RangeReader::new(it, &self.range))?;
                    let (revision, reader) = (reader.revision(), Some(reader));
                    self.count.insert(Count {
                        revision,
                        bytes: 0,
                        reader,
                        unread: Vec::new(),
                        sign: 1,
                    })
                }
            };
            if count.reader.is_none() && count.unread.is_empty() && count.revision >= revision {
                return Ok(count.bytes);
            }
            if !count.step(state, &self.range).await? {
                self.count = None;
            }
        }
    }
}

impl Count {
    /// Returns false if a compaction has removed rows that the count needs.
    async fn step<R: Runtime>(
        &mut self,
        state: &State<R>,
        Range { key: start, range_end: end, .. }: &Range,
    ) -> Result<bool, ReadError> {
        let sizes = state.sizes();
        if !self.unread.is_empty() {
            let rows = state.storage.fetch_step(&self.unread, &Account::default()).await?;
            let Some(rows) = rows else { return Ok(false) };
            self.bytes += self.sign * rows.values().map(size).sum::<i64>();
            self.unread.drain(..rows.len());
        } else if let Some(reader) = &mut self.reader {
            R::yield_now().await;
            match state.with_machine(|machine| reader.next(machine, sizes.chunk_rows)) {
                Ok(Chunk::Rows(rows)) => self.unread = rows,
                Ok(Chunk::Again) => {}
                Ok(Chunk::Done) => self.reader = None,
                Err(_) => return Ok(false),
            }
        } else {
            let last = state.with_machine(|machine| machine.revision());
            let batch =
                state.events(self.revision + 1, last, sizes.chunk_rows, sizes.chunk_bytes).await;
            // The events of the compacted revision have lost their previous rows.
            let is_whole = state.with_machine(|it| it.compact_revision()) <= self.revision;
            let (Ok(batch), true) = (batch, is_whole) else { return Ok(false) };
            let is_inside = |key: &Bytes| key >= start && (end == NO_END || key < end);
            (self.revision, self.sign) = (batch.through, -1);
            for event in replaced_rows::changes(batch, is_inside) {
                self.unread.extend(event.prev);
                if event.kind == EventKind::Put {
                    self.bytes += size(&Row::Value(event.kv));
                }
            }
        }
        self.unread.sort_unstable();
        Ok(true)
    }
}

impl<R: Runtime> State<R> {
    /// The size of a key with its value; `None` if the key does not exist.
    pub async fn key_size(&self, key: &Bytes) -> Result<Option<i64>, ReadError> {
        let answer = self.unmetered_range(&Range { key: key.clone(), ..Range::default() }).await?;
        Ok(match answer.kvs {
            KeyValues::Shared(mut kvs) => kvs.pop().map(|kv| size(&Row::Value(kv))),
            KeyValues::Packed(_) => unreachable!("a single key is never packed"),
        })
    }
}

pub(super) fn size(row: &Row) -> i64 {
    match row {
        Row::Value(kv) => (kv.key.len() + kv.value.len()) as i64,
        Row::Tombstone { .. } => 0,
    }
}
