//! Finds requests that the store refuses in every state.

use std::collections::BTreeMap;

use super::Span;
use crate::history::{Blob, PutRequest, Request, RequestOp, TxnRequest};

/// The default limit for operations and comparisons of a transaction, including nested ones.
pub const OPERATIONS_MAX: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("key is not provided")]
    EmptyKey,
    /// `ignore_value` was set together with a value.
    #[error("value is provided and ignored")]
    ValueProvided,
    /// `ignore_lease` was set together with a lease.
    #[error("lease is provided and ignored")]
    LeaseProvided,
    #[error("too many operations in a transaction")]
    TooManyOperations,
    /// A transaction wrote a key twice.
    #[error("duplicate key in a transaction")]
    DuplicateKey,
}

pub fn validate(request: &Request) -> Result<(), Invalid> {
    match request {
        Request::Range(range) => validate_key(&range.key),
        Request::Put(put) => validate_put(put),
        Request::DeleteRange(delete) => validate_key(&delete.key),
        Request::Txn(txn) => {
            validate_txn(txn, OPERATIONS_MAX)?;
            Written::of(&txn.success)?;
            Written::of(&txn.failure).map(drop)
        }
        Request::Compact(_) | Request::Lease(_) | Request::Lock(_) => Ok(()),
    }
}

fn validate_key(key: &Blob) -> Result<(), Invalid> {
    if key.is_empty() { Err(Invalid::EmptyKey) } else { Ok(()) }
}

fn validate_put(put: &PutRequest) -> Result<(), Invalid> {
    validate_key(&put.key)?;
    if put.ignore_value && !put.value.is_empty() {
        return Err(Invalid::ValueProvided);
    }
    if put.ignore_lease && put.lease != 0 {
        return Err(Invalid::LeaseProvided);
    }
    Ok(())
}

fn validate_txn(txn: &TxnRequest, budget: usize) -> Result<(), Invalid> {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    let rest = budget.checked_sub(longest).ok_or(Invalid::TooManyOperations)?;
    txn.compare.iter().try_for_each(|compare| validate_key(&compare.key))?;
    for operation in txn.branches() {
        match operation {
            RequestOp::Range(range) => validate_key(&range.key)?,
            RequestOp::Put(put) => validate_put(put)?,
            RequestOp::DeleteRange(delete) => validate_key(&delete.key)?,
            RequestOp::Txn(inner) => validate_txn(inner, rest)?,
        }
    }
    Ok(())
}

/// The keys that one branch of a transaction may write, including all branches of nested
/// transactions.
#[derive(Default)]
struct Written<'r> {
    /// Each written key, with the index of the operation in this branch that writes it. A nested
    /// transaction counts as one operation.
    puts: BTreeMap<&'r [u8], usize>,
    deletes: Vec<Span<'r>>,
}

impl<'r> Written<'r> {
    fn of(branch: &'r [RequestOp]) -> Result<Self, Invalid> {
        let mut written = Self::default();
        for operation in branch {
            // etcd's duplicate-key check ignores deletions of open-ended ranges, so the model does too.
            if let RequestOp::DeleteRange(delete) = operation
                && delete.range_end.as_bytes() != [0]
            {
                written.deletes.push(Span::new(&delete.key, &delete.range_end));
            }
        }
        for (number, operation) in branch.iter().enumerate() {
            if let RequestOp::Txn(inner) = operation {
                let (then, otherwise) = (Self::of(&inner.success)?, Self::of(&inner.failure)?);
                // Only one branch of the nested transaction runs, so its two branches may write the same key.
                then.puts.keys().try_for_each(|key| written.put(key, number))?;
                otherwise.puts.keys().try_for_each(|key| written.put(key, number))?;
                written.deletes.extend(then.deletes.into_iter().chain(otherwise.deletes));
            }
        }
        for (number, operation) in branch.iter().enumerate() {
            if let RequestOp::Put(put) = operation {
                written.put(put.key.as_bytes(), number)?;
            }
        }
        Ok(written)
    }

    fn put(&mut self, key: &'r [u8], number: usize) -> Result<(), Invalid> {
        if self.deletes.iter().any(|span| span.contains(key)) {
            return Err(Invalid::DuplicateKey);
        }
        match self.puts.insert(key, number) {
            Some(other) if other != number => Err(Invalid::DuplicateKey),
            Some(_) | None => Ok(()),
        }
    }
}
