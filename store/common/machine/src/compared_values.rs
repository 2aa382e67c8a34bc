//! Lets a transaction compare the values of a whole range without holding them in memory.
//!
//! A comparison only asks whether a value is below, at or above a target. So all values between two neighbouring
//! targets can be replaced by one shared value.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::command::{Compare, CompareTarget, Txn, TxnOp};
use crate::row::{KeyValue, Row};

#[derive(Debug)]
pub struct ComparedValues {
    /// The sorted targets, each with the smallest value above it.
    targets: Vec<(Bytes, Bytes)>,
    /// Puts with `ignore_value` need the real values of these keys.
    kept_keys: BTreeSet<Bytes>,
}

impl ComparedValues {
    /// `None` unless the transaction compares the values of a range, and returns no key-values.
    #[must_use]
    pub fn of(txn: &Txn) -> Option<Self> {
        if !txn.compares_range_of_values() {
            return None;
        }
        let mut kept_keys = BTreeSet::new();
        for op in txn.operations() {
            match op {
                _ if op.listed_range().is_some() => return None,
                TxnOp::Put(put) if put.ignore_value => _ = kept_keys.insert(put.key.clone()),
                _ => {}
            }
        }
        let mut targets = BTreeSet::new();
        add_targets(txn, &mut targets);
        let with_next = |target: &Bytes| (target.clone(), [&target[..], &[0]].concat().into());
        Some(Self { targets: targets.into_iter().map(with_next).collect(), kept_keys })
    }

    /// A row that gives the transaction the same outcome as `row`. `None` if the transaction needs the row itself.
    #[must_use]
    pub fn substitute(&self, row: &Row) -> Option<Row> {
        let Row::Value(kv) = row else { return None };
        if self.kept_keys.contains(&kv.key) {
            return None;
        }
        let reached = self.targets.partition_point(|(target, _)| *target <= kv.value);
        let value = match self.targets[..reached].last() {
            None => Bytes::new(),
            Some((target, _)) if *target == kv.value => target.clone(),
            Some((_, next)) => next.clone(),
        };
        Some(Row::Value(Arc::new(KeyValue { key: Bytes::new(), value, ..**kv })))
    }
}

impl Txn {
    /// Whether a comparison needs the values of a range of keys, in any branch.
    #[must_use]
    pub fn compares_range_of_values(&self) -> bool {
        let is_one = |it: &Compare| target(it).is_some() && !it.range_end.is_empty();
        self.compare.iter().any(is_one) || nested(self).any(Self::compares_range_of_values)
    }
}

fn add_targets<'a>(txn: &'a Txn, targets: &mut BTreeSet<&'a Bytes>) {
    targets.extend(txn.compare.iter().filter_map(target));
    nested(txn).for_each(|nested| add_targets(nested, targets));
}

fn target(compare: &Compare) -> Option<&Bytes> {
    if let CompareTarget::Value(value) = &compare.target { Some(value) } else { None }
}

fn nested(txn: &Txn) -> impl Iterator<Item = &Txn> {
    let all = txn.success.iter().chain(&txn.failure);
    all.filter_map(|op| if let TxnOp::Txn(nested) = op { Some(nested) } else { None })
}
