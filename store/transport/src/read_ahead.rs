//! Counts the requests that wait on a stream.
//!
//! h2 buffers up to a window for a stream that is not read, and hyper does not tell how much. So a task reads a little
//! ahead of the service. If the service falls further behind, the stream is charged for a full window.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use detcd_budget::{Account, Charge, in_own_task};
use detcd_runtime::Runtime;
use futures_util::task::AtomicWaker;
use futures_util::{FutureExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tokio::sync::Notify;
use tonic::Status;
use tonic::body::Body;

use super::reply::lacks_memory;

const AHEAD_BYTES: usize = 4 << 10;
/// A service that takes its requests within this time keeps up, so its stream is never refused.
const PATIENCE: Duration = Duration::from_millis(10);

struct Buffer {
    data: Mutex<(Vec<u8>, Charge)>,
    reader: AtomicWaker,
    emptied: Notify,
}

/// Wraps the requests of a stream. They end with an error if they wait, and the budget has no room for them.
pub fn read_ahead<R: Runtime>(requests: Body, account: &Account) -> Body {
    if account.is_unlimited() {
        return requests;
    }
    let data = Mutex::new((Vec::new(), account.unread()));
    let buffer = Arc::new(Buffer { data, reader: AtomicWaker::new(), emptied: Notify::new() });
    let filling = fill::<R>(Arc::clone(&buffer), requests, account.clone());
    let (mut filling, mut end) = (Some(Box::pin(in_own_task::<R, _>(filling))), None);
    Body::new(StreamBody::new(stream::poll_fn(move |task| {
        buffer.reader.register(task.waker());
        if let Some(Poll::Ready(result)) = filling.as_mut().map(|it| it.poll_unpin(task)) {
            (filling, end) = (None, result.and_then(Result::err));
        }
        match buffer.take() {
            Some(data) => Poll::Ready(Some(Ok(Frame::data(data)))),
            None if filling.is_some() => Poll::Pending,
            None => Poll::Ready(end.take().map(Err)),
        }
    })))
}

async fn fill<R: Runtime>(
    buffer: Arc<Buffer>,
    mut requests: Body,
    account: Account,
) -> Result<(), Status> {
    let mut window = account.unread();
    loop {
        let frame = if let Some(frame) = requests.frame().now_or_never() {
            frame
        } else {
            window.set(0);
            requests.frame().await
        };
        let Some(frame) = frame.transpose()? else { return Ok(()) };
        // The requests of gRPC have no trailers.
        buffer.push(&frame.into_data().unwrap_or_default());
        if buffer.is_full() {
            window.set(account.stream_window_bytes() as usize);
            if Box::pin(R::timeout(PATIENCE, buffer.room())).await.is_err() {
                account.keep_unread().map_err(|_| lacks_memory())?;
                Box::pin(buffer.room()).await;
            }
        }
    }
}

impl Buffer {
    fn data(&self) -> MutexGuard<'_, (Vec<u8>, Charge)> {
        self.data.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, bytes: &[u8]) {
        let mut guard = self.data();
        let (data, charge) = &mut *guard;
        data.extend_from_slice(bytes);
        charge.set(data.capacity());
        drop(guard);
        self.reader.wake();
    }

    fn take(&self) -> Option<Bytes> {
        let (data, charge) = &mut *self.data();
        if data.is_empty() {
            return None;
        }
        charge.set(0);
        self.emptied.notify_one();
        Some(std::mem::take(data).into())
    }

    fn is_full(&self) -> bool {
        self.data().0.len() >= AHEAD_BYTES
    }

    async fn room(&self) {
        while self.is_full() {
            self.emptied.notified().await;
        }
    }
}
