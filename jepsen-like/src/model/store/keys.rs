//! The rules of the requests for keys.

use detcd_api::Error;
use detcd_api::authpb::permission::Type::{Read, Write};
use detcd_api::etcdserverpb::{CompactionRequest, RangeStreamResponse};
use prost::Message;

use super::reply::{Answer, any, refuse, reply, when};
use super::{Command, Requester, Store, key_requests};
use crate::history::{
    Blob, CompactRequest, RefusalKind, Request, RequestOp, Response, ResponseOp, SortOrder,
    SortTarget, TxnRequest, TxnResponse,
};
use crate::model::{Invalid, difference, validate};
use crate::workload::{convert, requests};

impl Store {
    pub(super) fn range(&mut self, command: &Command) -> Answer {
        let mut flaws = Vec::new();
        let request = RequestOp::Range(key_requests::range(&command.request(), &mut flaws));
        let right = self.operate(&command.by, request, flaws)?;
        compare(right, |it| Response::Range(convert::range_response(it)))
    }

    pub(super) fn range_stream(&mut self, command: &Command) -> Answer {
        let mut flaws = Vec::new();
        let it = key_requests::range(&command.request(), &mut flaws);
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
        let right = self.operate(&command.by, RequestOp::Range(it), flaws)?;
        compare(right, |merged: RangeStreamResponse| {
            Response::Range(convert::range_response(merged.range_response.unwrap_or_default()))
        })
    }

    pub(super) fn put(&mut self, command: &Command) -> Answer {
        let request = RequestOp::Put(requests::put(&command.request()));
        let right = self.operate(&command.by, request, Vec::new())?;
        compare(right, |it| Response::Put(convert::put_response(it)))
    }

    pub(super) fn delete_range(&mut self, command: &Command) -> Answer {
        let request = RequestOp::DeleteRange(requests::delete_range(&command.request()));
        let right = self.operate(&command.by, request, Vec::new())?;
        compare(right, |it| Response::DeleteRange(convert::delete_range_response(it)))
    }

    pub(super) fn txn(&mut self, command: &Command) -> Answer {
        let mut flaws = Vec::new();
        let request = RequestOp::Txn(key_requests::txn(&command.request(), &mut flaws));
        let right = self.operate(&command.by, request, flaws)?;
        compare(right, |it| Response::Txn(convert::txn_response(it)))
    }

    pub(super) fn compact(&mut self, command: &Command) -> Answer {
        let CompactionRequest { revision, physical } = command.request();
        refuse([self.tables.accounts.needs_root(&command.by), self.needs_intact_data()])?;
        let executed = self.keys.step(&Request::Compact(CompactRequest { revision, physical }));
        refuse([executed.err().map(error_of_state)]).map(|()| any())
    }

    pub(super) fn operate(
        &mut self,
        by: &Requester,
        op: RequestOp,
        flaws: Vec<Error>,
    ) -> Answer<Response> {
        let request = match op.clone() {
            RequestOp::Range(range) => Request::Range(range),
            RequestOp::Put(put) => Request::Put(put),
            RequestOp::DeleteRange(delete) => Request::DeleteRange(delete),
            RequestOp::Txn(txn) => Request::Txn(txn),
        };
        let invalid = validate(&request).err().map(error_of_request);
        // Even a put in the other branch needs space.
        let no_space = self.needs_space().filter(|_| !all_leases(&op).is_empty());
        let corrupt = self.needs_intact_data().filter(|_| !reads_only(&op));
        let reasons = [invalid, self.forbidden(by, &op), no_space, corrupt];
        refuse(flaws.into_iter().map(Some).chain(reasons))?;

        let savepoint = self.keys.mark();
        let executed = self.keys.step(&request);
        // If a transaction fails, its executed branches are unknown. Any put may then be refused for its lease.
        let leases = match (&op, &executed) {
            (RequestOp::Txn(txn), Ok(Response::Txn(response))) => executed_leases(txn, response),
            _ => all_leases(&op),
        };
        let lacks_lease = leases.iter().any(|id| *id != 0 && !self.tables.leases.contains_key(id));
        if lacks_lease {
            self.keys.undo_to(savepoint);
        }
        let failure = executed.as_ref().err().copied().map(error_of_state);
        refuse([failure, when(lacks_lease, Error::LeaseNotFound)])?;
        Ok(executed.expect("a failure is refused"))
    }

    /// A transaction needs the permissions of both branches.
    pub(super) fn forbidden(&self, by: &Requester, op: &RequestOp) -> Option<Error> {
        let needs =
            |access, key: &Blob, end: &Blob| self.tables.accounts.needs(by, access, key, end);
        let changes = |key, end, prev_kv: bool| {
            needs(Write, key, end).or(needs(Read, key, end).filter(|_| prev_kv))
        };
        let single = Blob::default();
        match op {
            RequestOp::Range(range) => needs(Read, &range.key, &range.range_end),
            RequestOp::Put(put) => {
                changes(&put.key, &single, put.prev_kv).or(self.needs_keys_of(by, Write, put.lease))
            }
            RequestOp::DeleteRange(delete) => {
                changes(&delete.key, &delete.range_end, delete.prev_kv)
            }
            RequestOp::Txn(txn) => {
                let compared =
                    txn.compare.iter().find_map(|it| needs(Read, &it.key, &it.range_end));
                compared.or(txn.branches().find_map(|op| self.forbidden(by, op)))
            }
        }
    }
}

fn compare<T: Message + Default + 'static>(right: Response, convert: fn(T) -> Response) -> Answer {
    reply(move |given| difference(&right, &convert(given)).map_or(Ok(()), Err))
}

fn reads_only(op: &RequestOp) -> bool {
    match op {
        RequestOp::Txn(txn) => txn.reads_only(),
        op => matches!(op, RequestOp::Range(_)),
    }
}

/// The lease of each put in all branches, or 0.
fn all_leases(op: &RequestOp) -> Vec<i64> {
    match op {
        RequestOp::Put(put) => vec![put.lease],
        RequestOp::Txn(txn) => txn.branches().flat_map(all_leases).collect(),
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
