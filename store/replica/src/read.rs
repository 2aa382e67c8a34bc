//! Serves reads from the local state, and makes them linearizable on request.

use detcd_machine::{AuthRejection, Command, Machine, Range, Rejection, Requester, Txn};
use detcd_runtime::Runtime;
use detcd_state::ReadError;
use openraft_rt::Instant;

use super::ask_leader::{Leader, Twice};
use super::meter::SLOW_READ_INDEX;
use super::{Answer, RangeAnswer, Replica, Unavailable};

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
            ReadError::Replaced => Self::Unavailable(Unavailable::Timeout),
        }
    }
}

impl<R: Runtime> Replica<R> {
    /// Makes later reads of the local state linearizable. When this returns, this member has applied every write that
    /// any member acknowledged before the call (G17).
    pub async fn read_barrier(&self) -> Result<(), Unavailable> {
        self.bounded(async {
            let index = self.read_index().await?;
            self.inner.state.applied(index).await;
            Ok(())
        })
        .await
    }

    async fn read_index(&self) -> Result<u64, Unavailable> {
        let begin = R::Instant::now();
        let asked = self.ask_for_read_index().await;
        let meter = &self.inner.meter;
        if asked.is_err() {
            meter.failed_read_indexes.inc();
        }
        if begin.elapsed() > SLOW_READ_INDEX {
            meter.slow_read_indexes.inc();
        }
        asked
    }

    async fn ask_for_read_index(&self) -> Result<u64, Unavailable> {
        self.ask_leader(Twice::Harmless, |leader| async move {
            if leader == Leader::This {
                return self.inner.local.read_index().await;
            }
            self.inner.readers.join().await.unwrap_or_else(|unserved| Err(unserved.into()))
        })
        .await
    }

    /// Reads the local state. The read is linearizable only after a [`read_barrier`](Self::read_barrier) (G11, G17).
    pub async fn range(&self, by: &Requester, range: Range) -> Result<RangeAnswer, RangeError> {
        let check = |machine: &Machine| machine.check_range_permitted(by, &range);
        let read = async { Ok(self.inner.state.range(&range).await?) };
        self.checked(by, check, read).await
    }

    /// Executes a read-only transaction on the local state (G35).
    pub async fn read_txn(&self, by: &Requester, txn: Txn) -> Result<Answer, RangeError> {
        let check = |machine: &Machine| machine.check_txn_permitted(by, &txn);
        let read = async { Ok::<_, RangeError>(self.inner.state.read_txn(&txn).await?) };
        match self.checked(by, check, read).await? {
            Some(answer) => Ok(answer),
            // Every attempt to read locally conflicted with a concurrent write, so propose the transaction through
            // Raft. It cannot conflict then, because log entries are applied one at a time.
            None => Ok(Box::pin(self.propose(by.clone(), Command::Txn(txn))).await?),
        }
    }
}
