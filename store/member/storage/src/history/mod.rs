//! The rows, in append-only files called segments.
//!
//! A segment is a sequence of [blocks](block) in revision order. A full segment is sealed with its
//! [sorted keys](key_pages). Written bytes never change: a removal only clears the row's bit in the manifest. So a
//! clone of a [`History`] is a consistent view, which keeps its files from being removed.
//!
//! All functions that take or use a file block the thread, except [`History::cached_row`].

mod appender;
mod block;
mod copies;
mod damage;
mod key_merge;
mod key_pages;
mod prefetch;
mod read;
mod segment;

use std::sync::Arc;

use detcd_machine::Revision;

pub(crate) use self::appender::{Appender, Limits};
pub(crate) use self::block::{Block, stored_bytes};
pub use self::copies::RowCopy;
pub(crate) use self::damage::Damage;
pub(crate) use self::key_merge::KeyMerge;
pub(crate) use self::segment::{Layout, Place, Segment, Totals};
use crate::error::Error;

#[derive(Debug, Clone, Default)]
pub(crate) struct History {
    /// In revision order. Each segment has at least one block.
    pub(crate) segments: Vec<Arc<Segment>>,
}

impl History {
    /// The revision of the last row in the files, even if that row is removed.
    pub(crate) fn last(&self) -> Option<Revision> {
        self.segments.last().map(|segment| segment.layout.last)
    }

    pub(crate) fn sum(&self, number: impl Fn(&Layout) -> u64) -> u64 {
        self.segments.iter().map(|segment| number(&segment.layout)).sum()
    }

    /// Removes the rows at the sorted `revisions`. Ignores rows that do not exist.
    pub(crate) fn remove(&mut self, mut revisions: &[Revision]) -> Result<(), Error> {
        while let Some((at, inside)) = self.split_off_segment(&mut revisions) {
            Arc::make_mut(&mut self.segments[at]).remove(inside)?;
        }
        Ok(())
    }

    /// The position of the first segment that ends at or after `revision`.
    fn segment_of(&self, revision: Revision) -> usize {
        self.segments.partition_point(|segment| segment.layout.last < revision)
    }

    /// Takes the first of the sorted `revisions` that belong to one segment, and returns them with its position.
    fn split_off_segment<'a>(
        &self,
        revisions: &mut &'a [Revision],
    ) -> Option<(usize, &'a [Revision])> {
        let at = self.segment_of(*revisions.first()?);
        let last = self.segments.get(at)?.layout.last;
        Some((at, revisions.split_off(..revisions.partition_point(|it| *it <= last))?))
    }
}

/// The least revision after `revision`.
pub(crate) fn after(revision: Revision) -> Revision {
    match revision.sub.checked_add(1) {
        Some(sub) => Revision { sub, ..revision },
        None => Revision { main: revision.main.saturating_add(1), sub: 0 },
    }
}
