//! One file of the history, with the positions of its blocks.

use std::io::ErrorKind;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use detcd_machine::{Revision, RowRef};
use detcd_runtime::Disk;

use super::block::{Block, fingerprint};
use super::damage::Patches;
use crate::error::{Error, damaged};
use crate::files::{Claim, NamedFile, Registry, STATE_FILE, segment_name};

/// Neighbouring blocks share a read up to this size. The first reads are shorter, because many scans end early.
const READ_BYTES_MAX: u32 = 64 << 10;
/// A larger block is not decoded on a thread that runs other tasks.
const CACHED_BYTES_MAX: u32 = 128 << 10;

#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub(crate) id: u64,
    pub(crate) layout: Layout,
    pub(super) file: NamedFile,
    pub(super) patches: Arc<Patches>,
    pub(super) claim: Arc<Claim>,
}

/// The facts that the manifest stores about a segment.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layout {
    pub(crate) blocks: Vec<Place>,
    /// The [`fingerprint`] of each block's live rows. Meaningless for a block whose record had none.
    pub(crate) fingerprints: Vec<u32>,
    /// The end offset of each page of sorted keys. Empty until the segment is sealed.
    pub(crate) key_pages: Vec<u32>,
    /// The revision of the last row, even if that row is removed.
    pub(crate) last: Revision,
    pub(crate) totals: Totals,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Place {
    /// The revision of the block's first row.
    pub(crate) first: Revision,
    /// The offset at which the block ends and the next one begins.
    pub(crate) end: u32,
    /// One bit for each row that is not removed.
    pub(crate) live: u32,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Totals {
    /// The number of live rows.
    pub(crate) rows: u64,
    /// The [stored size](super::stored_bytes) of the live rows.
    pub(crate) stored: u64,
    /// The stored size of the removed rows.
    pub(crate) removed: u64,
    /// The removed rows' share of the compressed blocks, in bytes.
    pub(crate) garbage: u64,
}

impl Layout {
    fn start_of(&self, block: usize) -> u32 {
        block.checked_sub(1).map_or(0, |before| self.blocks[before].end)
    }

    pub(crate) fn blocks_end(&self) -> u32 {
        self.start_of(self.blocks.len())
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.key_pages.last().copied().unwrap_or(self.blocks_end()).into()
    }

    pub(crate) fn is_sealed(&self) -> bool {
        !self.key_pages.is_empty()
    }

    /// Like [`Self::block_of`], for a block at or after `start`. A nearby block takes few steps.
    fn block_from(&self, start: usize, revision: Revision) -> usize {
        let (later, mut reach) = (&self.blocks[start + 1..], 1);
        while later.get(reach - 1).is_some_and(|place| place.first <= revision) {
            reach *= 4;
        }
        start + later[..reach.min(later.len())].partition_point(|place| place.first <= revision)
    }

    /// The only block that may contain `revision`.
    pub(super) fn block_of(&self, revision: Revision) -> usize {
        self.blocks.partition_point(|place| place.first <= revision).saturating_sub(1)
    }
}

impl Segment {
    pub(super) fn create(disk: &dyn Disk, registry: &Arc<Registry>) -> Result<Self, Error> {
        let id = registry.new_id();
        let claim = registry.claim(segment_name(id));
        let file = NamedFile::create(disk, &claim.name)?;
        Ok(Self {
            id,
            layout: Layout::default(),
            file,
            patches: Arc::default(),
            claim: Arc::new(claim),
        })
    }

    pub(crate) fn open(
        disk: &dyn Disk,
        registry: &Arc<Registry>,
        id: u64,
        layout: Layout,
    ) -> Result<Self, Error> {
        registry.reserve(id);
        let file = NamedFile::open(disk, &segment_name(id)).map_err(|error| match error {
            Error::Io { file, source, .. } if source.kind() == ErrorKind::NotFound => {
                damaged(STATE_FILE, &format!("{file} is missing; a copy needs all files state*"))
            }
            error => error,
        })?;
        if file.len()? < layout.file_bytes() {
            return Err(file.damaged("the file is too short"));
        }
        Ok(Self {
            id,
            layout,
            file,
            patches: Arc::default(),
            claim: Arc::new(registry.claim(segment_name(id))),
        })
    }

    /// Cuts off the bytes that no commit covers.
    pub(crate) fn trim(&self) -> Result<(), Error> {
        let len = self.layout.file_bytes();
        if self.file.len()? > len { self.file.truncate(len) } else { Ok(()) }
    }

    /// Passes the `wanted` blocks to `take` with their positions. Skips blocks without live rows.
    pub(super) fn blocks(
        &self,
        wanted: impl Iterator<Item = usize>,
        mut take: impl FnMut(usize, Block<'_>) -> Result<ControlFlow<()>, Error>,
    ) -> Result<ControlFlow<()>, Error> {
        let places = &self.layout.blocks;
        let (mut wanted, mut buffer) =
            (wanted.filter(|at| places[*at].live != 0).peekable(), Vec::new());
        let mut read_bytes = READ_BYTES_MAX / 16;
        while let Some(first) = wanted.next() {
            read_bytes = READ_BYTES_MAX.min(2 * read_bytes);
            let (start, mut last) = (self.layout.start_of(first), first);
            while let Some(next) =
                wanted.next_if(|at| *at == last + 1 && places[*at].end - start <= read_bytes)
            {
                last = next;
            }
            buffer.resize((places[last].end - start) as usize, 0);
            let mut failure = self.file.read(start.into(), &mut buffer).err();
            let is_read = failure.is_none();
            for at in first..=last {
                let patch;
                let stored = is_read.then(|| self.decode(at, &buffer[self.span(at, start)]));
                let block = match stored.flatten() {
                    Some(block) => block,
                    None => {
                        patch = self.patch_or_damage(at, &mut failure)?;
                        patch.block(places[at].live)
                    }
                };
                if take(at, block)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Passes the blocks of the sorted `revisions` to `take`. Their other rows are hidden.
    pub(super) fn select(
        &self,
        revisions: &[Revision],
        mut take: impl FnMut(usize, &Block<'_>) -> Result<ControlFlow<()>, Error>,
    ) -> Result<ControlFlow<()>, Error> {
        let next_block = |at: &mut usize, revision: &Revision| {
            *at = self.layout.block_from(*at, *revision);
            Some(*at)
        };
        let mut wanted: Vec<_> = revisions.iter().scan(0, next_block).collect();
        wanted.dedup();
        let mut rest = revisions;
        let each = |at, mut block: Block<'_>| {
            let inside;
            (inside, rest) =
                rest.split_at(rest.iter().take_while(|it| **it <= block.summary.last).count());
            block.retain(|revision| inside.binary_search(&revision).is_ok());
            take(at, &block)
        };
        self.blocks(wanted.into_iter(), each)
    }

    /// Reads the block of `revision` if that takes neither the disk nor much time.
    pub(super) fn cached_block<'a>(
        &self,
        revision: Revision,
        buffer: &'a mut Vec<u8>,
    ) -> Option<Block<'a>> {
        let at = self.layout.block_of(revision);
        let span = Some(self.span(at, 0)).filter(|it| it.len() <= CACHED_BYTES_MAX as usize)?;
        buffer.resize(span.len(), 0);
        self.file.read_cached(span.start as u64, buffer).then_some(())?;
        self.decode(at, buffer).filter(|it| it.summary.stored <= CACHED_BYTES_MAX.into())
    }

    /// Passes the live rows of one of this segment's blocks to `take`.
    pub(crate) fn rows<B>(
        &self,
        block: &Block<'_>,
        take: impl FnMut(Revision, RowRef<'_>) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, Error> {
        block.rows(take).ok_or_else(|| self.file.damaged("a block cannot be decompressed"))
    }

    pub(super) fn remove(&mut self, revisions: &[Revision]) -> Result<(), Error> {
        let (mut totals, mut cleared) = (self.layout.totals, Vec::new());
        _ = self.select(revisions, |at, block| {
            let stored: u64 = block.heads().map(|(_, head)| head.stored_bytes()).sum();
            totals.rows -= u64::from(block.live.count_ones());
            totals.stored = totals.stored.checked_sub(stored).ok_or_else(|| self.wrong_patch())?;
            totals.removed += stored;
            totals.garbage += (block.bytes.len() as u64 * stored).div_ceil(block.summary.stored);
            let gone = block.heads().fold(0, |all, (_, head)| all ^ fingerprint(head.revision));
            cleared.push((at, block.live, gone));
            Ok(ControlFlow::Continue(()))
        })?;
        self.layout.totals = totals;
        for (at, rows, gone) in cleared {
            self.layout.blocks[at].live &= !rows;
            self.layout.fingerprints[at] ^= gone;
        }
        Ok(())
    }

    /// The rows that a `later` state of this segment has removed.
    pub(crate) fn removed_in(&self, later: &Self) -> Result<Vec<Revision>, Error> {
        let (before, after) = (&self.layout.blocks, &later.layout.blocks);
        assert_eq!((self.id, before.len()), (later.id, after.len()), "the segment is closed");
        let mut removed = Vec::new();
        let changed = (0..before.len()).filter(|at| before[*at] != after[*at]);
        _ = self.blocks(changed, |at, mut block| {
            block.live &= !after[at].live;
            removed.extend(block.heads().map(|(_, head)| head.revision));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(removed)
    }

    /// The bytes of a block, counted from the offset `origin`.
    pub(super) fn span(&self, at: usize, origin: u32) -> Range<usize> {
        (self.layout.start_of(at) - origin) as usize..(self.layout.blocks[at].end - origin) as usize
    }

    pub(super) fn decode<'a>(&self, at: usize, bytes: &'a [u8]) -> Option<Block<'a>> {
        let place = self.layout.blocks[at];
        // A misdirected write can leave a valid block in the wrong place.
        let is_due = |it: &Block<'_>| it.summary.first == place.first && place.live & !it.live == 0;
        let mut block = Block::decode(bytes).filter(is_due)?;
        block.live = place.live;
        Some(block)
    }
}
