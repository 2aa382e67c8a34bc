//! Reads and writes keys.

use std::pin::{Pin, pin};
use std::sync::atomic::AtomicBool;

use detcd_budget::{Account, Charge};
use detcd_machine::{AuthRejection, Command, Machine, Range, Rejection, Requester, Txn};
use detcd_runtime::Runtime;
use detcd_state::{ChargedRange, Delivery, ReadError};
use futures_util::future::try_join;
use futures_util::{FutureExt, TryFutureExt};

use crate::{Answer, RangeAnswer, Replica, Unavailable};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RangeError {
    /// The revision is compacted or in the future.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    NotPermitted(#[from] AuthRejection),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

impl From<ReadError> for RangeError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Rejected(rejection) => Self::Rejected(rejection),
            ReadError::Storage(_) => Self::Unavailable(Unavailable::Stopped),
            ReadError::Exhausted(_) => Self::Unavailable(Unavailable::TooManyRequests),
            ReadError::Replaced => Self::Unavailable(Unavailable::Timeout),
        }
    }
}

impl<R: Runtime> Replica<R> {
    /// Replicates a command through the leader and waits until this member has applied it. The requester's permission
    /// is checked when the command is applied.
    ///
    /// After [`Unavailable::NoLeader`], the command was not executed. After any other error, the outcome is unknown.
    pub async fn propose(&self, by: Requester, command: Command) -> Result<Answer, Unavailable> {
        let (_, answer) = self.propose_indexed(by, command).await?;
        Ok(answer)
    }

    /// Like [`propose`](Self::propose), but also returns the log index of the command.
    pub fn propose_indexed(
        &self,
        by: Requester,
        command: Command,
    ) -> impl Future<Output = Result<(u64, Answer), Unavailable>> {
        self.inner.proposals.execute(by, command, None)
    }

    /// Like [`Self::propose_indexed`], but begins no attempt after `is_abandoned` was set.
    pub fn propose_unless(
        &self,
        is_abandoned: &AtomicBool,
        by: Requester,
        command: Command,
    ) -> impl Future<Output = Result<(u64, Answer), Unavailable>> {
        self.inner.proposals.execute(by, command, Some(is_abandoned))
    }

    /// Waits until the compaction to `revision` has removed the old rows. This member must already have applied
    /// the compaction. There is no timeout, because removing many rows can take a long time.
    pub async fn compact_physically(&self, revision: i64) -> Result<(), Unavailable> {
        self.inner.state.compacted(revision).await.map_err(|_| Unavailable::Stopped)
    }

    /// Makes later reads of the local state linearizable. When this returns, this member has applied every write that
    /// any member acknowledged before the call.
    pub fn read_barrier(&self) -> impl Future<Output = Result<(), Unavailable>> {
        self.inner.reads.barrier()
    }

    /// Like [`read_barrier`](Self::read_barrier), but also fails if entries wait for a hung disk, which a read may not
    /// notice.
    pub async fn check_health(&self) -> Result<(), Unavailable> {
        let log = self.inner.leadership.bounded(self.leader_ops().log_progress().map(Ok));
        let log = log.inspect_err(|_| {
            tracing::warn!("a write to the log exceeds the request timeout; check the disk");
        });
        try_join(log, self.read_barrier()).await.map(drop)
    }

    /// Reads the local state. The read is linearizable only after a [`read_barrier`](Self::read_barrier).
    pub async fn range(&self, by: &Requester, range: Range) -> Result<RangeAnswer, RangeError> {
        Ok(self.range_for(by, &range, &Account::default(), Delivery::Whole).await?.answer)
    }

    /// Like [`Self::range`], within the memory and the turns of a client.
    pub async fn range_for(
        &self,
        by: &Requester,
        range: &Range,
        account: &Account,
        delivery: Delivery,
    ) -> Result<ChargedRange, RangeError> {
        let check = |machine: &Machine| machine.check_range_permitted(by, range);
        let read = pin!(self.inner.state.range_for(range, account, delivery).err_into());
        self.checked(by, check, read).await
    }

    /// Executes a read-only transaction on the local state.
    pub async fn read_txn(&self, by: &Requester, txn: Txn) -> Result<Answer, RangeError> {
        self.read_txn_for(by, &txn, &Account::default(), &mut Charge::default()).await
    }

    /// Like [`Self::read_txn`], but adds the rows to `charge`.
    pub async fn read_txn_for(
        &self,
        by: &Requester,
        txn: &Txn,
        account: &Account,
        charge: &mut Charge,
    ) -> Result<Answer, RangeError> {
        let check = |machine: &Machine| machine.check_txn_permitted(by, txn);
        loop {
            let read = self.inner.state.read_txn_for(txn, account, charge).err_into::<RangeError>();
            if let Some(answer) = self.checked(by, check, pin!(read)).await? {
                return Ok(answer);
            }
            // Every attempt to read locally conflicted with a concurrent write, so propose the transaction through
            // Raft. It cannot conflict then, because log entries are applied one at a time.
            let answer = Box::pin(self.propose(by.clone(), Command::Txn(txn.clone()))).await?;
            // The alarm CORRUPT refuses every logged transaction. It also stops the writes, so a local read succeeds.
            if !matches!(answer.outcome, Err(Rejection::Corrupt)) {
                return Ok(answer);
            }
        }
    }

    /// Checks the permission before and after a read, even a failed one, because it may be revoked during the read.
    // The future would store `read` twice if it took it by value.
    async fn checked<T, E: From<AuthRejection>>(
        &self,
        by: &Requester,
        check: impl Fn(&Machine) -> Result<(), AuthRejection>,
        read: Pin<&mut impl Future<Output = Result<T, E>>>,
    ) -> Result<T, E> {
        self.inner.state.with_machine(&check)?;
        let answer = read.await;
        self.inner.state.with_machine(|machine| {
            machine.auth().check_unchanged(by)?;
            check(machine)
        })?;
        answer
    }
}
