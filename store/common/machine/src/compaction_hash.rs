//! Hashes of all rows up to a revision, which members compare to detect corruption.
//!
//! etcd computes a hash during each compaction and keeps it in memory, because the rows are gone when a client later
//! asks for the hash at that revision. detcd likewise computes the hash before it removes the first row. Pending and
//! computed hashes are stored with the state, so all members give the same answers after a restart.
//!
//! This module only tracks the hashes. The caller computes them, because that requires reading the stored rows.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::encoding::{DecodeError, Reader};
use crate::machine::Machine;
use crate::outcome::{Change, MetaKey, Rejection};

/// The number of hashes that etcd keeps.
const HASHES_MAX: usize = 10;

/// The rows that a hash covers: all in `(compact_revision, revision]`, plus older ones still visible at `revision`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HashSpan {
    /// The last compacted revision; -1 if nothing was compacted.
    pub compact_revision: i64,
    pub revision: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanHash {
    pub span: HashSpan,
    /// CRC32C of the rows in etcd's encoding.
    pub hash: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HashSource {
    Known(SpanHash),
    /// The hash is not known yet. The caller must compute it from the rows.
    Rows(HashSpan),
}

/// The last `HASHES_MAX` compactions, oldest first. Each entry has the hash of the rows as they were before that
/// compaction, or `None` if the hash is not computed yet.
#[derive(Debug, Default)]
pub(crate) struct CompactionHashes(VecDeque<(HashSpan, Option<u32>)>);

impl CompactionHashes {
    /// Records that a hash must be computed before compaction removes rows.
    pub(crate) fn owe(&mut self, span: HashSpan) -> Change {
        if self.0.len() == HASHES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((span, None));
        self.change()
    }

    fn change(&self) -> Change {
        Change::SetMeta { key: MetaKey::CompactionHashes, value: self.encode() }
    }

    fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.0.len() * 21);
        for (span, hash) in &self.0 {
            out.extend_from_slice(&span.compact_revision.to_le_bytes());
            out.extend_from_slice(&span.revision.to_le_bytes());
            out.push(u8::from(hash.is_some()));
            out.extend_from_slice(&hash.unwrap_or_default().to_le_bytes());
        }
        out.into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let mut hashes = VecDeque::new();
        while !reader.is_empty() {
            let span = HashSpan { compact_revision: reader.i64()?, revision: reader.i64()? };
            let is_known = reader.u8()? != 0;
            let hash = reader.u32()?;
            hashes.push_back((span, is_known.then_some(hash)));
        }
        Ok(Self(hashes))
    }
}

impl Machine {
    /// Returns the known hash at `revision`, or the rows from which the caller must compute the hash. Revision 0
    /// means the current revision, unless the hash of a compaction of revision 0 is known, as in etcd. The hash at a
    /// negative revision covers no rows.
    pub fn hash_source(&self, revision: i64) -> Result<HashSource, Rejection> {
        let of_compaction = self.hashes.0.iter().find(|(span, _)| span.revision == revision);
        match of_compaction {
            Some((span, Some(hash))) => {
                return Ok(HashSource::Known(SpanHash { span: *span, hash: *hash }));
            }
            Some((span, None)) => return Ok(HashSource::Rows(*span)),
            None => {}
        }
        let compact_revision = self.compact_revision();
        let revision = if revision < 0 { revision } else { self.readable(revision)? };
        Ok(HashSource::Rows(HashSpan { compact_revision, revision }))
    }

    /// The known hashes of the last compactions, newest first.
    pub fn compaction_hashes(&self) -> impl Iterator<Item = SpanHash> {
        let known =
            |(span, hash): &(HashSpan, Option<u32>)| Some(SpanHash { span: *span, hash: (*hash)? });
        self.hashes.0.iter().rev().filter_map(known)
    }

    /// The span of the oldest compaction whose hash is still missing, if any. The caller must compute that hash before
    /// it lets compaction remove rows.
    #[must_use]
    pub fn hash_owed(&self) -> Option<HashSpan> {
        self.hashes.0.iter().find(|(_, hash)| hash.is_none()).map(|(span, _)| *span)
    }

    /// Records a computed hash, and returns the changes to store. The digest does not change.
    pub fn hashed(&mut self, computed: SpanHash) -> Vec<Change> {
        let owed = self.hashes.0.iter_mut().find(|(span, _)| *span == computed.span);
        let Some((_, hash)) = owed else { return Vec::new() };
        *hash = Some(computed.hash);
        vec![self.hashes.change()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(compact_revision: i64, revision: i64) -> HashSpan {
        HashSpan { compact_revision, revision }
    }

    #[test]
    fn hashes_survive_their_encoding_and_only_the_newest_are_kept() {
        let mut hashes = CompactionHashes::default();
        for revision in 0..15 {
            hashes.owe(span(revision - 1, revision));
        }
        hashes.0[3].1 = Some(7);
        let back = CompactionHashes::decode(&hashes.encode()).unwrap();
        assert_eq!(back.0, hashes.0);
        assert_eq!(back.0.len(), HASHES_MAX);
        assert_eq!(back.0[0].0, span(4, 5));
        let short = hashes.encode();
        assert!(CompactionHashes::decode(&short[..short.len() - 1]).is_err());
    }
}
