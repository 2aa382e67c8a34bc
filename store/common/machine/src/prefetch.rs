//! Finds the rows that a command needs, so that the caller can load them before the command is applied.

use std::cell::LazyCell;

use bytes::Bytes;

use crate::command::{
    Command, Compare, CompareTarget, DeleteRange, Put, Range, SortTarget, Txn, TxnOp,
};
use crate::machine::Machine;
use crate::reader::{Chunk, RangeReader, is_cut_before_sorting};
use crate::row::Revision;
use crate::span::Span;

impl Machine {
    /// The revisions of the rows that [`apply`](Self::apply) may read for `command`, sorted and without duplicates.
    /// They include the rows for both branches of a transaction, although only one branch is executed. The result is
    /// valid only until another command is applied.
    #[must_use]
    pub fn rows_needed(&self, command: &Command) -> Vec<Revision> {
        let mut rows = match command {
            Command::Put(put) => self.rows_of_put(put),
            Command::DeleteRange(delete) => self.rows_of_delete(delete),
            Command::Txn(txn) => {
                let mut rows = Vec::new();
                let touched = LazyCell::new(|| self.keys_touched(txn));
                self.rows_of_txn(txn, &|| *touched, &mut rows);
                rows
            }
            // A revocation deletes keys without reading their values.
            Command::Lease(_) => Vec::new(),
            Command::Compact(_)
            | Command::SetMember(_)
            | Command::Auth(_)
            | Command::Alarm(_)
            | Command::Cluster(_) => Vec::new(),
        };
        rows.sort_unstable();
        rows.dedup();
        rows
    }

    fn rows_of_put(&self, put: &Put) -> Vec<Revision> {
        let needs_value = put.prev_kv || put.ignore_value;
        let current = if needs_value { self.index().latest(&put.key) } else { None };
        current.map(|seen| seen.revision).into_iter().collect()
    }

    fn rows_of_delete(&self, delete: &DeleteRange) -> Vec<Revision> {
        if !delete.prev_kv {
            return Vec::new();
        }
        self.rows_within(&delete.key, &delete.range_end)
    }

    fn rows_of_compare(&self, compare: &Compare) -> Vec<Revision> {
        match compare.target {
            CompareTarget::Value(_) => self.rows_within(&compare.key, &compare.range_end),
            CompareTarget::Version(_)
            | CompareTarget::CreateRevision(_)
            | CompareTarget::ModRevision(_)
            | CompareTarget::Lease(_) => Vec::new(),
        }
    }

    fn rows_within(&self, key: &Bytes, range_end: &Bytes) -> Vec<Revision> {
        self.index().latest_in(key, range_end).iter().map(|seen| seen.revision).collect()
    }

    fn rows_of_txn(&self, txn: &Txn, touched: &dyn Fn() -> i64, rows: &mut Vec<Revision>) {
        for compare in &txn.compare {
            rows.extend(self.rows_of_compare(compare));
            // Many comparisons may cover the same large range.
            if !compare.range_end.is_empty() {
                rows.sort_unstable();
                rows.dedup();
            }
        }
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                TxnOp::Range(range) => rows.extend(self.rows_of_range(range, touched)),
                TxnOp::Put(put) => rows.extend(self.rows_of_put(put)),
                TxnOp::DeleteRange(delete) => rows.extend(self.rows_of_delete(delete)),
                TxnOp::Txn(nested) => self.rows_of_txn(nested, touched, rows),
            }
        }
    }

    /// The rows that a read inside a transaction may need. Earlier operations of the transaction may put or delete up
    /// to `touched` keys. Each such write can push one key out of a limited result and let the next key in, whatever
    /// the sort order and filters. So this function raises the limit by `touched`.
    fn rows_of_range(&self, range: &Range, touched: &dyn Fn() -> i64) -> Vec<Revision> {
        let mut range = range.clone();
        // A `keys_only` response includes each key's lease, but the index knows the lease only for a key's newest
        // version. A read at an explicit revision may return older versions, so it needs their rows. This holds even
        // for the current revision, because the transaction may overwrite a key before the read.
        range.keys_only &= range.revision <= 0;
        if range.limit > 0 {
            range.limit = range.limit.saturating_add(touched());
            if is_cut_before_sorting(&range) {
                // For this request, etcd takes the first `limit` + 1 keys in key order and sorts only those. Earlier
                // writes of the transaction may change which of them are returned, so load the rows of all of them.
                range.limit = range.limit.saturating_add(1);
                range.keys_only &= range.sort_target != SortTarget::Value;
                range.sort_target = SortTarget::Key;
            }
        }
        let Ok(mut reader) = RangeReader::new(self, &range) else { return Vec::new() };
        match reader.step(self.index(), usize::MAX) {
            Chunk::Rows(revisions) => revisions,
            Chunk::Again | Chunk::Done => Vec::new(),
        }
    }

    /// The maximum number of keys that the transaction can put or delete, counting both branches.
    fn keys_touched(&self, txn: &Txn) -> i64 {
        let touched = |op: &TxnOp| match op {
            TxnOp::Range(_) => 0,
            TxnOp::Put(_) => 1,
            TxnOp::DeleteRange(delete) => {
                let span = Span::new(&delete.key, &delete.range_end);
                i64::try_from(self.index().count(&span)).expect("a count fits in i64")
            }
            TxnOp::Txn(nested) => self.keys_touched(nested),
        };
        txn.success.iter().chain(&txn.failure).map(touched).sum()
    }
}
