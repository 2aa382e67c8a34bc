//! Computes the hash of the key space as in etcd (G74): the CRC32C of the bucket's name and of all rows in etcd's
//! encoding.

use detcd_machine::{HashSpan, Machine, Revision, Row};

use super::{RowKey, encode_row};

/// Whether a row is visible at the compacted revision and at the hashed revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RowSeen {
    /// The row is visible at the compacted revision, or was written after it.
    before: bool,
    /// The row is visible at the hashed revision.
    after: bool,
}

/// Computes the hash from all rows in the order of their revisions.
#[derive(Debug)]
pub struct RowHasher {
    span: HashSpan,
    crc: u32,
    /// The CRC to return if no key exists at the hashed revision; `None` once such a key is found. In that case a bug
    /// makes etcd also hash superseded rows, and detcd must return the same hash.
    crc_of_nothing: Option<u32>,
    buffer: Vec<u8>,
}

impl RowHasher {
    pub fn new(span: HashSpan) -> Self {
        let crc = crc32c::crc32c(b"key");
        Self { span, crc, crc_of_nothing: Some(crc), buffer: Vec::new() }
    }

    /// Looks up whether a row is visible at the compacted and at the hashed revision. Skips a lookup if its result
    /// cannot affect the hash.
    pub fn look(&self, machine: &Machine, revision: Revision, row: &Row) -> RowSeen {
        let Row::Value(kv) = row else {
            return RowSeen { before: revision.main > self.span.compact_revision, after: false };
        };
        let is_old = revision.main <= self.span.compact_revision;
        let wants_living = self.crc_of_nothing.is_some();
        let sees = |at| machine.is_seen_at(&kv.key, revision, at);
        RowSeen {
            before: !is_old || (wants_living && sees(self.span.compact_revision)),
            after: (is_old || wants_living) && sees(self.span.revision),
        }
    }

    pub fn take(&mut self, revision: Revision, row: &Row, seen: RowSeen) {
        let is_old = revision.main <= self.span.compact_revision;
        if seen.after {
            self.crc_of_nothing = None;
        }
        let counts = !is_old || seen.after;
        let counts_of_nothing = seen.before && self.crc_of_nothing.is_some();
        if !counts && !counts_of_nothing {
            return;
        }
        self.buffer.clear();
        RowKey::of(revision, row.into()).encode(&mut self.buffer);
        encode_row(row.into(), &mut self.buffer);
        if counts {
            self.crc = crc32c::crc32c_append(self.crc, &self.buffer);
        }
        if let Some(crc) = self.crc_of_nothing.as_mut().filter(|_| counts_of_nothing) {
            *crc = crc32c::crc32c_append(*crc, &self.buffer);
        }
    }

    pub fn finish(&self) -> u32 {
        self.crc_of_nothing.unwrap_or(self.crc)
    }
}
