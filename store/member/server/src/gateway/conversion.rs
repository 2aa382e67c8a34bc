//! Chooses the thread that converts between JSON and protobuf.

use detcd_budget::{Account, in_own_task};
use detcd_runtime::Runtime;
use tonic::Status;

/// A larger message is not converted on a thread that also sends heartbeats.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// Runs the conversion of a message of `bytes` bytes. A large one takes the client's turn in a task of its own,
/// because a client that stops reading must not keep that turn.
pub(super) async fn convert<R: Runtime, T: Send + 'static>(
    bytes: usize,
    account: &Account,
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    if bytes <= INLINE_BYTES_MAX {
        return work();
    }
    let account = account.clone();
    let converting = in_own_task::<R, _>(async move {
        let _charge = account.response(bytes);
        let _turn = account.read_turn(bytes).await;
        R::blocking(work).await
    });
    converting.await.ok_or(detcd_api::Error::Stopped)?
}
