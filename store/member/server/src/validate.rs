//! Checks requests without looking at the state. If a request has several errors, the result is the one that etcd
//! returns.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use detcd_config::Config;
use detcd_convert::TXN_DEPTH_MAX;
use prost::Message;

use super::duplicate_keys;

/// Maximum number of bytes that etcd's `InternalRaftRequest` wrapper adds to a request, not counting the length prefix.
/// etcd applies its size limit to the wrapped request. detcd counts these bytes too, so that both refuse requests from
/// the same size on.
const ENVELOPE_BYTES: usize = 15;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of comparisons, or of operations in a branch. Nested transactions count towards this limit.
    pub max_txn_ops: usize,
    /// Maximum size of a request in bytes, including etcd's `InternalRaftRequest` wrapper.
    pub max_request_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self::of(&Config::default())
    }
}

impl Limits {
    pub(super) fn of(config: &Config) -> Self {
        Self { max_txn_ops: config.max_txn_ops, max_request_bytes: config.max_request_bytes }
    }

    /// Refuses a request that is too large for the log.
    pub(crate) fn check_size(&self, request: &impl Message) -> Result<(), Error> {
        let body = request.encoded_len();
        let total = ENVELOPE_BYTES + prost::length_delimiter_len(body) + body;
        if total > self.max_request_bytes { Err(Error::RequestTooLarge) } else { Ok(()) }
    }
}

/// Checks the key, then the sort options.
pub(crate) fn range(request: &RangeRequest) -> Result<(), Error> {
    key(&request.key)?;
    let sort_known = SortOrder::try_from(request.sort_order).is_ok()
        && SortTarget::try_from(request.sort_target).is_ok();
    if sort_known { Ok(()) } else { Err(Error::InvalidSortOption) }
}

/// Checks that a put has a key, no value with `ignore_value`, and no lease with `ignore_lease`.
pub(crate) fn put(request: &PutRequest) -> Result<(), Error> {
    key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(Error::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Error::LeaseProvided);
    }
    Ok(())
}

pub(crate) fn delete_range(request: &DeleteRangeRequest) -> Result<(), Error> {
    key(&request.key)
}

/// Checks the number of operations, then each comparison and operation, then whether a key changes twice.
pub(crate) fn txn(request: &TxnRequest, limits: &Limits) -> Result<(), Error> {
    operations(request, limits.max_txn_ops, TXN_DEPTH_MAX)?;
    duplicate_keys::check(&request.success)?;
    duplicate_keys::check(&request.failure)
}

fn operations(request: &TxnRequest, budget: usize, depth: usize) -> Result<(), Error> {
    let count = request.compare.len().max(request.success.len()).max(request.failure.len());
    let (Some(budget), Some(depth)) = (budget.checked_sub(count), depth.checked_sub(1)) else {
        return Err(Error::TooManyOps);
    };
    request.compare.iter().try_for_each(compare)?;
    let mut ops = request.success.iter().chain(&request.failure);
    ops.try_for_each(|op| operation(op, budget, depth))
}

fn operation(op: &RequestOp, budget: usize, depth: usize) -> Result<(), Error> {
    match &op.request {
        Some(Op::RequestRange(request)) => range(request),
        Some(Op::RequestPut(request)) => put(request),
        Some(Op::RequestDeleteRange(request)) => delete_range(request),
        Some(Op::RequestTxn(request)) => operations(request, budget, depth),
        None => Err(Error::KeyNotFound),
    }
}

fn compare(compare: &Compare) -> Result<(), Error> {
    key(&compare.key)
}

fn key(key: &Bytes) -> Result<(), Error> {
    if key.is_empty() { Err(Error::EmptyKey) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn puts(count: usize) -> Vec<RequestOp> {
        (0..count).map(|n| PutRequest::new(n.to_string(), "").into()).collect()
    }

    fn check(txn: &TxnRequest) -> Result<(), Error> {
        super::txn(txn, &Limits::default())
    }

    #[test]
    fn range_checks_the_key_before_the_sort_option() {
        let both = RangeRequest { sort_order: 3, ..Default::default() };
        assert_eq!(range(&both), Err(Error::EmptyKey));
        let order = RangeRequest { key: "k".into(), sort_order: 3, ..Default::default() };
        assert_eq!(range(&order), Err(Error::InvalidSortOption));
        let target = RangeRequest { key: "k".into(), sort_target: 5, ..Default::default() };
        assert_eq!(range(&target), Err(Error::InvalidSortOption));
        let last = RangeRequest { sort_order: 2, sort_target: 4, ..RangeRequest::key("k") };
        assert_eq!(range(&last), Ok(()));
    }

    #[test]
    fn put_checks_key_then_value_then_lease() {
        let mut request =
            PutRequest { value: "v".into(), lease: 7, ignore_value: true, ..Default::default() };
        request.ignore_lease = true;
        assert_eq!(put(&request), Err(Error::EmptyKey));
        request.key = "k".into();
        assert_eq!(put(&request), Err(Error::ValueProvided));
        request.value = Bytes::new();
        assert_eq!(put(&request), Err(Error::LeaseProvided));
        request.lease = 0;
        assert_eq!(put(&request), Ok(()));
    }

    #[test]
    fn a_nested_transaction_shares_max_txn_ops_with_its_parent() {
        let nest = |count| {
            let inner = TxnRequest { success: puts(count), ..Default::default() };
            TxnRequest { failure: vec![inner.into()], ..Default::default() }
        };
        assert_eq!(check(&nest(127)), Ok(()));
        assert_eq!(check(&nest(128)), Err(Error::TooManyOps));
    }

    #[test]
    fn the_nesting_depth_of_transactions_is_limited() {
        let nest = |depth| {
            (1..depth).fold(TxnRequest::default(), |inner, _| TxnRequest {
                success: vec![inner.into()],
                ..Default::default()
            })
        };
        assert_eq!(check(&nest(TXN_DEPTH_MAX)), Ok(()));
        assert_eq!(check(&nest(TXN_DEPTH_MAX + 1)), Err(Error::TooManyOps));
    }

    #[test]
    fn the_largest_request_is_measured_with_its_envelope() {
        let limits = Limits { max_request_bytes: 1000, ..Default::default() };
        let put = |len| PutRequest::new("k", vec![0; len]);
        // The overhead is 23 bytes: 15 for etcd's envelope, 2 for the length of the request, 3 for the key, and 3 for
        // the tag and the length of the value.
        assert_eq!(limits.check_size(&put(1000 - 23)), Ok(()));
        assert_eq!(limits.check_size(&put(1000 - 22)), Err(Error::RequestTooLarge));
    }
}
