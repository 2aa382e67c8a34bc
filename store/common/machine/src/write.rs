//! Executes one write request. All changes of the request share one main revision.
//!
//! The request has already been checked, so no operation can fail and no rollback is needed.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::command::{DeleteRange, Put, Range};
use crate::index::{Direction, Index, Keys, Seen};
use crate::lease::LeaseTable;
use crate::outcome::{Change, DeleteRangeOutcome, Event, EventKind, PutOutcome, RangeOutcome};
use crate::reader::{Chunk, RangeReader};
use crate::row::{KeyValue, Revision, Row, Rows};
use crate::span::Span;

/// The revision, the digest and the removal of a lease can follow the rows of a write.
const META_CHANGES: usize = 3;
/// A deletion looks up this many keys at a time.
const DELETION_STEP_KEYS: usize = 1024;
/// The memory that a deleted key takes until its commit, besides a copy of the key: its event, its change, its
/// tombstone, and its entry in the index.
pub const DELETION_BYTES: usize = 600;

pub(crate) struct Write<'a> {
    index: &'a mut Index,
    leases: &'a mut LeaseTable,
    rows: &'a dyn Rows,
    /// The store's revision before the request.
    before: i64,
    effects: Effects,
}

#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) events: Vec<Event>,
    /// New rows. The index of a row in this list is its sub revision.
    pub(crate) changes: Vec<Change>,
    /// Changes of metadata, such as the removal of a lease.
    pub(crate) others: Vec<Change>,
}

impl<'a> Write<'a> {
    pub(crate) fn new(
        index: &'a mut Index,
        leases: &'a mut LeaseTable,
        rows: &'a dyn Rows,
        before: i64,
    ) -> Self {
        Self { index, leases, rows, before, effects: Effects::default() }
    }

    pub(crate) fn into_effects(self) -> Effects {
        self.effects
    }

    pub(crate) fn put(&mut self, put: &Put) -> PutOutcome {
        let revision = self.next_revision();
        let (current, seen) =
            self.index.put(&put.key, revision, (!put.ignore_lease).then_some(put.lease));
        let needs_value = put.prev_kv || put.ignore_value;
        let previous = current.filter(|_| needs_value).map(|current| self.value(current.revision));
        let value = match &previous {
            Some(previous) if put.ignore_value => &previous.value,
            _ => &put.value,
        };
        let lease = lease_of(Some(&seen));
        self.leases.attach(&put.key, lease_of(current.as_ref()), lease);
        let Seen { create_revision, version, .. } = seen;
        let prev = current.filter(|_| create_revision < revision.main);
        let prev = prev.and_then(|current| self.before_this_write(&put.key, &current));
        let kv = Arc::new(KeyValue {
            create_revision,
            mod_revision: revision.main,
            version,
            lease,
            ..KeyValue::of_request(&put.key, value)
        });
        self.record(EventKind::Put, Row::Value(kv.clone()), kv, prev);
        PutOutcome { prev_kv: previous.filter(|_| put.prev_kv) }
    }

    pub(crate) fn delete_range(&mut self, delete: &DeleteRange) -> DeleteRangeOutcome {
        let mut rest = Span::new(&delete.key, &delete.range_end);
        let (count, mut prev_kvs) = (self.index.count(&rest), Vec::new());
        self.reserve(count);
        for left in (1..=count).rev().step_by(DELETION_STEP_KEYS) {
            let step = first_live_keys(self.index, &rest, left.min(DELETION_STEP_KEYS));
            if left > step.len() {
                rest = rest.after(&step.last().expect("the keys were counted").0);
            }
            for (key, seen) in step {
                prev_kvs.extend(delete.prev_kv.then(|| self.value(seen.revision)));
                self.delete(key, &seen);
            }
        }
        DeleteRangeOutcome { deleted: i64::try_from(count).expect("a count fits"), prev_kvs }
    }

    /// Deletes live keys.
    pub(crate) fn delete_keys(&mut self, keys: impl ExactSizeIterator<Item = Bytes>) {
        self.reserve(keys.len());
        for key in keys {
            let seen = self.index.latest(&key).expect("the key is alive");
            self.delete(key, &seen);
        }
    }

    /// Allocates the lists once. Growing them would need more memory, because the allocator frees old buffers late.
    fn reserve(&mut self, rows: usize) {
        self.effects.changes.reserve(rows + META_CHANGES);
        self.effects.events.reserve(rows);
    }

    fn delete(&mut self, key: Bytes, seen: &Seen) {
        let revision = self.next_revision();
        let prev = self.before_this_write(&key, seen);
        self.leases.attach(&key, lease_of(Some(seen)), 0);
        self.index.delete(&key, revision);
        // The event of a deletion contains only the key and the revision.
        let kv = KeyValue { key: key.clone(), mod_revision: revision.main, ..KeyValue::default() };
        self.record(EventKind::Delete, Row::Tombstone { key }, Arc::new(kv), prev);
    }

    /// Executes a read inside a transaction. It sees the earlier writes of the transaction, unless it asks for an older
    /// revision.
    pub(crate) fn range(&self, range: &Range) -> RangeOutcome {
        read_range(self.index, range, |revision| self.value(revision))
    }

    fn next_revision(&self) -> Revision {
        let sub = i64::try_from(self.effects.changes.len()).expect("a count fits");
        Revision { main: self.before + 1, sub }
    }

    /// The revision that `key` had before this request. All of the request's events for this key use it as their
    /// `prev_kv`.
    fn before_this_write(&self, key: &Bytes, current: &Seen) -> Option<Revision> {
        if current.revision.main <= self.before {
            return Some(current.revision);
        }
        // This request has already changed the key. Its first event for the key recorded the revision from before the
        // request, so reuse that. A linear search is enough, because few requests change a key twice.
        self.effects.events.iter().find(|event| event.kv.key == *key)?.prev
    }

    fn record(&mut self, kind: EventKind, row: Row, kv: Arc<KeyValue>, prev: Option<Revision>) {
        let revision = self.next_revision();
        self.effects.changes.push(Change::Put { revision, row });
        self.effects.events.push(Event { kind, kv, prev });
    }

    /// The key-value at `revision`, which this request may have just written.
    fn value(&self, revision: Revision) -> Arc<KeyValue> {
        if revision.main <= self.before {
            return stored_value(self.rows, revision);
        }
        let own = usize::try_from(revision.sub).ok().and_then(|at| self.effects.changes.get(at));
        match own {
            Some(Change::Put { row: Row::Value(kv), .. }) => kv.clone(),
            other => panic!("no value of this write at {revision:?}: {other:?}"),
        }
    }
}

/// The lease of a key's newest key-value; 0 if there is no lease or no key.
fn lease_of(latest: Option<&Seen>) -> i64 {
    latest.map_or(0, |seen| seen.lease.expect("the newest revision's lease is known"))
}

/// Reads a whole range at once. The caller must have checked that the revision is readable.
pub(crate) fn read_range(
    index: &Index,
    range: &Range,
    value: impl Fn(Revision) -> Arc<KeyValue>,
) -> RangeOutcome {
    let pinned = if range.revision > 0 { range.revision } else { index.newest() };
    assert!(pinned <= index.newest(), "read at {pinned} was not checked");
    let mut reader = RangeReader::pinned_at(index, pinned, range);
    loop {
        match reader.step(index, usize::MAX) {
            Chunk::Rows(revisions) => reader.accept(revisions.into_iter().map(&value).collect()),
            Chunk::Again => {}
            Chunk::Done => return reader.finish(),
        }
    }
}

/// Returns the key-value at a revision that was found in the index. Panics if the row is missing, because a member must
/// not answer from an inconsistent state.
pub(crate) fn stored_value(rows: &dyn Rows, revision: Revision) -> Arc<KeyValue> {
    match rows.row(revision) {
        Some(Row::Value(kv)) => {
            assert_eq!(kv.mod_revision, revision.main, "row of another revision at {revision:?}");
            kv
        }
        other => panic!("no value at {revision:?}: {other:?}"),
    }
}

fn first_live_keys(index: &Index, span: &Span, count: usize) -> Vec<(Bytes, Seen)> {
    let mut live = Vec::with_capacity(count);
    let _ = index.walk(span, Keys::Live, Direction::Ascending, &mut |key, history| {
        live.extend(history.latest().map(|seen| (Bytes::copy_from_slice(key), seen)));
        if live.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    live
}
