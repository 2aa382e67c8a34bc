//! Keeps work going while its consumer is not polled.

use detcd_runtime::Runtime;
use tokio::sync::oneshot;

/// Runs `work` in its own task, until the returned future is dropped. `None` if the runtime stops.
///
/// Work that takes turns needs this if a client can suspend its consumer. The client could otherwise keep a turn.
pub fn in_own_task<R: Runtime, T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> + Send {
    let (mut sender, receiver) = oneshot::channel();
    drop(R::spawn(async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            output = work => drop(sender.send(output)),
        }
    }));
    async { receiver.await.ok() }
}
