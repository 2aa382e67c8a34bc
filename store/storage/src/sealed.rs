//! Collects rows in their stored form.

use detcd_machine::{Revision, RowRef};

use super::value_checksum::seal_row;

/// Encoded rows with their checksums, in one buffer.
#[derive(Debug, Default)]
pub(super) struct Sealed {
    bytes: Vec<u8>,
    /// The revision of each row, and the end of the row in `bytes`.
    ends: Vec<(Revision, usize)>,
}

impl Sealed {
    pub(super) fn rows(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn push(&mut self, revision: Revision, stored: &[u8]) {
        self.bytes.extend_from_slice(stored);
        self.ends.push((revision, self.bytes.len()));
    }

    pub(super) fn seal(&mut self, revision: Revision, row: RowRef<'_>) {
        seal_row(&revision.to_bytes(), row, &mut self.bytes);
        self.ends.push((revision, self.bytes.len()));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Revision, &[u8])> {
        let mut start = 0;
        self.ends.iter().map(move |&(revision, end)| {
            (revision, &self.bytes[std::mem::replace(&mut start, end)..end])
        })
    }
}
