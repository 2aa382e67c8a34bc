//! Decides whether a key-value request runs, and when.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Error;
use detcd_budget::{Account, Charge, Reason, Turn};
use detcd_machine::{Command, Requester, Txn, TxnOp};
use detcd_replica::{RangeError, Replica, Unavailable};
use detcd_runtime::Runtime;
use openraft_rt::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

use super::client_limits::{ClientLimits, Entries, Growth};
use super::{demand, error_mapping, identity};

/// A smaller deletion is never refused, so that an operator can always free memory.
const SMALL_DELETION_BYTES: usize = 4 << 20;
/// The charge of every call covers values of this size.
const SMALL_VALUE_BYTES: usize = 4 << 10;
/// How often a large deletion looks for free memory.
const RECHECK: Duration = Duration::from_millis(250);

pub(super) struct Caller {
    pub(super) by: Requester,
    pub(super) account: Account,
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
        Ok(Self { by, account })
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
    pub(super) fn new(replica: Replica<R>, limits: Arc<Entries>) -> Self {
        Self { replica, limits: Arc::new(ClientLimits::new(limits)) }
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
        let is_large = demand::is_large(command);
        if is_large {
            let request = Txn { success: vec![request()], ..Txn::default() };
            rows = Box::pin(self.charge_rows(caller, request)).await?;
        }
        let turn_bytes = bytes + rows.bytes();
        if !is_large && demand::returns_values(command) && !caller.account.is_unlimited() {
            rows = Box::pin(self.reserve_values(caller, command)).await?;
        }
        let patience = self.replica.config().request_timeout();
        let turn = caller.account.write_turn(turn_bytes, patience).await;
        Ok((turn.ok_or(Error::Timeout)?, growth, rows))
    }

    /// Waits for room for the response, because it is too late for that after the write.
    async fn reserve_values(&self, caller: &Caller, command: &Command) -> Result<Charge, Status> {
        let measured = self.replica.state().value_bytes(command, &caller.account).await;
        let bytes = measured.map_err(|error| caller.read_error(error.into()))?;
        Ok(if bytes <= SMALL_VALUE_BYTES {
            Charge::default()
        } else {
            caller.account.reserve(bytes).await
        })
    }

    async fn charge_rows(&self, caller: &Caller, request: Txn) -> Result<Charge, Status> {
        identity::permit(&self.replica, &caller.by, &request).await?;
        self.room_for_deletions(caller, &request).await?;
        let charging = self.replica.state().charge_rows(request, &caller.account);
        charging.await.map_err(|error| caller.read_error(error.into()))
    }

    /// If the deletions of `txn` would take more than the free memory, returns both sizes.
    ///
    /// A deletion may use all free memory, not only the budget, because a member applies and commits one at a time.
    /// One that exhausted the memory would do so again after each restart.
    fn excess_of_deletions(&self, txn: &Txn) -> Option<(usize, usize)> {
        let bytes = self.replica.state().with_machine(|it| demand::deletion_bytes(txn, it));
        let free = (bytes > SMALL_DELETION_BYTES).then(R::free_memory)??;
        let free = usize::try_from(free).ok()?.max(SMALL_DELETION_BYTES);
        (bytes > free).then_some((bytes, free))
    }

    /// If the memory does not suffice for some branches of `command`, returns a copy in which those branches fail. Also
    /// returns the memory that they would need.
    pub(super) fn without_large_deletions(&self, command: &Command) -> Option<(Command, usize)> {
        let Command::Txn(txn) = command else { return None };
        let (bytes, free) = demand::is_large_txn(txn).then(|| self.excess_of_deletions(txn))??;
        let mut txn = txn.clone();
        self.replica.state().with_machine(|it| demand::block_large_deletions(&mut txn, free, it));
        Some((Command::Txn(txn), bytes))
    }

    async fn room_for_deletions(&self, caller: &Caller, request: &Txn) -> Result<(), Status> {
        let begin = R::Instant::now();
        while let Some((bytes, _)) = self.excess_of_deletions(request) {
            self.delay_deletion(caller, bytes, begin).await?;
        }
        Ok(())
    }

    /// Pauses a deletion that has lacked `bytes` since `begin`. Fails after the request timeout.
    pub(super) async fn delay_deletion(
        &self,
        caller: &Caller,
        bytes: usize,
        begin: R::Instant,
    ) -> Result<(), Status> {
        caller.account.report(Reason::Memory);
        if begin.elapsed() >= self.replica.config().request_timeout() {
            return Err(Status::resource_exhausted(format!(
                "etcdserver: the deletion needs {} MiB of free memory; \
                 delete fewer keys at a time, or add memory",
                bytes >> 20
            )));
        }
        R::sleep(RECHECK).await;
        Ok(())
    }
}
