//! Group commit: one task takes batches from the queue and makes them durable.

use std::io;
use std::sync::Arc;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_runtime::Runtime;
use tokio::sync::{Notify, SetOnce};

use super::Error;
use super::queue::Queued;
use super::segment::Segment;
use super::state::{Ended, State};
use super::writer::{self, Setting, Writer};

/// Data shared by the `Log` handles and the task that writes the WAL.
pub(super) struct Shared<R: Runtime> {
    state: Mutex<State<R>>,
    /// Notified when an operation is queued or the log must stop.
    pub wake: Notify,
    /// Notified after each written batch, to wake callers that wait for room or for progress.
    pub drained: Notify,
    /// The reason why the log has failed.
    pub failure: SetOnce<String>,
}

impl<R: Runtime> Shared<R> {
    pub(super) fn new(state: State<R>) -> Self {
        Self {
            state: Mutex::new(state),
            wake: Notify::new(),
            drained: Notify::new(),
            failure: SetOnce::new(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State<R>> {
        self.state.lock().expect("nobody panics while holding the state")
    }

    /// Locks the state to shut the log down, even if another task panicked while it held the lock.
    fn state_to_end(&self) -> MutexGuard<'_, State<R>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the log after all queued operations are written.
    pub(super) fn begin_stop(&self) {
        self.state_to_end().ended.get_or_insert(Ended::Stopped);
        self.wake.notify_one();
        self.drained.notify_waiters();
    }

    fn fail(&self, error: &Error, batch: Vec<Queued>) {
        let kind = match error {
            Error::Io { source, .. } => source.kind(),
            _ => io::ErrorKind::Other,
        };
        tracing::error!(%error, "write-ahead log failed");
        self.end(&Ended::Failed { kind, reason: error.to_string() }, batch);
    }

    /// Closes the log immediately, and fails all pending operations with `ended`.
    fn end(&self, ended: &Ended, batch: Vec<Queued>) {
        let waiting = self.state_to_end().fail(ended.clone());
        if let Ended::Failed { reason, .. } = ended {
            // `set` fails if an earlier failure is already recorded. That first reason is kept.
            let _ = self.failure.set(reason.clone());
        }
        for queued in batch.into_iter().chain(waiting) {
            (queued.done)(Err(ended.io_error()));
        }
        self.drained.notify_waiters();
    }
}

/// Marks the log as failed if the writing task panics, so that nobody waits forever.
struct EndOnPanic<R: Runtime>(Arc<Shared<R>>);

impl<R: Runtime> Drop for EndOnPanic<R> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = "the writing task panicked".to_owned();
            self.0.end(&Ended::Failed { kind: io::ErrorKind::Other, reason }, Vec::new());
        }
    }
}

/// Runs until the log stops or fails.
pub(super) async fn run<R: Runtime>(shared: Arc<Shared<R>>, mut writer: Writer, setting: Setting) {
    let _guard = EndOnPanic(shared.clone());
    let mut closing = None;
    loop {
        let has_removed = match remove_empty(&shared, &writer, &setting).await {
            Ok(None) => false,
            Ok(Some(removed)) => {
                closing = Some(R::spawn(close::<R>(removed, closing)));
                true
            }
            Err(error) => return shared.fail(&error, Vec::new()),
        };
        let (batch, ended) = {
            let mut state = shared.state();
            (state.next_batch(setting.options.batch_bytes_max), state.ended.is_some())
        };
        let Some(batch) = batch else {
            if has_removed {
                continue;
            }
            if ended {
                if let Some(closing) = closing {
                    _ = closing.await;
                }
                return;
            }
            shared.wake.notified().await;
            continue;
        };
        let (returned, batch, outcome) = R::blocking(move || {
            let outcome = writer.write(&batch);
            (writer, batch, outcome)
        })
        .await;
        writer = returned;
        let receipt = match outcome {
            Ok(receipt) => receipt,
            Err(error) => return shared.fail(&error, batch.ops),
        };
        shared.state().complete(&batch, receipt);
        for queued in batch.ops {
            (queued.done)(Ok(()));
        }
        shared.drained.notify_waiters();
    }
}

/// Deletes the oldest segment file if none of its entries is needed any more, and returns that segment. At most one
/// file is deleted between two batches, because each deletion syncs the directory and so delays the queued writes.
async fn remove_empty<R: Runtime>(
    shared: &Shared<R>,
    writer: &Writer,
    setting: &Setting,
) -> Result<Option<Segment>, Error> {
    let empty = shared.state().take_empty_segment(writer.segment().sequence);
    let Some(empty) = empty else { return Ok(None) };
    let disk = setting.disk.clone();
    R::blocking(move || writer::remove(disk.as_ref(), &empty).map(|()| Some(empty))).await
}

/// The kernel frees a deleted file's blocks when the file is closed. No batch should wait for that.
async fn close<R: Runtime>(removed: Segment, previous: Option<R::JoinHandle<()>>) {
    if let Some(previous) = previous {
        _ = previous.await;
    }
    R::blocking(move || drop(removed)).await;
}
