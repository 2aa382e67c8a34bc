//! Replaces the damaged parts of a segment in memory, until a rewrite has replaced its file.

use std::collections::BTreeMap;
use std::io;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_machine::Revision;

use super::block::{Block, BlockBuilder};
use super::copies::{self, RowCopy};
use super::{Place, Segment, after};
use crate::error::Error;
use crate::meter::StorageMeter;

/// Each block takes a round trip, so a copy of the whole state is the better repair for a file with more damage.
const PATCHES_MAX: usize = 1024;

/// All views of a segment share its patches.
#[derive(Debug, Default)]
pub(super) struct Patches {
    blocks: Mutex<BTreeMap<usize, Arc<Patch>>>,
    has_damaged_keys: AtomicBool,
    /// Whether the device has damage that the page cache still hides.
    has_hidden_damage: AtomicBool,
}

impl Patches {
    fn blocks(&self) -> MutexGuard<'_, BTreeMap<usize, Arc<Patch>>> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A block with only the rows that were live in `place`.
#[derive(Debug)]
pub(super) struct Patch {
    place: Place,
    bytes: Vec<u8>,
}

impl Patch {
    pub(super) fn block(&self, live: u32) -> Block<'_> {
        let mut block = Block::decode(&self.bytes).expect("this process has encoded the block");
        block.spread(self.place.live);
        block.live = live;
        block
    }
}

/// Damage that a read has found.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Damage {
    pub(crate) segment: Arc<Segment>,
    /// `None` for the sorted keys, which need no other member.
    pub(crate) block: Option<usize>,
    reason: String,
}

impl Damage {
    pub(crate) fn beyond_repair(&self) -> Error {
        self.segment.file.damaged(&self.reason)
    }
}

impl Segment {
    pub(crate) fn is_patched(&self) -> bool {
        let Patches { has_damaged_keys, has_hidden_damage, .. } = &*self.patches;
        [has_damaged_keys, has_hidden_damage].iter().any(|it| it.load(Ordering::Relaxed))
            || !self.patches.blocks().is_empty()
    }

    /// Runs `verify` on the device's content. If only the page cache has intact data, a rewrite saves that data.
    pub(crate) fn verify_on_device<T>(
        &self,
        meter: &StorageMeter,
        verify: impl Fn(&Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        verify(&Self { file: self.file.uncached(), ..self.clone() }).or_else(|error| {
            let verified = verify(self)?;
            tracing::warn!(%error, "rewriting a damaged file from the page cache");
            meter.repaired_blocks.inc();
            self.patches.has_hidden_damage.store(true, Ordering::Relaxed);
            Ok(verified)
        })
    }

    pub(crate) fn has_patch(&self, at: usize) -> bool {
        self.patch(at).is_some()
    }

    /// The revisions that the block may contain.
    pub(crate) fn revisions_of(&self, at: usize) -> Range<Revision> {
        let blocks = &self.layout.blocks;
        blocks[at].first..blocks.get(at + 1).map_or(after(self.layout.last), |next| next.first)
    }

    /// Patches the block, and returns true, if `copies` has exactly its live rows.
    pub(crate) fn try_patch(&self, at: usize, copies: &BTreeMap<Revision, RowCopy>) -> bool {
        let place = self.layout.blocks[at];
        let Some(rows) = copies::select(copies, place.live, self.layout.fingerprints[at]) else {
            return false;
        };
        let (mut builder, mut bytes) = (BlockBuilder::default(), Vec::new());
        rows.iter().for_each(|copy| builder.push(copy.revision, (&copy.row).into()));
        builder.finish(&mut bytes);
        self.patches.blocks().insert(at, Arc::new(Patch { place, bytes }));
        true
    }

    /// The manifest has the size of a segment's rows but not of a block's, so only later steps notice this.
    pub(crate) fn wrong_patch(&self) -> Error {
        self.file.damaged("another member has supplied rows of another size for a damaged block")
    }

    /// Reads the blocks that follow `at`.
    pub(crate) fn verify_after(&self, at: usize) -> Result<(), Error> {
        self.blocks(at + 1..self.layout.blocks.len(), |_, _| Ok(ControlFlow::Continue(())))
            .map(drop)
    }

    /// For a block that is invalid, or whose read has ended with `failure`.
    pub(super) fn patch_or_damage(
        &self,
        at: usize,
        failure: &mut Option<Error>,
    ) -> Result<Arc<Patch>, Error> {
        self.patch(at).ok_or_else(|| {
            let reason = format!("the block at byte {} is invalid", self.span(at, 0).start);
            self.damage(Some(at), failure.take().unwrap_or_else(|| self.file.damaged(&reason)))
        })
    }

    pub(super) fn damaged_keys(&self, error: Error) -> Error {
        self.patches.has_damaged_keys.store(self.claim.is_repairable(), Ordering::Relaxed);
        self.damage(None, error)
    }

    pub(super) fn usable_key_pages(&self) -> usize {
        let is_damaged = self.patches.has_damaged_keys.load(Ordering::Relaxed);
        if is_damaged { 0 } else { self.layout.key_pages.len() }
    }

    /// An older view may need rows that the patch lacks.
    fn patch(&self, at: usize) -> Option<Arc<Patch>> {
        let place = self.layout.blocks[at];
        let fits =
            |it: &Arc<Patch>| Place { live: it.place.live & place.live, ..it.place } == place;
        self.patches.blocks().get(&at).cloned().filter(fits)
    }

    fn damage(&self, block: Option<usize>, error: Error) -> Error {
        if !self.claim.is_repairable() || self.patches.blocks().len() >= PATCHES_MAX {
            return error;
        }
        let reason = match error {
            Error::Damaged { reason, .. } => reason,
            error => error.to_string(),
        };
        let source = io::Error::other(Damage { segment: Arc::new(self.clone()), block, reason });
        Error::Io { file: self.claim.name.clone(), operation: "read", source }
    }
}
