//! Holds many encoded rows in few buffers.
//!
//! A decoded row takes three allocations and about 150 bytes besides its key and value. A packed row takes 12 bytes
//! besides its encoding.

use detcd_machine::RowRef;

/// Maximum size of a buffer that several rows share.
const BUFFER_BYTES: usize = 64 << 10;

/// Converts a row to the bytes that [`Packed`] holds.
pub trait Encoding: 'static {
    /// The number of bytes that `encode` appends.
    fn len(row: RowRef<'_>) -> usize;
    fn encode(row: RowRef<'_>, out: &mut Vec<u8>);
}

/// A list of encoded rows, which can be filled in any order.
#[derive(Debug, Clone)]
pub struct Packed {
    buffers: Vec<Vec<u8>>,
    places: Vec<Place>,
    /// The number of positions that have no row yet.
    unfilled: usize,
}

#[derive(Debug, Clone, Copy, Default)]
struct Place {
    buffer: u32,
    start: u32,
    end: u32,
}

impl Packed {
    pub(super) fn with_positions(rows: usize) -> Self {
        Self { buffers: Vec::new(), places: vec![Place::default(); rows], unfilled: rows }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.unfilled == 0
    }

    pub fn rows(&self) -> usize {
        self.places.len()
    }

    pub fn row(&self, position: usize) -> &[u8] {
        let Place { buffer, start, end } = self.places[position];
        &self.buffers[buffer as usize][start as usize..end as usize]
    }

    /// The length of a row. Unlike [`Self::row`], this does not read the list of buffers.
    pub fn row_len(&self, position: usize) -> usize {
        (self.places[position].end - self.places[position].start) as usize
    }

    /// The memory that the rows take.
    pub fn bytes(&self) -> usize {
        self.buffers.iter().map(Vec::capacity).sum()
    }

    /// The list of the first `count` positions, if exactly that many are filled.
    pub(super) fn first(mut self, count: usize) -> Option<Self> {
        let is_filled = self.rows() - self.unfilled == count;
        self.places.truncate(count);
        if let Some(last) = self.buffers.last_mut() {
            last.shrink_to_fit();
        }
        is_filled.then_some(Self { unfilled: 0, ..self })
    }

    /// Frees the rows, and keeps only their lengths.
    pub(super) fn drop_rows(&mut self) {
        self.buffers.clear();
    }

    /// Like [`Self::set`], but a tombstone leaves the position empty.
    pub(super) fn set_value<E: Encoding>(&mut self, position: usize, row: RowRef<'_>) {
        if row.value.is_some() {
            self.set::<E>(position, row);
        }
    }

    /// Fills an empty position.
    pub(super) fn set<E: Encoding>(&mut self, position: usize, row: RowRef<'_>) {
        let len = E::len(row);
        if self.buffers.last().is_none_or(|buffer| buffer.capacity() - buffer.len() < len) {
            // The capacity fits whole rows of this length, because the following rows are often similar.
            let rows = (BUFFER_BYTES / len.max(1)).clamp(1, self.unfilled);
            self.buffers.push(Vec::with_capacity(rows * len));
        }
        let last = self.buffers.len() - 1;
        let buffer = &mut self.buffers[last];
        let start = narrow(buffer.len());
        E::encode(row, buffer);
        self.places[position] = Place { buffer: narrow(last), start, end: narrow(buffer.len()) };
        self.unfilled -= 1;
    }

    /// Moves the rows of the complete list `part` to the empty `positions`, without copying them.
    pub(super) fn adopt(&mut self, part: Self, positions: impl Iterator<Item = usize>) {
        let before = narrow(self.buffers.len());
        self.unfilled -= part.rows();
        for (place, position) in part.places.into_iter().zip(positions) {
            self.places[position] = Place { buffer: before + place.buffer, ..place };
        }
        self.buffers.extend(part.buffers);
    }
}

fn narrow(number: usize) -> u32 {
    u32::try_from(number).expect("a row is below 4 GiB, and the buffers fit into memory")
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    struct KeyOnly;

    impl Encoding for KeyOnly {
        fn len(row: RowRef<'_>) -> usize {
            row.key.len()
        }

        fn encode(row: RowRef<'_>, out: &mut Vec<u8>) {
            out.extend_from_slice(row.key);
        }
    }

    proptest! {
        #[test]
        fn rows_of_any_size_keep_their_positions(
            lens in vec(prop_oneof![0..40usize, 20_000..2 * BUFFER_BYTES], 1..20),
            part_rows in 1..8usize,
        ) {
            let keys: Vec<Vec<u8>> = lens.iter().zip(0..).map(|(len, byte)| vec![byte; *len]).collect();
            let positions: Vec<usize> = (0..keys.len()).rev().collect();
            let mut whole = Packed::with_positions(keys.len());
            for positions in positions.chunks(part_rows) {
                prop_assert!(!whole.is_complete());
                let mut part = Packed::with_positions(positions.len());
                for (at, position) in positions.iter().enumerate().rev() {
                    part.set::<KeyOnly>(at, RowRef { key: &keys[*position], value: None });
                }
                whole.adopt(part, positions.iter().copied());
            }
            prop_assert!(whole.is_complete());
            for (position, key) in keys.iter().enumerate() {
                prop_assert!(whole.row(position) == key && whole.row_len(position) == key.len());
            }
        }
    }
}
