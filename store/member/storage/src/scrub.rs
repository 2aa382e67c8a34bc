//! Verifies all files in small steps. A start reads only the keys, so damage in an old value could otherwise stay
//! hidden until the other members have lost that value too.

use std::ops::ControlFlow;

use detcd_machine::Revision;

use super::database::Database;
use super::error::Error;
use super::history::{History, Segment, after};
use super::meter::StorageMeter;

/// The progress of one pass.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scrub {
    next: Revision,
    /// Later rows belong to the next pass, so that a pass ends under any load.
    last: Option<Revision>,
    /// The rows up to this revision come at the end of the pass.
    skipped: Option<Revision>,
}

impl Scrub {
    /// Begins at a random segment, so that a member that restarts often still verifies all segments.
    pub(super) fn begin(database: &Database, random: u64) -> Self {
        let history = database.history();
        let at = (random as usize).checked_rem(history.segments.len()).unwrap_or(0);
        let skipped = history.segments[..at].last().map(|it| it.layout.last);
        Self { next: skipped.map(after).unwrap_or_default(), last: history.last(), skipped }
    }

    /// Verifies about `bytes` bytes of one segment; `None` at the end of the pass. Blocks the thread.
    pub(super) fn step(
        self,
        database: &Database,
        meter: &StorageMeter,
        bytes: usize,
    ) -> Result<Option<Self>, Error> {
        let history = database.history();
        let segment = history.segments.iter().find(|it| it.layout.last >= self.next);
        let Some(segment) = segment.filter(|it| Some(it.layout.blocks[0].first) <= self.last)
        else {
            if self.skipped.is_some() {
                return Ok(Some(Self {
                    next: Revision::default(),
                    last: self.skipped,
                    skipped: None,
                }));
            }
            return database.verify_root().map(|()| None);
        };
        let next = segment.verify_on_device(meter, |segment| {
            let mut left = bytes;
            History { segments: vec![segment.clone().into()] }.blocks(self.next, |_, block| {
                left = left.saturating_sub(block.bytes.len());
                Ok(if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })
        })?;
        if let Some(next) = next.filter(|next| *next <= segment.layout.last) {
            return Ok(Some(Self { next, ..self }));
        }
        segment.verify_on_device(meter, Segment::verify_key_pages)?;
        let last = self.last.filter(|last| *last > segment.layout.last);
        Ok(Some(Self { next: after(segment.layout.last), last, ..self }))
    }
}
