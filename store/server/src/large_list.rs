//! Serves a transaction or a deletion whose result does not fit into memory.
//!
//! The request runs without its largest list of key-values. That list is then read from the history, in parts.
//! This is the last resort, because a compaction between the two steps leaves the client without an answer.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::response_op::Response;
use detcd_machine::{DeleteRange, Range, Txn, TxnOp};
use detcd_replica::{RangeError, Replica, Unavailable};
use detcd_runtime::Runtime;
use detcd_state::Delivery;
use detcd_transport::{Reply, exceeds_budget};
use tonic::Status;

use super::admission::Caller;
use super::error_mapping;
use super::range_reply::RangeReply;
use super::txn_reply::List;

/// Requests may wait for each other's memory, because each keeps the rest of its response while it reads its list.
const READ_LIMIT: Duration = Duration::from_secs(120);

/// A list that was taken out of a request.
pub(super) struct LargeList {
    /// The position of the operation in its branch.
    pub(super) position: usize,
    /// The memory that a read of the list holds.
    pub(super) held_bytes: usize,
    range: Range,
}

pub(super) fn is_too_large<T>(result: &Result<T, Status>) -> bool {
    result.as_ref().is_err_and(|status| status.message() == exceeds_budget().message())
}

pub(super) fn has_list(txn: &Txn) -> bool {
    [&txn.success, &txn.failure].into_iter().any(|branch| candidates(branch).next().is_some())
}

/// The lists that one revision shows. No revision shows the state between two writes of a transaction.
fn candidates(branch: &[TxnOp]) -> impl Iterator<Item = (usize, Range)> {
    let only_read = |ops: &[TxnOp]| ops.iter().all(|op| matches!(op, TxnOp::Range(_)));
    branch.iter().enumerate().filter_map(move |(position, op)| {
        let (before, after) = branch.split_at(position);
        let range = match op {
            TxnOp::Range(range) if !range.range_end.is_empty() && !range.count_only => {
                (range.revision > 0 || only_read(before) || only_read(after))
                    .then(|| range.clone())?
            }
            TxnOp::DeleteRange(DeleteRange { key, range_end, prev_kv: true })
                if only_read(before) =>
            {
                Range { key: key.clone(), range_end: range_end.clone(), ..Range::default() }
            }
            _ => return None,
        };
        Some((position, range))
    })
}

impl LargeList {
    /// Takes the largest list that the caller can read now out of `branch`.
    pub(super) async fn take<R: Runtime>(
        branch: &mut [TxnOp],
        replica: &Replica<R>,
        Caller { by, account, .. }: &Caller,
    ) -> Result<Option<Self>, Error> {
        let mut sizes = Vec::new();
        for (position, range) in Vec::from_iter(candidates(branch)) {
            match replica.range_for(by, &range, account, Delivery::InParts).await {
                Ok(read) => {
                    let list = Self { position, held_bytes: read.charge.bytes(), range };
                    sizes.push((RangeReply::new(None, read).size(), list));
                }
                Err(
                    RangeError::Rejected(_) | RangeError::Unavailable(Unavailable::TooManyRequests),
                ) => {}
                Err(error) => return Err(error_mapping::range(error)),
            }
        }
        let Some((_, largest)) = sizes.into_iter().max_by_key(|(size, _)| *size) else {
            return Ok(None);
        };
        match &mut branch[largest.position] {
            TxnOp::Range(range) => range.count_only = true,
            TxnOp::DeleteRange(delete) => delete.prev_kv = false,
            TxnOp::Put(_) | TxnOp::Txn(_) => unreachable!("these operations have no list"),
        }
        Ok(Some(largest))
    }

    /// Reads the fields that complete the operation's `response`. [`Self::take`] has checked the permission.
    pub(super) async fn read<R: Runtime>(
        self,
        response: &mut Response,
        replica: &Replica<R>,
        caller: &Caller,
    ) -> Result<List, Error> {
        let Self { position, range, .. } = self;
        let read_at = async |seen| {
            let revision = if range.revision > 0 { range.revision } else { seen };
            let range = Range { revision, ..range };
            let read = replica.state().range_for(&range, &caller.account, Delivery::InParts);
            // The request has taken effect, so the error must not look like a refusal.
            R::timeout(READ_LIMIT, read).await.ok().and_then(Result::ok).ok_or(Error::Timeout)
        };
        let fields = match response {
            Response::ResponseRange(counted) => {
                let header = std::mem::take(counted).header;
                RangeReply::new(header, read_at(header.unwrap_or_default().revision).await?)
            }
            Response::ResponseDeleteRange(deletion) => {
                let after = deletion.header.unwrap_or_default().revision;
                RangeReply::prev_kvs(read_at(after - i64::from(deletion.deleted > 0)).await?)
            }
            Response::ResponsePut(_) | Response::ResponseTxn(_) => return Err(Error::Timeout),
        };
        Ok(List { position, fields })
    }
}
