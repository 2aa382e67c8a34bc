//! Reads rows by their revisions.

use std::ops::ControlFlow;

use detcd_machine::{Revision, Row, RowRef};

use super::{Block, History, Segment, after, stored_bytes};
use crate::error::Error;
use crate::pinned::ChunkSize;

impl History {
    /// Passes the rows at the sorted `revisions` to `take`. Omits rows that do not exist.
    pub(crate) fn visit(
        &self,
        revisions: &[Revision],
        mut take: impl FnMut(Revision, RowRef<'_>),
    ) -> Result<(), Error> {
        self.visit_while(revisions, |revision, row| {
            take(revision, row);
            ControlFlow::Continue(())
        })
    }

    pub(crate) fn visit_while(
        &self,
        mut revisions: &[Revision],
        mut take: impl FnMut(Revision, RowRef<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        self.prefetch(revisions);
        while let Some((at, inside)) = self.split_off_segment(&mut revisions) {
            let segment = &self.segments[at];
            if segment.select(inside, |_, block| segment.rows(block, &mut take))?.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// The row at `revision`, if the operating system has it in memory. Never blocks, and reports no damage.
    pub(crate) fn cached_row(&self, revision: Revision) -> Option<Row> {
        let (segment, mut buffer) = (self.segments.get(self.segment_of(revision))?, Vec::new());
        let mut block = segment.cached_block(revision, &mut buffer)?;
        block.retain(|it| it == revision);
        block.rows(|_, row| ControlFlow::Break(row.to_row()))?.break_value()
    }

    /// Passes blocks to `take` until it breaks. The rows before `from` are hidden. Returns the revision at which to
    /// continue, or `None` at the end.
    pub(crate) fn blocks(
        &self,
        from: Revision,
        mut take: impl FnMut(&Segment, &Block<'_>) -> Result<ControlFlow<()>, Error>,
    ) -> Result<Option<Revision>, Error> {
        for segment in &self.segments[self.segment_of(from)..] {
            let (layout, mut next) = (&segment.layout, from);
            let flow =
                segment.blocks(layout.block_of(from)..layout.blocks.len(), |_, mut block| {
                    if block.summary.first < from {
                        block.retain(|revision| revision >= from);
                    }
                    next = after(block.summary.last);
                    if block.live == 0 {
                        Ok(ControlFlow::Continue(()))
                    } else {
                        take(segment, &block)
                    }
                })?;
            if flow.is_break() {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Passes the rows from `from` on to `take` until it breaks.
    pub(crate) fn rows(
        &self,
        from: Revision,
        mut take: impl FnMut(Revision, RowRef<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        self.blocks(from, |segment, block| segment.rows(block, &mut take)).map(drop)
    }

    /// Passes one chunk of rows to `take`. Returns the revision at which to continue, or `None` at the end.
    pub(crate) fn chunk(
        &self,
        from: Revision,
        size: ChunkSize,
        mut take: impl FnMut(Revision, RowRef<'_>),
    ) -> Result<Option<Revision>, Error> {
        let (mut rows, mut bytes, mut next) = (0, 0, None);
        self.rows(from, |revision, row| {
            take(revision, row);
            (rows, bytes) = (rows + 1, bytes + stored_bytes(row));
            if rows < size.rows && bytes < size.bytes as u64 {
                return ControlFlow::Continue(());
            }
            next = Some(after(revision));
            ControlFlow::Break(())
        })?;
        Ok(next)
    }
}
