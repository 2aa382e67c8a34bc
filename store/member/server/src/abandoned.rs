//! Keeps waiting for a write whose client has given up.
//!
//! The write still loads the log. If it freed its turn, a client with a short timeout could fill the log's queue.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use detcd_machine::{Command, Requester};
use detcd_replica::{Answer, Replica, Unavailable};
use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::mpsc;

use super::admission::Admitted;

type Write = BoxFuture<'static, Result<Answer, Unavailable>>;

/// The turns of the writes bound this queue.
#[derive(Debug, Clone)]
pub(super) struct Abandoned(mpsc::UnboundedSender<Write>);

impl Abandoned {
    pub(super) fn start<R: Runtime>() -> Self {
        let (sender, mut writes) = mpsc::unbounded_channel::<Write>();
        let writes = stream::poll_fn(move |task| writes.poll_recv(task));
        drop(R::spawn(writes.buffer_unordered(usize::MAX).count().boxed()));
        Self(sender)
    }

    /// Proposes `command`, and adopts the proposal if the returned future is dropped.
    pub(super) async fn run_to_end<R: Runtime>(
        &self,
        replica: Replica<R>,
        admitted: Admitted,
        by: Requester,
        command: Command,
    ) -> Result<Answer, Unavailable> {
        let mut guard = Guard { queue: self, is_abandoned: Arc::default(), write: None };
        let is_abandoned = Arc::clone(&guard.is_abandoned);
        let write = Box::pin(async move {
            let _admitted = admitted;
            Ok(replica.propose_unless(&is_abandoned, by, command).await?.1)
        });
        let result = guard.write.insert(write).await;
        guard.write = None;
        result
    }
}

struct Guard<'a> {
    queue: &'a Abandoned,
    /// Prevents a late attempt, which could overwrite the client's next write.
    is_abandoned: Arc<AtomicBool>,
    write: Option<Write>,
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        if let Some(write) = self.write.take() {
            self.is_abandoned.store(true, Relaxed);
            // This fails only while the runtime stops.
            _ = self.queue.0.send(write);
        }
    }
}
