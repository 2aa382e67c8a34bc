//! Estimates from a request how much memory it needs.

use bytes::Bytes;
use detcd_machine::{
    Command, DELETION_BYTES, DeleteRange, Machine, Range, RangeReader, SortTarget, Txn, TxnOp,
};

/// A request may return this many single keys directly.
const FEW_VALUES: usize = 4;
/// The length of deleted keys is estimated from the first ones.
const SAMPLED_KEYS: usize = 100;

/// Whether the command could return, compare or delete more than a few keys.
pub(super) fn is_large(command: &Command) -> bool {
    match command {
        Command::DeleteRange(delete) => !delete.range_end.is_empty(),
        Command::Txn(txn) => is_large_txn(txn),
        _ => false,
    }
}

pub(super) fn is_large_txn(txn: &Txn) -> bool {
    txn.compares_range_of_values() || values(txn) > FEW_VALUES
}

/// Whether the response could contain a value.
pub(super) fn returns_values(command: &Command) -> bool {
    match command {
        Command::Put(put) => put.prev_kv,
        Command::DeleteRange(delete) => delete.prev_kv,
        Command::Txn(txn) => values(txn) > 0,
        _ => false,
    }
}

/// The number of keys that the operations of both branches read or delete. A range counts as too many.
fn values(txn: &Txn) -> usize {
    let is_one = |range: &Range| {
        range.range_end.is_empty() || range.limit == 1 && range.sort_target != SortTarget::Value
    };
    let of_operation = |op: &TxnOp| match op {
        TxnOp::Range(range) if range.count_only => 0,
        TxnOp::Range(range) if is_one(range) => 1,
        TxnOp::Put(put) => usize::from(put.prev_kv || put.ignore_value),
        TxnOp::DeleteRange(delete) if delete.range_end.is_empty() => delete.prev_kv.into(),
        TxnOp::Range(_) | TxnOp::DeleteRange(_) => FEW_VALUES + 1,
        TxnOp::Txn(nested) => values(nested),
    };
    txn.success.iter().chain(&txn.failure).map(of_operation).sum()
}

/// The memory that the deletions of the larger branch would take now. Overlapping deletions count twice.
pub(super) fn deletion_bytes(txn: &Txn, machine: &Machine) -> usize {
    branch_deletion_bytes(&txn.success, machine).max(branch_deletion_bytes(&txn.failure, machine))
}

fn branch_deletion_bytes(branch: &[TxnOp], machine: &Machine) -> usize {
    let of_operation = |op: &TxnOp| match op {
        TxnOp::DeleteRange(delete) => {
            let keys = machine.count_keys(&delete.key, &delete.range_end);
            keys * (DELETION_BYTES + mean_key_bytes(delete, machine))
        }
        TxnOp::Txn(nested) => deletion_bytes(nested, machine),
        TxnOp::Range(_) | TxnOp::Put(_) => 0,
    };
    branch.iter().map(of_operation).sum()
}

/// Replaces each branch whose deletions would take more than `bytes_max` with a read at a future revision. If the
/// comparisons choose such a branch, the transaction is rejected, and changes nothing.
pub(super) fn block_large_deletions(txn: &mut Txn, bytes_max: usize, machine: &Machine) {
    for branch in [&mut txn.success, &mut txn.failure] {
        for op in branch.iter_mut() {
            if let TxnOp::Txn(nested) = op {
                block_large_deletions(nested, bytes_max, machine);
            }
        }
        if branch_deletion_bytes(branch, machine) > bytes_max {
            let key = deleted_key(branch).expect("the branch deletes keys").clone();
            *branch = vec![TxnOp::Range(Range { key, revision: i64::MAX, ..Range::default() })];
        }
    }
}

/// A key for which the client probably has the permission.
fn deleted_key(branch: &[TxnOp]) -> Option<&Bytes> {
    branch.iter().find_map(|op| match op {
        TxnOp::DeleteRange(delete) => Some(&delete.key),
        TxnOp::Txn(nested) => deleted_key(&nested.success).or(deleted_key(&nested.failure)),
        TxnOp::Range(_) | TxnOp::Put(_) => None,
    })
}

fn mean_key_bytes(delete: &DeleteRange, machine: &Machine) -> usize {
    let (key, range_end) = (delete.key.clone(), delete.range_end.clone());
    let keys = Range { key, range_end, keys_only: true, ..Range::default() };
    let sample = RangeReader::new(machine, &keys).and_then(|mut reader| {
        reader.next(machine, SAMPLED_KEYS)?;
        Ok(reader.copied_key_bytes() / reader.selected_count().max(1))
    });
    sample.expect("the current revision is readable")
}
