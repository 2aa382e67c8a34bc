//! Keeps waiting for a write whose client has given up.
//!
//! The write still loads the log. If it freed its turn, a client with a short timeout could fill the log's queue.

use std::future::poll_fn;
use std::task::Poll;

use detcd_replica::Replica;
use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::mpsc;

/// The turns of the writes bound this queue.
#[derive(Debug, Clone)]
pub(super) struct Abandoned(mpsc::UnboundedSender<BoxFuture<'static, ()>>);

impl Abandoned {
    pub(super) fn start<R: Runtime>() -> Self {
        let (sender, mut writes) = mpsc::unbounded_channel::<BoxFuture<'static, ()>>();
        let writes = stream::poll_fn(move |task| writes.poll_recv(task));
        drop(R::spawn(writes.for_each_concurrent(None, |write| write).boxed()));
        Self(sender)
    }

    /// Awaits `write`, and adopts it if the returned future is dropped.
    pub(super) async fn guard<R: Runtime, T: 'static>(
        &self,
        replica: &Replica<R>,
        write: BoxFuture<'static, T>,
    ) -> T {
        let mut guard = Guard { abandoned: self, replica, write: None };
        let result = guard.write.insert(write).await;
        guard.write = None;
        result
    }
}

struct Guard<'a, R: Runtime, T: 'static> {
    abandoned: &'a Abandoned,
    replica: &'a Replica<R>,
    write: Option<BoxFuture<'static, T>>,
}

impl<R: Runtime, T> Drop for Guard<'_, R, T> {
    fn drop(&mut self) {
        let Some(mut write) = self.write.take() else { return };
        let Some(leader) = self.replica.leader() else { return };
        let replica = self.replica.clone();
        // The write must not go to a later leader, where it could overwrite the client's next write.
        let rest = poll_fn(move |task| match replica.leader() == Some(leader) {
            true => write.poll_unpin(task).map(drop),
            false => Poll::Ready(()),
        });
        // This fails only while the runtime stops.
        _ = self.abandoned.0.send(rest.boxed());
    }
}
