//! Serves the key-values of a large transaction or deletion, which runs without them.
//!
//! So no member holds them whole, and only the member that answers reads them.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::response_op::Response;
use detcd_machine::{Txn, TxnOutcome};
use detcd_runtime::Runtime;
use detcd_state::{ReadError, State};
use tonic::Status;

use super::admission::Caller;
use super::txn_reply::TxnReply;

/// A transaction that waits longer for memory fails, because it keeps its history from compaction meanwhile.
const TIME_MAX: Duration = Duration::from_secs(120);

/// The result of a transaction without its lists.
pub(super) struct Bare {
    pub(super) response: Response,
    pub(super) outcome: TxnOutcome,
    pub(super) revision: i64,
}

/// Calls `run`, which executes `txn` without its lists, and then adds them.
///
/// Check the permission for `txn` first. Without its lists, it no longer shows that `prev_kv` reads.
pub(super) async fn serve<R: Runtime, F: Future<Output = Result<Bare, Status>> + Send>(
    state: &State<R>,
    caller: &Caller,
    txn: &Txn,
    run: impl Fn() -> F + Sync,
) -> Result<TxnReply, Status> {
    let serving = async {
        loop {
            let reader = state.list_reader(txn, &caller.account).await;
            let reader = reader.map_err(|error| caller.read_error(error.into()))?;
            let Bare { response, outcome, revision } = run().await?;
            let lists = txn.lists(&outcome, revision);
            match reader.read(&Vec::from_iter(lists.iter().flatten())).await {
                Ok((ranges, rows)) => {
                    let mut ranges = ranges.into_iter();
                    let ranges = lists.iter().map(|list| list.as_ref().and_then(|_| ranges.next()));
                    return Ok(TxnReply::with_lists(response, ranges, rows));
                }
                // The write has taken effect, so the error must not look like a refusal.
                Err(_) if !txn.is_read_only() => return Err(Error::Timeout.into()),
                // A snapshot has replaced the history.
                Err(ReadError::Rejected(_)) => {}
                Err(error) => return Err(caller.read_error(error.into())),
            }
        }
    };
    R::timeout(TIME_MAX, serving).await.map_err(|_| Error::Timeout)?
}
