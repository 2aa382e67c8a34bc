//! Asks the device for many scattered blocks at once.
//!
//! A range in key order needs rows from all over the history. A device serves many such reads at once much faster than
//! one after another.

use detcd_machine::Revision;

use super::History;

const ROWS_MIN: usize = 32;
/// If the first blocks are in memory, the others probably are too. Asking costs a system call for each.
const SAMPLE_BLOCKS: usize = 8;
/// The reader may stop long before the last row.
const BYTES_MAX: usize = 8 << 20;

impl History {
    pub(super) fn prefetch(&self, revisions: &[Revision]) {
        if revisions.len() < ROWS_MIN {
            return;
        }
        let (mut previous, mut blocks, mut bytes, mut is_cold) = (None, 0, 0, false);
        for &revision in revisions {
            let Some(segment) = self.segments.get(self.segment_of(revision)) else { return };
            let block = segment.layout.block_of(revision);
            // Neighbours share a read, and the operating system reads ahead.
            let is_near = |(id, at)| id == segment.id && block <= at + 1;
            if previous.replace((segment.id, block)).is_some_and(is_near) {
                continue;
            }
            let span = segment.span(block, 0);
            (blocks, bytes) = (blocks + 1, bytes + span.len());
            is_cold |= segment.file.prefetch(span);
            if bytes >= BYTES_MAX || (blocks == SAMPLE_BLOCKS && !is_cold) {
                return;
            }
        }
    }
}
