//! The rules of the requests for keys.

use detcd_api::Error;
use detcd_api::authpb::permission::Type::{Read, Write};
use detcd_api::etcdserverpb::{CompactionRequest, RangeStreamResponse};
use jepsen_like::history::{
    Blob, CompactRequest, RefusalKind, Request, RequestOp, Response, ResponseOp, SortOrder,
    SortTarget, TxnRequest, TxnResponse,
};
use jepsen_like::model::{Invalid, difference, validate};
use jepsen_like::workload::{convert, requests};

use super::Oracle;
use super::exchange::{End, Exchange, Step, when};
use super::key_requests;

impl Oracle {
    pub(super) fn range(&mut self, exchange: &Exchange<'_>) -> Step {
        let mut flaws = Vec::new();
        let request = key_requests::range(&exchange.request(), &mut flaws);
        let may_be_cached = exchange.is_proxied && request.serializable;
        let right = self.execute(exchange, RequestOp::Range(request), flaws)?;
        let mut given = convert::range_response(exchange.response()?);
        if may_be_cached {
            given.header.revision = self.revision();
        }
        compare(&right, &Response::Range(given))
    }

    pub(super) fn range_stream(&mut self, exchange: &Exchange<'_>) -> Step {
        let mut flaws = Vec::new();
        let it = key_requests::range(&exchange.request(), &mut flaws);
        let is_in_key_order = it.sort_order == SortOrder::None
            || (it.sort_order, it.sort_target) == (SortOrder::Ascend, SortTarget::Key);
        let filters = [
            it.min_mod_revision,
            it.max_mod_revision,
            it.min_create_revision,
            it.max_create_revision,
        ];
        flaws.extend(when(!is_in_key_order, Error::RangeStreamSortOrder));
        flaws.extend(when(filters != [0; 4], Error::RangeStreamRevisionFilter));
        let right = self.execute(exchange, RequestOp::Range(it), flaws)?;
        let merged = exchange.response::<RangeStreamResponse>()?.range_response;
        compare(&right, &Response::Range(convert::range_response(merged.unwrap_or_default())))
    }

    pub(super) fn put(&mut self, exchange: &Exchange<'_>) -> Step {
        let request = RequestOp::Put(requests::put(&exchange.request()));
        let right = self.execute(exchange, request, Vec::new())?;
        compare(&right, &Response::Put(convert::put_response(exchange.response()?)))
    }

    pub(super) fn delete_range(&mut self, exchange: &Exchange<'_>) -> Step {
        let request = RequestOp::DeleteRange(requests::delete_range(&exchange.request()));
        let right = self.execute(exchange, request, Vec::new())?;
        compare(
            &right,
            &Response::DeleteRange(convert::delete_range_response(exchange.response()?)),
        )
    }

    pub(super) fn txn(&mut self, exchange: &Exchange<'_>) -> Step {
        let mut flaws = Vec::new();
        let request = RequestOp::Txn(key_requests::txn(&exchange.request(), &mut flaws));
        let right = self.execute(exchange, request, flaws)?;
        compare(&right, &Response::Txn(convert::txn_response(exchange.response()?)))
    }

    pub(super) fn compact(&mut self, exchange: &Exchange<'_>) -> Step {
        let CompactionRequest { revision, physical } = exchange.request();
        exchange.refuse([self.accounts.needs_root(exchange.user)])?;
        let executed = self.keys.step(&Request::Compact(CompactRequest { revision, physical }));
        exchange.refuse([executed.err().map(error_of_state)])
    }

    /// Returns the right response, unless the store must refuse the operation.
    fn execute(
        &mut self,
        exchange: &Exchange<'_>,
        op: RequestOp,
        flaws: Vec<Error>,
    ) -> Step<Response> {
        let request = match op.clone() {
            RequestOp::Range(range) => Request::Range(range),
            RequestOp::Put(put) => Request::Put(put),
            RequestOp::DeleteRange(delete) => Request::DeleteRange(delete),
            RequestOp::Txn(txn) => Request::Txn(txn),
        };
        let invalid = validate(&request).err().map(error_of_request);
        // Even a put in the other branch needs space.
        let no_space = self.needs_space().filter(|_| !all_leases(&op).is_empty());
        let forbidden = self.forbidden(exchange.user, &op);
        exchange.refuse(flaws.into_iter().map(Some).chain([invalid, forbidden, no_space]))?;

        let savepoint = self.keys.mark();
        let executed = self.keys.step(&request);
        // If a transaction fails, its executed branches are unknown. Any put may then be refused for its lease.
        let leases = match (&op, &executed) {
            (RequestOp::Txn(txn), Ok(Response::Txn(response))) => executed_leases(txn, response),
            _ => all_leases(&op),
        };
        let lacks_lease = leases.iter().any(|id| *id != 0 && !self.leases.contains_key(id));
        if lacks_lease {
            self.keys.undo_to(savepoint);
        }
        let failure = executed.as_ref().err().copied().map(error_of_state);
        exchange.refuse([failure, when(lacks_lease, Error::LeaseNotFound)])?;
        Ok(executed.expect("a failure is refused"))
    }

    /// A transaction needs the permissions of both branches.
    fn forbidden(&self, user: Option<&str>, op: &RequestOp) -> Option<Error> {
        let needs = |access, key: &Blob, end: &Blob| self.accounts.needs(user, access, key, end);
        let changes = |key, end, prev_kv: bool| {
            needs(Write, key, end).or(needs(Read, key, end).filter(|_| prev_kv))
        };
        let single = Blob::default();
        match op {
            RequestOp::Range(range) => needs(Read, &range.key, &range.range_end),
            RequestOp::Put(put) => changes(&put.key, &single, put.prev_kv)
                .or(self.needs_keys_of(user, Write, put.lease)),
            RequestOp::DeleteRange(delete) => {
                changes(&delete.key, &delete.range_end, delete.prev_kv)
            }
            RequestOp::Txn(txn) => {
                let compared =
                    txn.compare.iter().find_map(|it| needs(Read, &it.key, &it.range_end));
                compared.or(txn
                    .success
                    .iter()
                    .chain(&txn.failure)
                    .find_map(|op| self.forbidden(user, op)))
            }
        }
    }
}

fn compare(right: &Response, given: &Response) -> Step {
    difference(right, given).map_or(Ok(()), |problem| Err(End::Wrong(problem)))
}

/// The lease of each put in all branches, or 0.
fn all_leases(op: &RequestOp) -> Vec<i64> {
    match op {
        RequestOp::Put(put) => vec![put.lease],
        RequestOp::Txn(txn) => {
            txn.success.iter().chain(&txn.failure).flat_map(all_leases).collect()
        }
        RequestOp::Range(_) | RequestOp::DeleteRange(_) => Vec::new(),
    }
}

fn executed_leases(txn: &TxnRequest, response: &TxnResponse) -> Vec<i64> {
    let branch = if response.succeeded { &txn.success } else { &txn.failure };
    let leases = branch.iter().zip(&response.responses).flat_map(|pair| match pair {
        (RequestOp::Txn(txn), ResponseOp::Txn(response)) => executed_leases(txn, response),
        (op, _) => all_leases(op),
    });
    leases.collect()
}

fn error_of_request(invalid: Invalid) -> Error {
    match invalid {
        Invalid::EmptyKey => Error::EmptyKey,
        Invalid::ValueProvided => Error::ValueProvided,
        Invalid::LeaseProvided => Error::LeaseProvided,
        Invalid::TooManyOperations => Error::TooManyOps,
        Invalid::DuplicateKey => Error::DuplicateKey,
    }
}

fn error_of_state(kind: RefusalKind) -> Error {
    match kind {
        RefusalKind::Compacted => Error::Compacted,
        RefusalKind::FutureRevision => Error::FutureRev,
        RefusalKind::KeyNotFound => Error::KeyNotFound,
        other => unreachable!("the model of keys never gives {other:?}"),
    }
}
