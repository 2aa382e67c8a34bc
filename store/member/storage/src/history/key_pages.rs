//! The checkpoint of the index for one segment: the heads of its rows, sorted by key and then by revision.
//!
//! A page consists of the segment's id, the page's number, entries, and a CRC32C. An entry has the number of bytes that
//! its key shares with the previous key, the head with the rest of the key, and the row's block and slot.

use std::ops::ControlFlow;
use std::sync::Arc;

use detcd_machine::{Revision, ValueHeader};

use super::Segment;
use super::block::{Head, ROWS_MAX};
use crate::error::Error;
use crate::wire::{Input, Output, append_crc, strip_crc};

const CRC_BYTES: usize = size_of::<u32>();

/// The length of the common prefix.
pub(super) fn shared_len(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    let start = 8 * words.take_while(|(one, other)| one == other).count();
    start + one[start..].iter().zip(&other[start..]).take_while(|(one, other)| one == other).count()
}

impl Segment {
    /// Reads all blocks, and returns the pages for their live rows.
    pub(super) fn sort_keys(&self, page_bytes: usize) -> Result<Vec<Vec<u8>>, Error> {
        let origin = self.layout.blocks[0].first;
        // `unsorted` has each key, followed by its head without the key and by its position.
        let mut unsorted = Vec::new();
        let mut keys = Vec::with_capacity(self.layout.totals.rows as usize);
        _ = self.blocks(0..self.layout.blocks.len(), |at, block| {
            for (slot, &(mut head)) in block.heads() {
                let start = unsorted.len() as u32;
                unsorted.extend_from_slice(std::mem::take(&mut head.key));
                keys.push((start, unsorted.len() as u32));
                head.encode(origin, &mut unsorted);
                unsorted.count(at * ROWS_MAX + slot);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        let key_at = |(start, end): (u32, u32)| &unsorted[start as usize..end as usize];
        keys.sort_by(|one, other| key_at(*one).cmp(key_at(*other)));

        let (mut pages, mut page, mut previous) = (Vec::new(), self.page_start(0), &[][..]);
        for span in keys {
            if page.len() >= page_bytes {
                pages.push(page);
                page = self.page_start(pages.len());
            }
            let (key, mut rest) = (key_at(span), Input(&unsorted[span.1 as usize..]));
            let (mut head, position) =
                Head::decode(origin, &mut rest).zip(rest.count()).expect("the entry was encoded");
            let shared = shared_len(key, previous);
            (head.key, previous) = (&key[shared..], key);
            page.count(shared);
            head.encode(origin, &mut page);
            page.count(position);
        }
        pages.push(page);
        pages.iter_mut().for_each(|page| append_crc(page, 0));
        Ok(pages)
    }

    pub(crate) fn verify_key_pages(&self) -> Result<(), Error> {
        let mut page = Vec::new();
        (0..self.usable_key_pages()).try_for_each(|at| self.read_page(at, &mut page))
    }

    fn page_start(&self, number: usize) -> Vec<u8> {
        let mut page = Vec::new();
        page.number(self.id);
        page.count(number);
        page
    }

    fn read_page(&self, number: usize, page: &mut Vec<u8>) -> Result<(), Error> {
        let ends = &self.layout.key_pages;
        let start = number.checked_sub(1).map_or(self.layout.blocks_end(), |before| ends[before]);
        page.resize((ends[number] - start) as usize, 0);
        self.file.read(start.into(), page).map_err(|error| self.damaged_keys(error))?;
        if strip_crc(page).is_some_and(|page| page.starts_with(&self.page_start(number))) {
            return Ok(());
        }
        let reason = format!("the page of keys at byte {start} is invalid");
        Err(self.damaged_keys(self.file.damaged(&reason)))
    }
}

/// Reads the live rows of a segment in key order.
pub(super) struct KeyCursor {
    pub(super) key: Vec<u8>,
    pub(super) revision: Revision,
    pub(super) header: Option<ValueHeader>,
    segment: Arc<Segment>,
    origin: Revision,
    stored_pages: usize,
    /// The pages of a segment without usable stored pages.
    sorted: std::vec::IntoIter<Vec<u8>>,
    next_page: usize,
    /// The current page without its checksum.
    page: Vec<u8>,
    offset: usize,
    rows: u64,
}

impl KeyCursor {
    /// The cursor begins before the first row.
    pub(super) fn new(segment: Arc<Segment>, page_bytes: usize) -> Result<Self, Error> {
        let stored_pages = segment.usable_key_pages();
        let sorted = if stored_pages > 0 { Vec::new() } else { segment.sort_keys(page_bytes)? };
        let (sorted, origin) = (sorted.into_iter(), segment.layout.blocks[0].first);
        let (key, revision, header, next_page, page, offset, rows) = Default::default();
        Ok(Self {
            key,
            revision,
            header,
            segment,
            origin,
            stored_pages,
            sorted,
            next_page,
            page,
            offset,
            rows,
        })
    }

    /// Moves to the next row, and returns the number of bytes that its key shares with the previous row's key. `None` at
    /// the end.
    pub(super) fn advance(&mut self) -> Result<Option<usize>, Error> {
        let mut shared = self.key.len();
        loop {
            if self.offset < self.page.len() {
                let (kept, is_live) = self.decode().ok_or_else(|| self.mismatch())?;
                shared = shared.min(kept);
                if is_live {
                    self.rows += 1;
                    return Ok(Some(shared));
                }
            } else if !self.turn_page()? {
                let is_complete = self.rows == self.segment.layout.totals.rows;
                return if is_complete { Ok(None) } else { Err(self.mismatch()) };
            }
        }
    }

    fn turn_page(&mut self) -> Result<bool, Error> {
        if let Some(page) = self.sorted.next() {
            self.page = page;
        } else if self.next_page < self.stored_pages {
            self.segment.read_page(self.next_page, &mut self.page)?;
        } else {
            return Ok(false);
        }
        self.page.truncate(self.page.len() - CRC_BYTES);
        self.offset = self.segment.page_start(self.next_page).len();
        self.next_page += 1;
        Ok(true)
    }

    /// Decodes the next entry. Returns the unchanged length of the key, and whether the row is live.
    fn decode(&mut self) -> Option<(usize, bool)> {
        let mut input = Input(&self.page[self.offset..]);
        let shared = input.count().filter(|shared| *shared <= self.key.len())?;
        self.key.truncate(shared);
        let (head, position) = (Head::decode(self.origin, &mut input)?, input.count()?);
        self.key.extend_from_slice(head.key);
        (self.revision, self.header) = (head.revision, head.header);
        self.offset = self.page.len() - input.0.len();
        let layout = &self.segment.layout;
        let place = layout.blocks.get(position / ROWS_MAX)?;
        // The first test saves a miss in the processor's cache.
        Some((shared, layout.totals.removed == 0 || place.live >> (position % ROWS_MAX) & 1 == 1))
    }

    fn mismatch(&self) -> Error {
        self.segment.file.damaged("the sorted keys do not match the rows")
    }
}
