//! Compaction of old revisions.
//!
//! Applying a compaction only raises the oldest readable revision. That revision is replicated state, so all members
//! start refusing older revisions at the same log entry. Each member later removes the compacted rows (old versions of
//! keys) in a pass over its index. A pass runs in small steps, which clients cannot observe.

use crate::encoding::encode_revision;
use crate::machine::Machine;
use crate::outcome::{Change, MetaKey};
use crate::span::Span;

#[derive(Debug)]
pub(crate) struct Compaction {
    /// The oldest readable revision, set by the last compaction command; -1 before the first one.
    promised: i64,
    /// The revision up to which removal is complete: every row that was overwritten or deleted by then is gone.
    done: i64,
    /// The revision up to which removal may have started: rows that were overwritten or deleted by then may be gone.
    begun: i64,
    /// The scan of the index that is currently removing rows, if there is one.
    pass: Option<Pass>,
}

#[derive(Debug)]
struct Pass {
    bound: i64,
    rest: Span,
}

impl Compaction {
    pub(crate) fn never() -> Self {
        Self { promised: -1, done: -1, begun: -1, pass: None }
    }

    pub(crate) fn restored(promised: i64, done: i64) -> Self {
        assert!(done <= promised, "compacted to {done}, but only {promised} was asked for");
        // Before the restart, a compaction up to `promised` may have removed some rows without finishing. Such partial
        // progress is not stored, so assume that this compaction had begun.
        Self { promised, done, begun: promised, pass: None }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.promised
    }

    pub(crate) fn schedule(&mut self, revision: i64) {
        assert!(revision > self.promised, "compacting to {revision}, not above {}", self.promised);
        self.promised = revision;
    }

    /// The oldest revision for which compaction cannot have removed any visible row yet.
    pub(crate) fn oldest_complete(&self) -> i64 {
        self.begun
    }

    /// Whether compaction must wait, because a reader pinned at revision `oldest_seen` still needs the rows that would
    /// be removed next.
    fn is_blocked(&self, oldest_seen: i64) -> bool {
        match &self.pass {
            Some(pass) => oldest_seen < pass.bound,
            None => oldest_seen <= self.done,
        }
    }

    /// Returns the unfinished pass over the index, or starts a pass that compacts up to revision `oldest_seen`. Returns
    /// `None` if a reader still needs the rows that the pass would remove.
    fn take_pass(&mut self, oldest_seen: i64) -> Option<Pass> {
        if self.is_blocked(oldest_seen) {
            return None;
        }
        let pass = self.pass.take().unwrap_or(Pass { bound: oldest_seen, rest: Span::all() });
        self.begun = self.begun.max(pass.bound);
        Some(pass)
    }
}

impl Machine {
    /// Whether [`compact_step`](Self::compact_step) has work left.
    #[must_use]
    pub fn compaction_pending(&self) -> bool {
        self.compaction.done < self.compaction.promised
    }

    /// Whether [`compact_step`](Self::compact_step) must wait for a reader at revision `pinned`. An empty result of
    /// `compact_step` does not show this, because a step can also make progress without finding a row to remove.
    #[must_use]
    pub fn compaction_blocked(&self, pinned: i64) -> bool {
        self.compaction.is_blocked(self.compaction.promised.min(pinned))
    }

    /// Continues the scheduled compaction: visits at most `keys_max` keys and returns at most `keys_max` removals. The
    /// caller must remove the rows of each key from oldest to newest, and store the final `SetMeta` after all removals.
    /// `pinned` is the oldest revision that a reader still uses. Rows that are visible at that revision stay until the
    /// reader has finished. The digest does not change.
    pub fn compact_step(&mut self, keys_max: usize, pinned: Option<i64>) -> Vec<Change> {
        assert!(keys_max > 0, "keys_max must be positive to make progress");
        let (index, compaction) = self.index_and_compaction();
        let oldest_seen = compaction.promised.min(pinned.unwrap_or(i64::MAX));
        let Some(pass) = compaction.take_pass(oldest_seen) else { return Vec::new() };
        let (removed, rest) = index.compact(pass.rest, pass.bound, keys_max);
        let mut changes: Vec<_> =
            removed.into_iter().map(|revision| Change::Remove { revision }).collect();
        match rest {
            Some(rest) => compaction.pass = Some(Pass { bound: pass.bound, rest }),
            None => {
                compaction.done = pass.bound;
                let value = encode_revision(pass.bound);
                changes.push(Change::SetMeta { key: MetaKey::CompactionDone, value });
            }
        }
        changes
    }
}
