//! Keeps clients from triggering known bugs of etcd, in a test whose subject is not etcd.

use super::Version;
use crate::history::{RangeRequest, Request, RequestOp, SortTarget, TxnRequest};

/// In earlier releases, a requested progress notification can overtake events.
pub(super) fn reports_progress_in_order(etcd: Version) -> bool {
    etcd >= Version::new(3, 5, 8)
}

pub(super) fn avoid(etcd: Version, request: &mut Request) {
    match request {
        Request::Range(range) => avoid_in_range(etcd, range),
        Request::Txn(txn) => avoid_in_txn(etcd, txn),
        // Watches miss a deletion at the compacted revision.
        Request::Compact(compact) if etcd < Version::new(3, 5, 18) => compact.revision = 1,
        _ => {}
    }
}

fn avoid_in_range(etcd: Version, range: &mut RangeRequest) {
    // Go's sort is not stable, but the model demands that ties stay in key order.
    range.sort_target = SortTarget::Key;
    // From 3.7 on, such a read omits the lease.
    range.keys_only &= etcd < Version::new(3, 7, 0);
}

fn avoid_in_txn(etcd: Version, txn: &mut TxnRequest) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match op {
            RequestOp::Range(range) => {
                avoid_in_range(etcd, range);
                // Members disagree after a transaction that reads a future or compacted revision.
                if etcd < Version::new(3, 7, 0) {
                    range.revision = 0;
                }
            }
            RequestOp::Txn(nested) => avoid_in_txn(etcd, nested),
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => {}
        }
    }
}
