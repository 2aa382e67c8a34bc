//! The part of a snapshot that names rows which the receiver already has.
//!
//! The receiver offers a base: the revision of its last row. Up to that revision, the sender lists only the revisions
//! and a checksum of their content. The receiver verifies the checksum, and removes the rows that are not listed. So
//! it ends with exactly the sender's rows, or refuses the snapshot.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use detcd_machine::{Revision, RowRef};

use super::error::{Error, SnapshotError};
use super::history::History;
use super::pinned::ChunkSize;
use super::wire::{Input, Output};

/// The sender's rows after the previous list, up to and including `last`.
#[derive(Debug)]
pub(super) struct KeptRows {
    pub(super) base: Revision,
    pub(super) last: Revision,
    crc: u32,
    revisions: Vec<Revision>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Mismatch {
    Content,
    /// The first listed row that the receiver lacks.
    Missing(Revision),
}

#[derive(Default)]
struct Hasher {
    crc: u32,
    buffer: Vec<u8>,
}

impl Hasher {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        self.buffer.clear();
        self.buffer.extend(revision.to_bytes());
        row.encode(&mut self.buffer);
        self.crc = crc32c::crc32c_append(self.crc, &self.buffer);
    }
}

fn crc_of(revision: Revision, row: RowRef<'_>) -> u32 {
    let mut hasher = Hasher::default();
    hasher.add(revision, row);
    hasher.crc
}

/// Whether a snapshot that did not build on the receiver's rows has changed one of them, or lacks one after the
/// revision `compacted`. Blocks the thread.
pub(super) fn are_contradicted(
    own: &History,
    received: &History,
    compacted: i64,
    size: ChunkSize,
) -> Result<bool, Error> {
    let mut next = Some(Revision::default());
    while let Some(from) = next {
        let (mut unmatched, mut differs) = (BTreeMap::new(), false);
        next = own.chunk(from, size, |revision, row| {
            unmatched.insert(revision, crc_of(revision, row));
        })?;
        received.rows(from, |revision, row| {
            if unmatched.last_key_value().is_none_or(|(last, _)| revision > *last) {
                return ControlFlow::Break(());
            }
            differs |= unmatched.remove(&revision).is_some_and(|own| own != crc_of(revision, row));
            ControlFlow::Continue(())
        })?;
        if differs || unmatched.keys().any(|revision| revision.main > compacted) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl KeptRows {
    /// Lists one chunk of the sender's rows. Blocks the thread.
    pub(super) fn list(
        history: &History,
        from: Revision,
        base: Revision,
        size: ChunkSize,
    ) -> Result<Self, Error> {
        let (mut hasher, mut revisions) = (Hasher::default(), Vec::new());
        let next = history.chunk(from, size, |revision, row| {
            if revision <= base {
                hasher.add(revision, row);
                revisions.push(revision);
            }
        })?;
        let last = next.filter(|next| *next <= base).and(revisions.last().copied());
        Ok(Self { base, last: last.unwrap_or(base), crc: hasher.crc, revisions })
    }

    /// Removes the rows that the sender has not listed, starting at `from`. Returns the newest removed revision.
    /// If a listed row is missing or differs, calls `differ` and fails. Blocks the thread.
    pub(super) fn apply(
        &self,
        history: &mut History,
        from: Revision,
        differ: impl FnOnce(Mismatch),
    ) -> Result<Option<Revision>, Error> {
        let (mut hasher, mut others) = (Hasher::default(), Vec::new());
        let mut listed = self.revisions.iter().peekable();
        history.rows(from, |revision, row| {
            if revision > self.last {
                return ControlFlow::Break(());
            }
            match listed.next_if_eq(&&revision) {
                Some(_) => hasher.add(revision, row),
                None => others.push(revision),
            }
            ControlFlow::Continue(())
        })?;
        let missing = listed.next();
        if missing.is_some() || hasher.crc != self.crc {
            differ(missing.map_or(Mismatch::Content, |revision| Mismatch::Missing(*revision)));
            return Err(SnapshotError::Checksum { found: self.crc, expected: hasher.crc }.into());
        }
        history.remove(&others).map(|()| others.last().copied())
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let (mut out, mut previous) = (Vec::new(), Revision::default());
        out.revision(self.base, previous);
        out.revision(self.last, previous);
        out.number(self.crc.into());
        for revision in &self.revisions {
            out.revision(*revision, std::mem::replace(&mut previous, *revision));
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut input, zero) = (Input(bytes), Revision::default());
        let (base, last, crc) = (input.revision(zero)?, input.revision(zero)?, input.small()?);
        let mut revisions = Vec::new();
        while !input.0.is_empty() {
            revisions.push(input.revision(revisions.last().copied().unwrap_or(zero))?);
        }
        (last <= base).then_some(Self { base, last, crc, revisions })
    }
}
