//! Frees the space of removed rows by copying the other rows of their segments.

use std::ops::{ControlFlow, Range};

use detcd_machine::Revision;

use super::database::{Database, Run};
use super::error::Error;
use super::history::{Appender, History, Layout, Limits};

/// A segment is rewritten when one part in this many is garbage. So the segments take at most 1.25 times the space of
/// their live rows, and freeing one byte copies at most four bytes of that segment.
const GARBAGE_SHARE: u64 = 5;
/// Copying this much takes less than a second.
const THOROUGH_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effort {
    /// Only segments without live rows are removed.
    EmptySegments,
    Background,
    /// A small history loses all its garbage.
    Requested,
}

/// The positions of the next segments to rewrite, among those that end at or after `from`.
pub(super) fn choose(
    history: &History,
    from: Revision,
    limits: Limits,
    effort: Effort,
) -> Option<Range<usize>> {
    let layouts: Vec<&Layout> = history.segments.iter().map(|it| &it.layout).collect();
    let is_requested = effort == Effort::Requested;
    let is_thorough = is_requested && history.sum(|it| it.totals.stored) <= THOROUGH_BYTES_MAX;
    let is_due = |at: &usize| {
        let (layout, is_last) = (layouts[*at], at + 1 == layouts.len());
        let is_wasteful = layout.totals.garbage * GARBAGE_SHARE >= layout.blocks_end().into();
        let may_wait = is_last && !is_requested && layout.totals.removed < limits.slack();
        // Each start would have to read all of an unsealed segment.
        let lacks_keys = !is_last && !layout.is_sealed();
        (is_wasteful && !may_wait)
            || lacks_keys
            || history.segments[*at].is_patched()
            || (is_thorough && layout.totals.removed > 0)
    };
    let mut due = (layouts.partition_point(|it| it.last < from)..layouts.len()).filter(is_due);
    if effort == Effort::EmptySegments {
        let first = due.find(|at| layouts[*at].totals.rows == 0)?;
        let count = layouts[first..].iter().take_while(|it| it.totals.rows == 0).count();
        return Some(first..first + count);
    }
    let first = due.next()?;

    // Neighbours of a similar size join the run, so that small files do not accumulate.
    let (mut run, mut stored) = (first..first + 1, layouts[first].totals.stored);
    let mut joins = |at: usize| {
        let more = layouts.get(at).filter(|it| it.is_sealed()).map(|it| it.totals.stored);
        let more = more.filter(|more| *more <= 2 * stored && stored + more <= limits.segment / 2);
        more.inspect(|more| stored += more).is_some()
    };
    loop {
        if run.start.checked_sub(1).is_some_and(&mut joins) {
            run.start -= 1;
        } else if joins(run.end) {
            run.end += 1;
        } else {
            return Some(run);
        }
    }
}

/// A copy in progress. Commits continue meanwhile. All methods block the thread.
pub(super) struct Rewrite {
    run: Run,
    copy: Appender,
    /// `None` when the copy is complete and durable.
    next: Option<Revision>,
}

impl Rewrite {
    /// `None` if no segment from `from` on is worth a copy.
    pub(super) fn begin(
        database: &Database,
        from: Revision,
        effort: Effort,
    ) -> Result<Option<Self>, Error> {
        let run = database.begin_run(|history| choose(history, from, database.limits, effort))?;
        let (copy, next) = (database.appender(History::default()), Some(Revision::default()));
        Ok(run.map(|run| Self { run, copy, next }))
    }

    pub(super) fn last(&self) -> Revision {
        self.run.history.last().expect("a run has a segment")
    }

    pub(super) fn is_copied(&self) -> bool {
        self.next.is_none()
    }

    /// Copies the live rows of about `bytes` bytes.
    pub(super) fn step(&mut self, database: &Database, bytes: usize) -> Result<(), Error> {
        let Some(from) = self.next else { return Ok(()) };
        let (disk, mut left) = (&*database.disk, bytes as u64);
        self.next = self.run.history.blocks(from, |segment, block| {
            self.copy.copy(disk, segment, block).map_err(Error::in_unused_file)?;
            left = left.saturating_sub(block.summary.stored);
            Ok(if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        if self.is_copied() { self.copy.seal(disk).map_err(Error::in_unused_file) } else { Ok(()) }
    }

    pub(super) fn finish(self, database: &Database) -> Result<(), Error> {
        database.replace_run(&self.run, self.copy.history)
    }
}
