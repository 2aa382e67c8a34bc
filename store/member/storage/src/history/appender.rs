//! Adds rows to the end of a history.

use std::ops::ControlFlow;
use std::sync::Arc;

use detcd_config::Sizes;
use detcd_machine::{Revision, RowRef};
use detcd_runtime::Disk;

use super::block::{Block, BlockBuilder, ROWS_MAX, Summary, stored_bytes};
use super::{History, Place, Segment};
use crate::error::{Error, damaged};
use crate::files::{Registry, STATE_FILE, sync_dir};

/// A read of one row decompresses its whole block, so blocks are small.
const BLOCK_BYTES: usize = 4 << 10;
/// Sealing sorts the keys of a segment in memory, and so does a restart for the last segment.
const SEGMENT_ROWS: u64 = 1 << 17;
/// Blocks are written in batches of this size.
const WRITE_BYTES: usize = 256 << 10;

/// The sizes at which the parts of a history end. Blocks and segments are measured before compression.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    block: u64,
    pub(crate) segment: u64,
    pub(super) key_page: usize,
    unsynced: usize,
}

impl Limits {
    pub(crate) fn new(sizes: &Sizes) -> Self {
        Self {
            block: BLOCK_BYTES.min(sizes.chunk_bytes) as u64,
            segment: 8 * sizes.unsynced_bytes.clamp(1 << 10, 8 << 20) as u64,
            key_page: sizes.chunk_bytes.min(32 << 10),
            unsynced: sizes.unsynced_bytes,
        }
    }

    /// Fewer removed bytes than this are not worth a new segment.
    pub(crate) fn slack(&self) -> u64 {
        (self.segment / 512).max(4 << 10)
    }
}

/// After an error, the appender must be dropped.
#[derive(Debug)]
pub(crate) struct Appender {
    /// The new rows can be read only after [`Self::sync`].
    pub(crate) history: History,
    registry: Arc<Registry>,
    limits: Limits,
    block: BlockBuilder,
    /// The end of the last segment, which is not written yet.
    unwritten: Vec<u8>,
    unsynced_bytes: usize,
    has_new_file: bool,
    /// Whether the last segment takes more rows.
    is_open: bool,
}

impl Appender {
    /// New rows go to a new segment, so `history` may share its files with another appender.
    pub(crate) fn new(history: History, registry: Arc<Registry>, limits: Limits) -> Self {
        let (block, unwritten, unsynced_bytes, has_new_file, is_open) = Default::default();
        Self { history, registry, limits, block, unwritten, unsynced_bytes, has_new_file, is_open }
    }

    /// Continues the last segment, unless it is sealed. No other history may contain that segment.
    pub(crate) fn reopen(&mut self) {
        self.is_open = self.history.segments.last().is_some_and(|last| !last.layout.is_sealed());
    }

    /// An appender with the same synced state, which can take over after a failed write.
    pub(crate) fn fallback(&self) -> Self {
        Self {
            is_open: self.is_open,
            ..Self::new(self.history.clone(), Arc::clone(&self.registry), self.limits)
        }
    }

    /// Makes the next row begin a new segment.
    pub(crate) fn close(&mut self) {
        assert!(self.unwritten.is_empty() && self.unsynced_bytes == 0, "the segment is synced");
        self.is_open = false;
    }

    pub(crate) fn last(&self) -> Option<Revision> {
        (self.block.summary.rows > 0).then_some(self.block.summary.last).or(self.history.last())
    }

    /// Whether the next row may have this revision.
    pub(crate) fn accepts(&self, revision: Revision) -> bool {
        (0..i64::MAX).contains(&revision.main) && revision.sub >= 0 && self.last() < Some(revision)
    }

    pub(crate) fn row(
        &mut self,
        disk: &dyn Disk,
        revision: Revision,
        row: RowRef<'_>,
    ) -> Result<(), Error> {
        if !self.accepts(revision) {
            let Revision { main, sub } = revision;
            let reason = format!("the row at revision {main}.{sub} is out of order");
            return Err(damaged(STATE_FILE, &reason));
        }
        // A large row gets its own block, so that it does not slow down the reads of its neighbours.
        if stored_bytes(row) >= self.limits.block {
            self.end_block(disk)?;
            let start = self.unwritten.len();
            let summary = self.block.single(revision, row, &mut self.unwritten);
            return self.place(disk, summary, self.unwritten.len() - start);
        }
        self.block.push(revision, row);
        let Summary { rows, stored, .. } = self.block.summary;
        if rows == ROWS_MAX || stored >= self.limits.block { self.end_block(disk) } else { Ok(()) }
    }

    /// Adds a whole block without compressing it again.
    pub(crate) fn block(&mut self, disk: &dyn Disk, block: &Block<'_>) -> Result<(), Error> {
        assert!(block.is_whole() && self.accepts(block.summary.first), "the block fits");
        self.end_block(disk)?;
        self.unwritten.extend_from_slice(block.bytes);
        self.place(disk, block.summary, block.bytes.len())
    }

    /// Adds the live rows of a block of `source`. Small blocks are merged.
    pub(crate) fn copy(
        &mut self,
        disk: &dyn Disk,
        source: &Segment,
        block: &Block<'_>,
    ) -> Result<(), Error> {
        if block.is_whole() && block.summary.stored >= self.limits.block / 2 {
            return self.block(disk, block);
        }
        let copied = source.rows(block, |revision, row| {
            self.row(disk, revision, row).map_or_else(ControlFlow::Break, ControlFlow::Continue)
        })?;
        copied.break_value().map_or(Ok(()), Err)
    }

    /// Makes all rows and the names of their files durable.
    pub(crate) fn sync(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        self.end_block(disk)?;
        self.write()?;
        self.sync_segment()?;
        // The buffers have the size of the largest row.
        (self.block, self.unwritten) = Default::default();
        if std::mem::take(&mut self.has_new_file) { sync_dir(disk) } else { Ok(()) }
    }

    /// Like [`Self::sync`], but also seals the last segment.
    pub(crate) fn seal(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        self.end_block(disk)?;
        if self.is_open {
            self.seal_segment()?;
        }
        self.sync(disk)
    }

    fn end_block(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        if self.block.summary.rows == 0 {
            return Ok(());
        }
        let start = self.unwritten.len();
        let summary = self.block.finish(&mut self.unwritten);
        self.place(disk, summary, self.unwritten.len() - start)
    }

    /// Records the block in the last `len` unwritten bytes.
    fn place(&mut self, disk: &dyn Disk, summary: Summary, len: usize) -> Result<(), Error> {
        if !self.is_open {
            self.history.segments.push(Arc::new(Segment::create(disk, &self.registry)?));
            (self.is_open, self.has_new_file) = (true, true);
        }
        let layout = &mut last_of(&mut self.history).layout;
        let end = offset(layout.file_bytes(), len);
        layout.blocks.push(Place { first: summary.first, end, live: summary.all_rows() });
        layout.fingerprints.push(summary.fingerprint);
        layout.last = summary.last;
        let totals = &mut layout.totals;
        totals.rows += summary.rows as u64;
        totals.stored += summary.stored;
        if totals.rows >= SEGMENT_ROWS || totals.stored + totals.removed >= self.limits.segment {
            return self.seal_segment();
        }
        // One large sync would stall the log's syncs on the same disk.
        let must_sync =
            self.unsynced_bytes + self.unwritten.len() >= self.limits.unsynced.max(BLOCK_BYTES);
        if must_sync || self.unwritten.len() >= WRITE_BYTES {
            self.write()?;
        }
        if must_sync { self.sync_segment() } else { Ok(()) }
    }

    fn seal_segment(&mut self) -> Result<(), Error> {
        self.write()?;
        let segment = last_of(&mut self.history);
        for page in segment.sort_keys(self.limits.key_page)? {
            segment.layout.key_pages.push(offset(segment.layout.file_bytes(), page.len()));
            self.unwritten.extend(page);
        }
        segment.layout.blocks.shrink_to_fit();
        segment.layout.fingerprints.shrink_to_fit();
        self.is_open = false;
        self.write()?;
        self.sync_segment()
    }

    fn write(&mut self) -> Result<(), Error> {
        if !self.unwritten.is_empty() {
            let segment = last_of(&mut self.history);
            let start = segment.layout.file_bytes() - self.unwritten.len() as u64;
            segment.file.write(start, &self.unwritten)?;
            self.unsynced_bytes += self.unwritten.len();
            self.unwritten.clear();
        }
        Ok(())
    }

    fn sync_segment(&mut self) -> Result<(), Error> {
        match std::mem::take(&mut self.unsynced_bytes) {
            0 => Ok(()),
            _ => last_of(&mut self.history).file.sync(),
        }
    }
}

fn last_of(history: &mut History) -> &mut Segment {
    Arc::make_mut(history.segments.last_mut().expect("a segment was opened"))
}

fn offset(start: u64, len: usize) -> u32 {
    u32::try_from(start + len as u64).expect("a segment ends far below 4 GiB")
}
