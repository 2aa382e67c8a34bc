//! Separates a transaction from its lists: the key-values that its operations return.
//!
//! Lists change nothing, and the history has every state that a transaction passes through. So a transaction can be
//! applied without its lists, which are then read like any other range.

use crate::command::{DeleteRange, Put, Range, Txn, TxnOp};
use crate::outcome::{Outcome, TxnOutcome};
use crate::row::Revision;

/// The read that completes the outcome of one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct List {
    pub range: Range,
    /// The first change that the operation did not see.
    pub(crate) unseen: Revision,
    /// The number of keys in the range, if the outcome tells it.
    pub(crate) count: Option<i64>,
}

impl TxnOp {
    /// The range whose key-values the operation returns. A write returns them as they were before.
    #[must_use]
    pub fn listed_range(&self) -> Option<Range> {
        match self {
            Self::Range(range) if !range.count_only => Some(range.clone()),
            Self::Put(Put { key, prev_kv: true, .. }) => {
                Some(Range { key: key.clone(), ..Range::default() })
            }
            Self::DeleteRange(DeleteRange { key, range_end, prev_kv: true }) => {
                Some(Range { key: key.clone(), range_end: range_end.clone(), ..Range::default() })
            }
            Self::Range(_) | Self::Put(_) | Self::DeleteRange(_) | Self::Txn(_) => None,
        }
    }

    /// The operation with the same effect, errors and counts, which returns no key-values. It may need fewer
    /// permissions.
    #[must_use]
    pub fn without_lists(&self) -> Self {
        match self {
            Self::Range(range) => Self::Range(Range { count_only: true, ..range.clone() }),
            Self::Put(put) => Self::Put(Put { prev_kv: false, ..put.clone() }),
            Self::DeleteRange(delete) => {
                Self::DeleteRange(DeleteRange { prev_kv: false, ..delete.clone() })
            }
            Self::Txn(txn) => Self::Txn(txn.without_lists()),
        }
    }
}

impl Txn {
    /// See [`TxnOp::without_lists`].
    #[must_use]
    pub fn without_lists(&self) -> Self {
        let [success, failure] = [&self.success, &self.failure]
            .map(|branch| branch.iter().map(TxnOp::without_lists).collect());
        Self { compare: self.compare.clone(), success, failure }
    }

    /// One element for each executed read, put and deletion, in their order. `outcome` and `revision` are the result
    /// of [`Self::without_lists`].
    #[must_use]
    pub fn lists(&self, outcome: &TxnOutcome, revision: i64) -> Vec<Option<List>> {
        let mut executed = Vec::new();
        self.add_executed(outcome, &mut executed);
        let has_written = executed.iter().any(|(_, outcome)| changes(outcome) > 0);
        let mut unseen = Revision { main: revision + i64::from(!has_written), sub: 0 };
        let list = |(op, outcome): (&TxnOp, &Outcome)| {
            let count = match outcome {
                Outcome::Range(range) => Some(range.count),
                Outcome::DeleteRange(deletion) => Some(deletion.deleted),
                _ => None,
            };
            let list = op.listed_range().map(|range| List { range, unseen, count });
            unseen.sub += changes(outcome);
            list
        };
        executed.into_iter().map(list).collect()
    }

    fn add_executed<'a>(
        &'a self,
        outcome: &'a TxnOutcome,
        executed: &mut Vec<(&'a TxnOp, &'a Outcome)>,
    ) {
        let branch = if outcome.succeeded { &self.success } else { &self.failure };
        for pair in branch.iter().zip(&outcome.responses) {
            match pair {
                (TxnOp::Txn(nested), Outcome::Txn(outcome)) => {
                    nested.add_executed(outcome, executed);
                }
                pair => executed.push(pair),
            }
        }
    }
}

fn changes(outcome: &Outcome) -> i64 {
    match outcome {
        Outcome::Put(_) => 1,
        Outcome::DeleteRange(deletion) => deletion.deleted,
        _ => 0,
    }
}
