//! The gRPC service `etcdserverpb.KV`. Each method validates and converts the request, calls the replica, and converts
//! the result.

use std::sync::Arc;

use detcd_api::Error;
use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::response_op::Response::{
    self as OpResponse, ResponseDeleteRange, ResponseTxn,
};
use detcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, PutRequest, PutResponse,
    RangeRequest, RequestOp, TxnRequest,
};
use detcd_budget::Charge;
use detcd_convert as convert;
use detcd_machine::{
    Command, DeleteRange, Machine, Outcome, Rejection, Requester, Txn, TxnOp, TxnOutcome,
};
use detcd_replica::{Answer, Replica};
use detcd_runtime::Runtime;
use detcd_state::Delivery;
use futures_util::stream::BoxStream;
use openraft_rt::Instant;
use prost::Message;
use tonic::{Request, Response, Status};

use super::abandoned::Abandoned;
use super::admission::{Admission, Caller};
use super::client_limits::Entries;
use super::lists::{self, Bare};
use super::prefixes::Reads;
use super::range_reply::{RangeReply, StreamReply};
use super::txn_reply::TxnReply;
use super::{
    Limits, demand, error_mapping, header, identity, range_stream, request_cost, slow_requests,
    validate,
};
use crate::RpcResult;

#[derive(Debug, Clone)]
pub(super) struct KvService<R: Runtime> {
    replica: Replica<R>,
    reads: Arc<Reads>,
    abandoned: Abandoned,
    admission: Admission<R>,
}

impl<R: Runtime> KvService<R> {
    pub(super) fn new(replica: Replica<R>, reads: Arc<Reads>, limits: Arc<Entries>) -> Self {
        let admission = Admission::new(replica.clone(), limits);
        Self { abandoned: Abandoned::start::<R>(), admission, replica, reads }
    }

    fn limits(&self) -> Limits {
        Limits::of(&self.replica.config())
    }

    async fn read_barrier(&self) -> Result<(), Error> {
        self.replica.read_barrier().await.map_err(error_mapping::unavailable)
    }

    async fn room(&self, bytes: u64) -> Result<(), Error> {
        if self.replica.quota().has_room(bytes).await { Ok(()) } else { Err(Error::NoSpace) }
    }

    async fn propose(&self, by: Requester, command: Command) -> Result<(i64, Outcome), Status> {
        let answer = self.replica.propose(by, command).await.map_err(error_mapping::proposal)?;
        Ok(accepted(answer)?)
    }

    async fn write(
        &self,
        caller: &Caller,
        sizes: (usize, u64),
        command: Command,
    ) -> Result<(i64, Outcome), Status> {
        let mut begin = None;
        // Only the log decides which branch runs. A branch that does not run needs no memory.
        while let Some((reduced, bytes)) = self.admission.without_large_deletions(&command) {
            let answer = Box::pin(self.submit(caller, sizes, reduced)).await?;
            if !matches!(answer.outcome, Err(Rejection::FutureRevision | Rejection::Auth(_))) {
                return Ok(accepted(answer)?);
            }
            let begin = *begin.get_or_insert_with(R::Instant::now);
            Box::pin(self.admission.delay_deletion(caller, bytes, begin)).await?;
        }
        Ok(accepted(self.submit(caller, sizes, command).await?)?)
    }

    async fn submit(
        &self,
        caller: &Caller,
        (bytes, cost): (usize, u64),
        command: Command,
    ) -> Result<Answer, Status> {
        let admitted = self.admission.write(caller, &command, bytes).await?;
        // A write that a limit refuses must not raise the alarm.
        self.room(cost).await?;
        let (replica, by) = (self.replica.clone(), caller.by.clone());
        let answer = self.abandoned.run_to_end(replica, admitted, by, command).await;
        answer.map_err(error_mapping::proposal)
    }
}

fn accepted(answer: Answer) -> Result<(i64, Outcome), Error> {
    Ok((answer.revision, answer.outcome.map_err(error_mapping::rejection)?))
}

struct TxnCall {
    caller: Caller,
    path: Path,
    /// The size of the request.
    bytes: usize,
    /// The part of the quota that the request needs.
    cost: u64,
}

/// How a transaction is executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Path {
    /// The transaction is replicated through the Raft log.
    Propose,
    /// The transaction reads this member's state after the member has applied the leader's read index.
    Linearizable,
    /// The transaction reads this member's state immediately, even if it is stale.
    Serializable,
}

/// Decides how to execute a transaction. Transactions that only read need no log entry. A transaction that
/// contains another transaction always goes through the log.
fn path(txn: &TxnRequest) -> Path {
    let path = |op: &RequestOp| match &op.request {
        Some(Op::RequestRange(range)) if range.serializable => Path::Serializable,
        Some(Op::RequestRange(_)) => Path::Linearizable,
        _ => Path::Propose,
    };
    let mut result = Path::Serializable;
    for op in txn.success.iter().chain(&txn.failure) {
        match path(op) {
            Path::Propose => return Path::Propose,
            Path::Linearizable => result = Path::Linearizable,
            Path::Serializable => {}
        }
    }
    result
}

/// The methods of the service. The generated trait does not fit, because ranges have their own response types.
impl<R: Runtime> KvService<R> {
    pub(super) async fn range(
        &self,
        request: Request<RangeRequest>,
        delivery: Delivery,
    ) -> RpcResult<RangeReply> {
        let (metadata, extensions, request) = request.into_parts();
        // A learner may lag arbitrarily far behind the leader, so it refuses linearizable reads.
        if !request.serializable && self.replica.cluster().is_learner() {
            return Err(Error::NotSupportedForLearner.into());
        }
        validate::range(&request)?;
        self.reads.note(&request.key);
        let timed = self.replica.state().meter().time::<R>("Range");
        let begin = R::Instant::now();
        if !request.serializable {
            self.read_barrier().await?;
        }
        let caller = Caller::identify(&self.replica, &metadata, extensions).await?;
        let range = convert::range(request);
        self.admission.check(&caller, || TxnOp::Range(range.clone())).await?;
        let read = self.replica.range_for(&caller.by, &range, &caller.account, delivery).await;
        let read = read.map_err(|error| caller.read_error(error))?;
        slow_requests::note_read(&self.replica, begin, "read-only range ", &range, || {
            let count =
                read.deferred.as_ref().map_or(read.answer.kvs.count(), |it| it.lens().len());
            format!("range_response_count:{count}")
        });
        timed.succeeded();
        let header = header::at(&self.replica, read.answer.revision);
        Ok(Response::new(RangeReply::new(header, read)))
    }

    pub(super) async fn range_stream(
        &self,
        request: Request<RangeRequest>,
    ) -> RpcResult<BoxStream<'static, Result<StreamReply, Status>>> {
        let (metadata, extensions, request) = request.into_parts();
        range_stream::check(&request)?;
        self.reads.note(&request.key);
        if !request.serializable {
            self.read_barrier().await?;
        }
        let caller = Caller::identify(&self.replica, &metadata, extensions).await?;
        self.admission.check(&caller, || TxnOp::Range(convert::range(request.clone()))).await?;
        let chunks = range_stream::chunks(self.replica.clone(), caller, request, self.limits());
        Ok(Response::new(Box::pin(chunks)))
    }

    pub(super) async fn put(&self, request: Request<PutRequest>) -> RpcResult<PutResponse> {
        let (metadata, extensions, request) = request.into_parts();
        validate::put(&request)?;
        self.limits().check_size(&request)?;
        let caller = Caller::identify(&self.replica, &metadata, extensions).await?;
        let sizes = (request.encoded_len(), request_cost::put(&request));
        match self.write(&caller, sizes, Command::Put(convert::put(request))).await? {
            (revision, Outcome::Put(outcome)) => {
                let header = header::at(&self.replica, revision);
                Ok(Response::new(convert::put_response(&outcome, header)))
            }
            (_, other) => Err(mismatch("Put", &other)),
        }
    }

    pub(super) async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<TxnReply, Status> {
        let (metadata, extensions, request) = request.into_parts();
        validate::delete_range(&request)?;
        self.limits().check_size(&request)?;
        let caller = Caller::identify(&self.replica, &metadata, extensions).await?;
        let (bytes, delete) = (request.encoded_len(), convert::delete_range(request));
        if delete.prev_kv && !delete.range_end.is_empty() {
            return Box::pin(self.run_large_deletion(&caller, bytes, delete)).await;
        }
        let (response, ..) = self.run_deletion(&caller, bytes, delete).await?;
        Ok(TxnReply::new(response, caller.account.response(0)))
    }

    async fn run_large_deletion(
        &self,
        caller: &Caller,
        bytes: usize,
        delete: DeleteRange,
    ) -> Result<TxnReply, Status> {
        let bare = DeleteRange { prev_kv: false, ..delete.clone() };
        let txn = Txn { success: vec![TxnOp::DeleteRange(delete)], ..Txn::default() };
        identity::permit(&self.replica, &caller.by, &txn).await?;
        let run = || async {
            let (response, outcome, revision) =
                self.run_deletion(caller, bytes, bare.clone()).await?;
            let outcome = TxnOutcome { succeeded: true, responses: vec![outcome] };
            Ok(Bare { response, outcome, revision })
        };
        lists::serve(self.replica.state(), caller, &txn, run).await
    }

    async fn run_deletion(
        &self,
        caller: &Caller,
        bytes: usize,
        delete: DeleteRange,
    ) -> Result<(OpResponse, Outcome, i64), Status> {
        let (revision, outcome) =
            self.write(caller, (bytes, 0), Command::DeleteRange(delete)).await?;
        let Outcome::DeleteRange(deletion) = &outcome else {
            return Err(mismatch("DeleteRange", &outcome));
        };
        let response =
            convert::delete_range_response(deletion, header::at(&self.replica, revision));
        Ok((ResponseDeleteRange(response), outcome, revision))
    }

    pub(super) async fn txn(&self, request: Request<TxnRequest>) -> Result<TxnReply, Status> {
        let (metadata, extensions, request) = request.into_parts();
        validate::txn(&request, &self.limits())?;
        let path = path(&request);
        let meter = self.replica.state().meter();
        let timed = (path != Path::Propose).then(|| meter.time::<R>("ReadonlyTxn"));
        let begin = R::Instant::now();
        if path == Path::Propose {
            self.limits().check_size(&request)?;
        }
        if path == Path::Linearizable {
            self.read_barrier().await?;
        }
        let caller = Caller::identify(&self.replica, &metadata, extensions).await?;
        let (bytes, cost) = (request.encoded_len(), request_cost::txn(&request));
        let (call, txn) = (TxnCall { caller, path, bytes, cost }, convert::txn(request));
        let read = (path != Path::Propose).then(|| txn.clone());
        let reply = if demand::is_large_txn(&txn) {
            Box::pin(self.run_large_txn(&call, txn)).await
        } else {
            self.run_txn(&call, txn).await.map(|(bare, rows)| TxnReply::new(bare.response, rows))
        };
        if let Some(txn) = &read {
            slow_requests::note_read(&self.replica, begin, "read-only txn ", txn, String::new);
        }
        if let (Ok(_), Some(timed)) = (&reply, timed) {
            timed.succeeded();
        }
        reply
    }

    async fn run_large_txn(&self, call: &TxnCall, txn: Txn) -> Result<TxnReply, Status> {
        let caller = &call.caller;
        if call.path == Path::Propose {
            identity::permit(&self.replica, &caller.by, &txn).await?;
        } else {
            let check = |machine: &Machine| machine.check_txn_permitted(&caller.by, &txn);
            self.replica.state().with_machine(check).map_err(error_mapping::auth)?;
        }
        let run = || async { Ok(self.run_txn(call, txn.without_lists()).await?.0) };
        lists::serve(self.replica.state(), caller, &txn, run).await
    }

    /// Also returns a charge for the response.
    async fn run_txn(&self, call: &TxnCall, txn: Txn) -> Result<(Bare, Charge), Status> {
        let &TxnCall { ref caller, path, bytes, cost } = call;
        let mut rows = caller.account.result();
        let answer = match path {
            Path::Propose => {
                rows = caller.account.response(0);
                self.write(caller, (bytes, cost), Command::Txn(txn)).await?
            }
            Path::Linearizable | Path::Serializable => {
                self.admission.check(caller, || TxnOp::Txn(txn.clone())).await?;
                let answer =
                    self.replica.read_txn_for(&caller.by, &txn, &caller.account, &mut rows).await;
                accepted(answer.map_err(|error| caller.read_error(error))?)?
            }
        };
        match answer {
            (revision, Outcome::Txn(outcome)) => {
                let header = header::at(&self.replica, revision);
                let response = ResponseTxn(convert::txn_response(&outcome, header));
                Ok((Bare { response, outcome, revision }, rows))
            }
            (_, other) => Err(mismatch("Txn", &other)),
        }
    }

    pub(super) async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> RpcResult<CompactionResponse> {
        let (metadata, _, request) = request.into_parts();
        let by = identity::requester(&self.replica, &metadata).await?;
        let command = Command::Compact(convert::compact(&request));
        match self.propose(by, command).await? {
            (revision, Outcome::Compact) => {
                if request.physical {
                    let done = self.replica.compact_physically(request.revision).await;
                    done.map_err(error_mapping::unavailable)?;
                }
                let header = header::at(&self.replica, revision);
                Ok(Response::new(convert::compact_response(header)))
            }
            (_, other) => Err(mismatch("Compact", &other)),
        }
    }
}

/// The error for an outcome of the wrong type, such as a `Txn` outcome for a `Put`. Only a bug or a leader with a newer
/// version can cause this. The command may or may not have taken effect.
fn mismatch(command: &str, outcome: &Outcome) -> Status {
    Status::internal(format!("unexpected outcome of {command}: {outcome:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(serializable: bool) -> RequestOp {
        RangeRequest { serializable, ..Default::default() }.into()
    }

    fn txn(success: &[RequestOp], failure: &[RequestOp]) -> TxnRequest {
        TxnRequest { compare: Vec::new(), success: success.to_vec(), failure: failure.to_vec() }
    }

    #[test]
    fn a_transaction_goes_through_the_log_unless_it_only_reads() {
        let put = PutRequest::default().into();
        let nested = txn(&[range(true)], &[]).into();
        assert_eq!(path(&txn(&[], &[])), Path::Serializable);
        assert_eq!(path(&txn(&[range(true)], &[range(true)])), Path::Serializable);
        assert_eq!(path(&txn(&[range(true)], &[range(false)])), Path::Linearizable);
        assert_eq!(path(&txn(&[range(true)], &[put])), Path::Propose);
        assert_eq!(path(&txn(&[nested], &[])), Path::Propose);
    }
}
