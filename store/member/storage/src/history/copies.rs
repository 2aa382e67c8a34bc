//! Finds the rows of one member's block in the files of another.
//!
//! Members end their blocks at different rows, and compact at different times. So the supplier lists all rows that it
//! has in the block's range, and the receiver chooses the rows that have the block's fingerprint.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use detcd_machine::{Revision, Row};

use super::block::{ROWS_MAX, fingerprint};
use super::{History, Segment, stored_bytes};

/// A list ends after this size. A block has a few KiB, or one row.
const BYTES_MAX: u64 = 4 << 20;

/// A row in another member's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowCopy {
    pub revision: Revision,
    pub row: Row,
    /// False if a compaction has removed the row, but its space is not free yet.
    pub is_live: bool,
}

impl History {
    /// The first live rows and the first removed rows in `range`. Skips damaged blocks, so that two members never wait
    /// for each other.
    pub(crate) fn copies(&self, range: &Range<Revision>) -> Vec<RowCopy> {
        let (mut live, mut removed) = (List::default(), List::default());
        for segment in &self.segments[self.segment_of(range.start)..] {
            let blocks = segment.layout.blocks.iter().enumerate();
            for (at, place) in blocks.skip(segment.layout.block_of(range.start)) {
                if place.first >= range.end || live.is_full() {
                    break;
                }
                if place.live == 0 && removed.is_full() {
                    continue;
                }
                for copy in segment.copies(at).unwrap_or_default() {
                    if range.contains(&copy.revision) {
                        if copy.is_live { live.add(copy) } else { removed.add(copy) }
                    }
                }
            }
        }
        [live.rows, removed.rows].concat()
    }
}

#[derive(Default)]
struct List {
    rows: Vec<RowCopy>,
    bytes: u64,
}

impl List {
    fn is_full(&self) -> bool {
        self.rows.len() >= ROWS_MAX || self.bytes >= BYTES_MAX
    }

    fn add(&mut self, copy: RowCopy) {
        if !self.is_full() {
            self.bytes += stored_bytes((&copy.row).into());
            self.rows.push(copy);
        }
    }
}

impl Segment {
    fn copies(&self, at: usize) -> Option<Vec<RowCopy>> {
        let span = self.span(at, 0);
        let mut bytes = vec![0; span.len()];
        self.file.read(span.start as u64, &mut bytes).ok()?;
        let (mut block, mut copies) = (self.decode(at, &bytes)?, Vec::new());
        let live = std::mem::replace(&mut block.live, block.summary.all_rows());
        _ = block.rows(|revision, row| {
            let is_live = live >> copies.len() & 1 == 1;
            copies.push(RowCopy { revision, row: row.to_row(), is_live });
            ControlFlow::<()>::Continue(())
        })?;
        Some(copies)
    }
}

/// The rows of a block whose live rows have the positions `live` and the fingerprint `wanted`.
pub(super) fn select(
    copies: &BTreeMap<Revision, RowCopy>,
    live: u32,
    wanted: u32,
) -> Option<Vec<&RowCopy>> {
    let in_slots = |is_counted: fn(&&RowCopy) -> bool| -> Vec<_> {
        let rows = copies.values().filter(is_counted).zip(0..ROWS_MAX);
        rows.filter(|(_, slot)| live >> slot & 1 == 1).map(|(copy, _)| copy).collect()
    };
    // The supplier's live rows, or all its rows, are the block's live rows or all its rows.
    let candidates = [
        copies.values().filter(|it| it.is_live).collect(),
        copies.values().collect(),
        in_slots(|it| it.is_live),
        in_slots(|_| true),
    ];
    candidates.into_iter().find(|rows| {
        rows.len() == live.count_ones() as usize
            && rows.iter().fold(0, |all, copy| all ^ fingerprint(copy.revision)) == wanted
    })
}
