//! Decides whether a key-value request runs, and when.

use std::sync::Arc;

use detcd_api::Error;
use detcd_budget::{Account, Charge, Reason, Turn};
use detcd_machine::{Command, CompareTarget, Range, Requester, SortTarget, Txn, TxnOp};
use detcd_replica::{RangeError, Replica, Unavailable};
use detcd_runtime::Runtime;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

use super::client_limits::{ClientLimits, Growth};
use super::{error_mapping, identity};

/// A write may return this many single keys without being measured first.
const FEW_VALUES: usize = 8;

pub(super) struct Caller {
    pub(super) by: Requester,
    pub(super) account: Account,
    /// Whether an earlier attempt of this request has counted towards the rate limits.
    pub(super) is_counted: bool,
}

impl Caller {
    pub(super) async fn identify<R: Runtime>(
        replica: &Replica<R>,
        metadata: &MetadataMap,
        mut extensions: Extensions,
    ) -> Result<Self, Error> {
        let by = identity::requester(replica, metadata).await?;
        let mut account = extensions.remove::<Account>().unwrap_or_default();
        if let Requester::User { name, .. } = &by {
            account.set_user(name);
        }
        Ok(Self { by, account, is_counted: false })
    }

    pub(super) fn read_error(&self, error: RangeError) -> Status {
        if error != RangeError::Unavailable(Unavailable::TooManyRequests) {
            return error_mapping::range(error).into();
        }
        self.account.report(Reason::Memory);
        detcd_transport::exceeds_budget()
    }
}

#[derive(Debug, Clone)]
pub(super) struct Admission<R: Runtime> {
    replica: Replica<R>,
    limits: Arc<ClientLimits<R>>,
}

/// A write holds these until this member has applied it.
pub(super) type Admitted = (Turn, Vec<Growth>, Charge);

impl<R: Runtime> Admission<R> {
    pub(super) fn new(replica: Replica<R>) -> Self {
        Self { replica, limits: Arc::new(ClientLimits::new()) }
    }

    /// Checks the operator's limits. `request` is called only if there are any.
    pub(super) async fn check(
        &self,
        caller: &Caller,
        request: impl FnOnce() -> TxnOp,
    ) -> Result<Vec<Growth>, Status> {
        if self.replica.config().client_limits.is_empty() {
            return Ok(Vec::new());
        }
        let request = Txn { success: vec![request()], ..Txn::default() };
        Box::pin(self.limits.admit(&self.replica, caller, request)).await
    }

    /// Waits until a write of about `bytes` may be proposed.
    pub(super) async fn write(
        &self,
        caller: &Caller,
        command: &Command,
        bytes: usize,
    ) -> Result<Admitted, Status> {
        let request = || match command.clone() {
            Command::Put(put) => TxnOp::Put(put),
            Command::DeleteRange(delete) => TxnOp::DeleteRange(delete),
            Command::Txn(txn) => TxnOp::Txn(txn),
            _ => TxnOp::Txn(Txn::default()),
        };
        let (growth, mut rows) = (self.check(caller, request).await?, Charge::default());
        if loads_many_rows(command) {
            let request = Txn { success: vec![request()], ..Txn::default() };
            Box::pin(identity::permit(&self.replica, &caller.by, &request)).await?;
            let charging = Box::pin(self.replica.state().charge_rows(request, &caller.account));
            rows = charging.await.map_err(|error| caller.read_error(error.into()))?;
        }
        let patience = self.replica.config().request_timeout();
        let turn = caller.account.write_turn(bytes + rows.bytes(), patience).await;
        Ok((turn.ok_or(Error::Timeout)?, growth, rows))
    }
}

fn returned_values(txn: &Txn) -> usize {
    let values = |op: &TxnOp| match op {
        TxnOp::Range(range) => usize::from(!range.count_only),
        TxnOp::Put(put) => put.prev_kv.into(),
        TxnOp::DeleteRange(delete) => delete.prev_kv.into(),
        TxnOp::Txn(nested) => returned_values(nested),
    };
    txn.success.iter().chain(&txn.failure).map(values).sum()
}

fn loads_many_rows(command: &Command) -> bool {
    fn in_range(range: &Range) -> bool {
        let is_one = range.limit == 1 && range.sort_target != SortTarget::Value;
        !(range.range_end.is_empty() || range.count_only || is_one)
    }
    fn in_txn(txn: &Txn) -> bool {
        let mut of_ranges = txn.compare.iter().filter(|it| !it.range_end.is_empty());
        of_ranges.any(|it| matches!(it.target, CompareTarget::Value(_)))
            || txn.success.iter().chain(&txn.failure).any(|op| match op {
                TxnOp::Range(range) => in_range(range),
                TxnOp::Put(_) => false,
                // A limited range also loads as many rows as the transaction deletes.
                TxnOp::DeleteRange(delete) => !delete.range_end.is_empty(),
                TxnOp::Txn(nested) => in_txn(nested),
            })
    }
    match command {
        Command::DeleteRange(delete) => delete.prev_kv && !delete.range_end.is_empty(),
        Command::Txn(txn) => in_txn(txn) || returned_values(txn) > FEW_VALUES,
        _ => false,
    }
}
