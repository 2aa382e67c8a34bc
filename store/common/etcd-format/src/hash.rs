//! Computes the hash of the key space as in etcd: the CRC32C of the bucket's name and of all rows in etcd's
//! encoding.

use std::iter::Peekable;
use std::vec;

use crc_fast::{CrcAlgorithm, Digest};
use detcd_machine::{Revision, RowRef};

use super::{RowKey, encode_row};

/// The CRC of one long buffer takes less time than those of many short ones.
const BATCH_BYTES: usize = 12 << 10;

/// Computes the hash from all rows in the order of their revisions.
#[derive(Debug)]
pub struct RowHasher {
    compact_revision: i64,
    kept: Peekable<vec::IntoIter<Revision>>,
    crc: Digest,
    buffer: Vec<u8>,
}

impl RowHasher {
    /// A row at or before `compact_revision` is hashed only if its revision is in `kept`, which must be sorted.
    pub fn new(compact_revision: i64, kept: Vec<Revision>) -> Self {
        let kept = kept.into_iter().peekable();
        Self {
            compact_revision,
            kept,
            crc: Digest::new(CrcAlgorithm::Crc32Iscsi),
            buffer: b"key".to_vec(),
        }
    }

    pub fn take(&mut self, revision: Revision, row: RowRef<'_>) {
        // Skip kept revisions whose rows are missing from a damaged database.
        while self.kept.next_if(|kept| *kept < revision).is_some() {}
        if revision.main <= self.compact_revision && self.kept.next_if_eq(&revision).is_none() {
            return;
        }
        RowKey::of(revision, row).encode(&mut self.buffer);
        encode_row(row, &mut self.buffer);
        if self.buffer.len() >= BATCH_BYTES {
            self.crc.update(&self.buffer);
            self.buffer.clear();
        }
    }

    pub fn finish(&self) -> u32 {
        let mut crc = self.crc;
        crc.update(&self.buffer);
        crc.finalize() as u32
    }
}
