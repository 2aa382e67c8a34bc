//! A block: a few consecutive rows that are compressed and verified together.
//!
//! A block consists of the number of rows, the head of each row, all values, and a CRC32C. The values are compressed
//! with LZ4 if that makes them shorter. The heads are never compressed, because removals and the index need no values.

use std::ops::ControlFlow;

use detcd_machine::{Revision, RowRef, ValueHeader};

use crate::wire::{Input, Output, append_crc, strip_crc};

/// A set of a block's rows has one bit for each row.
pub(crate) const ROWS_MAX: usize = u32::BITS as usize;
/// One byte of LZ4 stands for at most this many bytes.
const EXPANSION_MAX: usize = 255;
const SAMPLE_BYTES: usize = 64 << 10;

/// A row without its value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Head<'a> {
    pub(crate) revision: Revision,
    pub(super) key: &'a [u8],
    /// `None` for a tombstone.
    pub(super) header: Option<ValueHeader>,
    value_len: usize,
}

impl<'a> Head<'a> {
    fn of(revision: Revision, row: RowRef<'a>) -> Self {
        let (header, value) = row.value.unzip();
        Self { revision, key: row.key, header, value_len: value.map_or(0, <[u8]>::len) }
    }

    pub(super) fn encode(&self, earlier: Revision, out: &mut Vec<u8>) {
        out.revision(self.revision, earlier);
        out.string(self.key);
        let Some(header) = self.header else { return out.count(0) };
        out.count(self.value_len + 1);
        out.signed(self.revision.main.wrapping_sub(header.create_revision));
        out.signed(self.revision.main.wrapping_sub(header.mod_revision));
        out.signed(header.version);
        out.signed(header.lease);
    }

    #[inline(always)]
    pub(super) fn decode(earlier: Revision, input: &mut Input<'a>) -> Option<Self> {
        let (revision, key) = (input.revision(earlier)?, input.string()?);
        let Some(value_len) = input.count()?.checked_sub(1) else {
            return Some(Self { revision, key, header: None, value_len: 0 });
        };
        let header = ValueHeader {
            create_revision: revision.main.wrapping_sub(input.signed()?),
            mod_revision: revision.main.wrapping_sub(input.signed()?),
            version: input.signed()?,
            lease: input.signed()?,
        };
        Some(Self { revision, key, header: Some(header), value_len })
    }

    /// The size that counts towards the quota. It is the size in format 1, so members of all releases agree.
    pub(super) fn stored_bytes(&self) -> u64 {
        let overhead = if self.header.is_some() { 61 } else { 25 };
        (overhead + self.key.len() + self.value_len) as u64
    }
}

/// The size with which a row counts towards the quota.
pub(crate) fn stored_bytes(row: RowRef<'_>) -> u64 {
    Head::of(Revision::default(), row).stored_bytes()
}

/// The fingerprint of a set of rows is the XOR of this hash of their revisions. The manifest stores fingerprints, so
/// the hash must never change.
pub(super) fn fingerprint(revision: Revision) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let spread = (revision.main as u64 ^ (revision.sub as u64).rotate_left(40)).wrapping_mul(ODD);
    ((spread ^ spread >> 29).wrapping_mul(ODD) >> 32) as u32
}

/// The revisions, the number and the stored size of a block's rows.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Summary {
    pub(crate) first: Revision,
    pub(crate) last: Revision,
    pub(crate) rows: usize,
    pub(crate) stored: u64,
    pub(super) fingerprint: u32,
}

impl Summary {
    fn add(&mut self, head: &Head<'_>) {
        if self.rows == 0 {
            self.first = head.revision;
        }
        self.last = head.revision;
        self.rows += 1;
        self.fingerprint ^= fingerprint(head.revision);
        self.stored += head.stored_bytes();
    }

    pub(super) fn all_rows(&self) -> u32 {
        u32::MAX >> (ROWS_MAX - self.rows)
    }
}

#[derive(Debug, Default)]
pub(super) struct BlockBuilder {
    pub(super) summary: Summary,
    heads: Vec<u8>,
    values: Vec<u8>,
    compressed: Vec<u8>,
}

impl BlockBuilder {
    pub(super) fn push(&mut self, revision: Revision, row: RowRef<'_>) {
        self.push_head(revision, row);
        self.values.extend_from_slice(row.value.map_or(&[], |(_, value)| value));
    }

    /// Appends the block to `out`, and begins the next one.
    pub(super) fn finish(&mut self, out: &mut Vec<u8>) -> Summary {
        let mut values = std::mem::take(&mut self.values);
        let summary = self.encode(&values, out);
        values.clear();
        self.values = values;
        summary
    }

    /// Appends a block with only this row to `out`, without buffering the value.
    pub(super) fn single(
        &mut self,
        revision: Revision,
        row: RowRef<'_>,
        out: &mut Vec<u8>,
    ) -> Summary {
        assert_eq!(self.summary.rows, 0, "the previous block is finished");
        self.push_head(revision, row);
        self.encode(row.value.map_or(&[], |(_, value)| value), out)
    }

    fn push_head(&mut self, revision: Revision, row: RowRef<'_>) {
        let head = Head::of(revision, row);
        head.encode(self.summary.last, &mut self.heads);
        self.summary.add(&head);
    }

    fn encode(&mut self, values: &[u8], out: &mut Vec<u8>) -> Summary {
        let start = out.len();
        out.count(self.summary.rows);
        out.append(&mut self.heads);
        // Large values are often compressed or encrypted already, which a sample shows.
        let sample = values[values.len() / 2..].get(..SAMPLE_BYTES);
        let may_shrink = sample.is_none_or(|sample| self.compress(sample).is_some());
        let values = may_shrink.then(|| self.compress(values)).flatten().unwrap_or(values);
        out.reserve(values.len() + size_of::<u32>());
        out.extend_from_slice(values);
        append_crc(out, start);
        std::mem::take(&mut self.summary)
    }

    /// `None` if compression saves nothing.
    fn compress(&mut self, plain: &[u8]) -> Option<&[u8]> {
        let room = lz4_flex::block::get_maximum_output_size(plain.len());
        self.compressed.resize(room.max(self.compressed.len()), 0);
        let len = lz4_flex::block::compress_into(plain, &mut self.compressed).ok()?;
        (len < plain.len()).then_some(&self.compressed[..len])
    }
}

/// A verified block.
#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) summary: Summary,
    /// The rows that readers see.
    pub(super) live: u32,
    heads: Vec<Head<'a>>,
    values: &'a [u8],
    /// The length of the values without compression.
    plain_len: usize,
}

impl<'a> Block<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut input = Input(strip_crc(bytes)?);
        let rows = input.count().filter(|rows| (1..=ROWS_MAX).contains(rows))?;
        let (mut heads, mut summary) = (Vec::with_capacity(rows), Summary::default());
        let mut plain_len = 0_usize;
        for row in 0..rows {
            let head = Head::decode(summary.last, &mut input)?;
            if row > 0 && head.revision <= summary.last {
                return None;
            }
            plain_len = plain_len.checked_add(head.value_len)?;
            summary.add(&head);
            heads.push(head);
        }
        let (values, live) = (input.0, summary.all_rows());
        (plain_len / EXPANSION_MAX..=plain_len).contains(&values.len()).then_some(Self {
            bytes,
            summary,
            live,
            heads,
            values,
            plain_len,
        })
    }

    /// Whether readers see all rows.
    pub(crate) fn is_whole(&self) -> bool {
        self.live == self.summary.all_rows()
    }

    /// Moves the rows to the positions in `slots`, which has one bit for each row.
    pub(super) fn spread(&mut self, slots: u32) {
        let filler = Head { revision: self.summary.first, key: &[], header: None, value_len: 0 };
        for slot in (0..ROWS_MAX).filter(|slot| slots >> slot & 1 == 0) {
            self.heads.insert(slot, filler);
        }
        self.live = slots;
    }

    /// Hides the rows whose revisions are not wanted.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(Revision) -> bool) {
        let wanted = self.heads().filter(|(_, head)| is_wanted(head.revision));
        self.live = wanted.map(|(slot, _)| 1 << slot).sum();
    }

    /// The live rows with their positions.
    pub(super) fn heads(&self) -> impl Iterator<Item = (usize, &Head<'a>)> {
        self.heads.iter().enumerate().filter(|(slot, _)| self.live >> slot & 1 == 1)
    }

    /// Passes the live rows to `take`. `None` if the values cannot be decompressed.
    pub(super) fn rows<B>(
        &self,
        mut take: impl FnMut(Revision, RowRef<'_>) -> ControlFlow<B>,
    ) -> Option<ControlFlow<B>> {
        let (plain, mut values);
        if self.values.len() == self.plain_len {
            values = self.values;
        } else {
            plain = lz4_flex::block::decompress(self.values, self.plain_len).ok()?;
            values = &plain;
        }
        for (slot, head) in self.heads.iter().enumerate() {
            let value = values.split_off(..head.value_len)?;
            let row = RowRef { key: head.key, value: head.header.map(|header| (header, value)) };
            if self.live >> slot & 1 == 1
                && let end @ ControlFlow::Break(_) = take(head.revision, row)
            {
                return Some(end);
            }
        }
        Some(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
mod tests {
    use detcd_machine::Row;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn rows_of(bytes: &[u8]) -> Option<Vec<(Revision, Row)>> {
        let mut rows = Vec::new();
        _ = Block::decode(bytes)?.rows(|revision, row| {
            rows.push((revision, row.to_row()));
            ControlFlow::<()>::Continue(())
        })?;
        Some(rows)
    }

    proptest! {
        #[test]
        fn a_block_keeps_its_rows_and_reveals_a_flipped_bit(
            rows in btree_map(
                (0..i64::MAX, 0..i64::MAX),
                (any::<Vec<u8>>(), any::<Option<[i64; 4]>>(), vec(any::<u8>(), 0..30), 1..4usize),
                1..=ROWS_MAX,
            ),
            bit: usize,
        ) {
            let (mut builder, mut due, mut bytes) = (BlockBuilder::default(), Vec::new(), Vec::new());
            for ((main, sub), (key, numbers, part, repeats)) in rows {
                let value = part.repeat(repeats);
                let value = numbers.map(|[create_revision, mod_revision, version, lease]| {
                    (ValueHeader { create_revision, mod_revision, version, lease }, &value[..])
                });
                let (revision, row) = (Revision { main, sub }, RowRef { key: &key, value });
                builder.push(revision, row);
                due.push((revision, row.to_row()));
            }
            builder.finish(&mut bytes);
            prop_assert_eq!(rows_of(&bytes), Some(due));
            let len = bytes.len();
            bytes[bit / 8 % len] ^= 1 << (bit % 8);
            prop_assert_eq!(rows_of(&bytes), None);
            // A valid checksum lets the damage reach the decoder.
            bytes.truncate(len - 4);
            append_crc(&mut bytes, 0);
            prop_assert!(rows_of(&bytes).is_none_or(|rows| rows.is_sorted_by(|a, b| a.0 < b.0)));
        }
    }
}
