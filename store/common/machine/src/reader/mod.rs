//! Reads a range at a pinned revision in bounded steps.
//!
//! A reader holds no reference to the machine, so commands can be applied between its steps. Those commands do not
//! change the result, because the reader keeps reading at one fixed ("pinned") revision. Counting, filtering and most
//! sorting need only the index, so the reader requests rows only for the key-values that it returns. Only sorting by
//! value needs the rows of all candidates.

mod request;

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

pub(crate) use self::request::is_cut_before_sorting;
use self::request::{Request, SortKey};
use crate::command::Range;
use crate::index::{Index, Keys, Seen};
use crate::lists::List;
use crate::machine::Machine;
use crate::outcome::{RangeOutcome, Rejection};
use crate::row::{KeyValue, Revision};
use crate::span::Span;

/// What the caller must do after one step of a `RangeReader`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Chunk {
    /// Pass the rows at these revisions to [`RangeReader::accept`] in this order.
    Rows(Vec<Revision>),
    /// Call the reader again; this step needs no rows.
    Again,
    /// The reader needs no further steps. Pass any rows that it requested and has not received to `accept`, then call
    /// [`RangeReader::finish`].
    Done,
}

#[derive(Debug)]
pub struct RangeReader {
    request: Request,
    pinned: i64,
    /// The last change that the reader sees. It is later than `pinned` only between the writes of a transaction.
    last_seen: Revision,
    /// The part of the range whose keys are not visited yet; `None` after the last key.
    unwalked: Option<Span>,
    /// Number of keys in the range at revision `pinned`. `None` if the index cannot compute that number directly; the
    /// reader then counts the keys while it scans them.
    count: Option<i64>,
    /// `met` counts the keys scanned so far that exist at revision `pinned`. `passed` counts those among them that also
    /// match the request's revision filters.
    met: i64,
    passed: usize,
    /// Present if this read is a page of a list, and the index cannot compute its count. Boxed, because that is rare.
    page: Option<Box<Page>>,
    /// Selected key-values whose rows are not requested yet.
    picks: VecDeque<Pick>,
    /// The result so far; `None` for a row that is requested but not yet accepted.
    slots: Vec<Option<Arc<KeyValue>>>,
    /// Positions in `slots` of the requested rows.
    awaited: Vec<usize>,
    copied_key_bytes: usize,
}

#[derive(Debug, Clone)]
struct Page {
    span: Span,
    /// Once the page is full: the part of `span` that follows it, and the number of keys before that part.
    rest: Option<(Span, i64)>,
}

#[derive(Debug)]
struct Pick {
    seen: Seen,
    /// The key, if a keys-only read can be answered from the index alone. `None` if the row must be read.
    bare_key: Option<Bytes>,
}

impl RangeReader {
    pub fn new(machine: &Machine, range: &Range) -> Result<Self, Rejection> {
        let pinned = machine.readable(range.revision)?;
        let mut reader = Self::pinned_at(machine.index(), pinned, range);
        if reader.count.is_none() && reader.request.is_page() && !range.range_end.is_empty() {
            let span = Span::new(&range.key, &range.range_end);
            reader.count = machine.index().page_counts().get(pinned, &span);
            reader.page = Some(Box::new(Page { span, rest: None }));
        }
        Ok(reader)
    }

    pub(crate) fn pinned_at(index: &Index, pinned: i64, range: &Range) -> Self {
        let span = Span::new(&range.key, &range.range_end);
        let request = Request::new(range);
        // The walk counts a single key faster than the index does.
        let count = if range.range_end.is_empty() { None } else { index.count_at(pinned, &span) };
        let is_counted = request.count_only && count.is_some();
        Self {
            request,
            pinned,
            last_seen: Revision { main: pinned, sub: i64::MAX },
            unwalked: (!is_counted).then_some(span),
            count,
            met: 0,
            passed: 0,
            page: None,
            picks: VecDeque::new(),
            slots: Vec::new(),
            awaited: Vec::new(),
            copied_key_bytes: 0,
        }
    }

    /// Reads the state that an operation of a transaction has seen. Unlike [`Self::new`], this accepts a compacted
    /// revision as long as its rows exist.
    pub fn of_list(machine: &Machine, list: &List) -> Result<Self, Rejection> {
        let List { ref range, unseen, count } = *list;
        let pinned = if range.revision > 0 { range.revision } else { unseen.main - 1 };
        machine.visible(pinned)?;
        let mut reader = Self { count, ..Self::pinned_at(machine.index(), pinned, range) };
        if range.revision <= 0 {
            reader.last_seen = Revision { sub: unseen.sub - 1, ..unseen };
        }
        Ok(reader)
    }

    /// A reader of the same keys that ignores `keys_only`. Call this before the first step.
    #[must_use]
    pub fn with_values(&self) -> Self {
        assert_eq!(self.met, 0, "the reader has begun");
        let (mut request, unwalked) = (self.request, self.unwalked.clone());
        request.keys_only = false;
        let (picks, slots, awaited) = Default::default();
        Self { request, unwalked, page: self.page.clone(), picks, slots, awaited, ..*self }
    }

    /// The pinned revision. Compaction must keep the rows that are visible at this revision until the reader has
    /// finished.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.pinned
    }

    /// Visits at most `keys_max` keys and requests at most `keys_max` rows.
    ///
    /// Fails if the pinned revision is not readable any more, because it was compacted or a snapshot replaced the
    /// machine.
    pub fn next(&mut self, machine: &Machine, keys_max: usize) -> Result<Chunk, Rejection> {
        machine.visible(self.pinned)?;
        Ok(self.step(machine.index(), keys_max))
    }

    pub(crate) fn step(&mut self, index: &Index, keys_max: usize) -> Chunk {
        assert!(keys_max > 0, "keys_max must be positive to make progress");
        if let Some(span) = self.unwalked.take() {
            self.unwalked = self.walk(index, span, keys_max);
            if self.unwalked.is_none() {
                self.order_picks();
                self.count_next_page(index);
            }
        }
        let wanted = if self.unwalked.is_none() || !self.request.is_sorted_by_index() {
            self.ask(keys_max)
        } else {
            Vec::new()
        };
        match (wanted.is_empty(), self.is_done()) {
            (false, _) => Chunk::Rows(wanted),
            (true, false) => Chunk::Again,
            (true, true) => Chunk::Done,
        }
    }

    /// Gives the reader the rows that it has requested with `Chunk::Rows` since the last `accept`, in the same order.
    pub fn accept(&mut self, rows: Vec<Arc<KeyValue>>) {
        assert_eq!(rows.len(), self.awaited.len(), "not the rows that were asked for");
        for (slot, row) in std::mem::take(&mut self.awaited).into_iter().zip(rows) {
            assert!(
                row.mod_revision <= self.last_seen.main,
                "row of revision {} in a read at {:?}",
                row.mod_revision,
                self.last_seen
            );
            self.slots[slot] =
                Some(if self.request.drops_values_early() { bare(&row) } else { row });
        }
    }

    /// The result. Call this only after [`Chunk::Done`].
    #[must_use]
    pub fn finish(self) -> RangeOutcome {
        let RangeOutcome { more, count, .. } = self.totals();
        assert!(self.awaited.is_empty(), "{} rows were not accepted", self.awaited.len());
        let mut kvs: Vec<_> = self.slots.into_iter().flatten().collect();
        self.request.sort_by_value(&mut kvs);
        if let Some(limit) = self.request.limit {
            kvs.truncate(limit);
        }
        if self.request.keys_only && !self.request.drops_values_early() {
            kvs = kvs.iter().map(|kv| bare(kv)).collect();
        }
        RangeOutcome { kvs, more, count }
    }

    /// Whether the key-values of the result are exactly the requested rows, in the same order. The caller may then keep
    /// the rows, and call [`Self::totals`] instead of `accept` and `finish`.
    #[must_use]
    pub fn returns_rows_as_they_are(&self) -> bool {
        !self.request.keys_only && !self.request.is_sorted_by_value()
    }

    /// The result without its key-values. Call this only after [`Chunk::Done`].
    #[must_use]
    pub fn totals(&self) -> RangeOutcome {
        assert!(self.is_done(), "the range at {} is not read to its end", self.pinned);
        RangeOutcome {
            kvs: Vec::new(),
            more: self.has_more(),
            count: self.count.unwrap_or(self.met),
        }
    }

    /// The number of keys that take memory in the reader.
    #[must_use]
    pub fn selected_count(&self) -> usize {
        self.picks.len() + self.slots.len()
    }

    /// The size of the selected keys if the result has no values, and otherwise 0.
    #[must_use]
    pub fn copied_key_bytes(&self) -> usize {
        self.copied_key_bytes
    }

    fn is_done(&self) -> bool {
        self.unwalked.is_none() && self.picks.is_empty()
    }

    /// Visits at most `keys_max` keys of `span`. Returns the part that is left; `None` means that the walk has ended.
    fn walk(&mut self, index: &Index, span: Span, keys_max: usize) -> Option<Span> {
        // Deleted keys can be skipped only if nothing was written after the pinned revision. After a later write, a key
        // that is deleted now may have existed at the pinned revision.
        let keys = if index.newest() <= self.pinned { Keys::Live } else { Keys::All };
        let direction = self.request.direction();
        let mut looked_at = 0;
        let mut last: Option<&[u8]> = None;
        let mut is_over = false;
        let _ = index.walk(&span, keys, direction, &mut |key, history| {
            if looked_at == keys_max {
                return ControlFlow::Break(());
            }
            looked_at += 1;
            last = Some(key);
            if let Some(seen) = history.seen_at(self.last_seen) {
                is_over = self.meet(key, seen);
            }
            if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        assert!(looked_at <= keys_max, "a step visits {looked_at} of {keys_max} keys");
        match last {
            Some(last) if looked_at == keys_max && !is_over => {
                Some(self.request.behind(span, last))
            }
            _ => None,
        }
    }

    /// Counts a visible key, and selects it if it belongs to the result. Returns true if the walk can end.
    fn meet(&mut self, key: &[u8], seen: Seen) -> bool {
        self.met += 1;
        if self.request.count_only || !self.request.passes(&seen) {
            return false;
        }
        self.passed += 1;
        let Some(picks_max) = self.request.picks_max() else {
            self.pick(key, seen);
            return false;
        };
        if self.passed <= picks_max {
            self.pick(key, seen);
            if let Some(page) = self.page.as_mut().filter(|_| self.passed == picks_max) {
                page.rest = Some((self.request.behind(page.span.clone(), key), self.met));
            }
            return false;
        }
        // This key exceeds the limit, so the response will have `more` set. Stop scanning if the total `count` is
        // already known; if not, the remaining keys must still be counted.
        self.count.is_some()
    }

    fn pick(&mut self, key: &[u8], seen: Seen) {
        self.copied_key_bytes += if self.request.keys_only { key.len() } else { 0 };
        let is_known = self.request.drops_values_early() && seen.lease.is_some();
        let bare_key = is_known.then(|| Bytes::copy_from_slice(key));
        self.picks.push_back(Pick { seen, bare_key });
    }

    /// Stores the number of remaining keys, so that the next page need not count them.
    fn count_next_page(&mut self, index: &Index) {
        let Some(page) = self.page.take() else { return };
        let count = self.count.unwrap_or(self.met);
        let rest = page.rest.filter(|_| self.has_more()).map(|(span, met)| (span, count - met));
        index.page_counts().advance(self.pinned, (page.span, count), rest);
    }

    fn has_more(&self) -> bool {
        !self.request.count_only && self.request.limit.is_some_and(|limit| self.passed > limit)
    }

    /// Sorts the selected keys and applies the limit, if the sort target is a field that the index stores.
    fn order_picks(&mut self) {
        let Some(sort_key) = self.request.sort_key_in_index() else { return };
        let value = |pick: &Pick| match sort_key {
            SortKey::Version => pick.seen.version,
            SortKey::Create => pick.seen.create_revision,
            SortKey::Mod => pick.seen.revision.main,
        };
        let picks = self.picks.make_contiguous();
        if self.request.is_descending {
            picks.sort_by_key(|pick| Reverse(value(pick)));
        } else {
            picks.sort_by_key(value);
        }
        if let Some(limit) = self.request.limit {
            self.picks.truncate(limit);
        }
    }

    /// Adds the next selected key-values to the result. Returns the rows that must be read for them.
    fn ask(&mut self, rows_max: usize) -> Vec<Revision> {
        let mut wanted = Vec::new();
        while wanted.len() < rows_max
            && let Some(Pick { seen, bare_key }) = self.picks.pop_front()
        {
            match (bare_key, seen.lease) {
                (Some(key), Some(lease)) => self.slots.push(Some(Arc::new(KeyValue {
                    key,
                    value: Bytes::new(),
                    create_revision: seen.create_revision,
                    mod_revision: seen.revision.main,
                    version: seen.version,
                    lease,
                }))),
                _ => {
                    self.awaited.push(self.slots.len());
                    self.slots.push(None);
                    wanted.push(seen.revision);
                }
            }
        }
        wanted
    }
}

/// A row's key and value share one buffer, so only a copy of the key lets the value be freed.
fn bare(kv: &KeyValue) -> Arc<KeyValue> {
    Arc::new(KeyValue { key: Bytes::copy_from_slice(&kv.key), value: Bytes::new(), ..*kv })
}
