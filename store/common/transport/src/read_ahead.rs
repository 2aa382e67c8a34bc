//! Counts the requests that wait on a stream.
//!
//! h2 buffers a stream's unread requests up to its flow-control window, but hyper does not report their size. So a task
//! copies them into a buffer whose size is charged. When that buffer holds a whole window, the task stops reading, and
//! charges a second window for h2's buffer.
//!
//! If the budget has no room, the connection is closed. Ending only the stream would require its client to read it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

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

/// The service gets this much at a time, because its decoder would keep a larger buffer until the stream ends.
const FRAME_BYTES_MAX: usize = 4 << 10;

struct Buffer {
    data: Mutex<(VecDeque<u8>, Charge)>,
    reader: AtomicWaker,
    taken: Notify,
}

/// Wraps the requests of a stream.
pub fn read_ahead<R: Runtime>(requests: Body, account: &Account) -> Body {
    if account.is_unlimited() {
        return requests;
    }
    let data = Mutex::new((VecDeque::new(), account.queued()));
    let buffer = Arc::new(Buffer { data, reader: AtomicWaker::new(), taken: Notify::new() });
    let filling = fill(Arc::clone(&buffer), requests, account.clone());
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

async fn fill(buffer: Arc<Buffer>, mut requests: Body, account: Account) -> Result<(), Status> {
    let (mut window, window_bytes) = (account.queued(), account.stream_window_bytes() as usize);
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
        if buffer.len() >= window_bytes {
            window.set(window_bytes);
        }
        account.check_queued();
        while buffer.len() >= window_bytes {
            buffer.taken.notified().await;
        }
    }
}

impl Buffer {
    fn data(&self) -> MutexGuard<'_, (VecDeque<u8>, Charge)> {
        self.data.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, bytes: &[u8]) {
        let mut guard = self.data();
        let (data, charge) = &mut *guard;
        data.extend(bytes);
        charge.set(data.capacity());
        drop(guard);
        self.reader.wake();
    }

    fn take(&self) -> Option<Bytes> {
        let (data, charge) = &mut *self.data();
        if data.is_empty() {
            return None;
        }
        let frame = if data.capacity() > FRAME_BYTES_MAX {
            data.drain(..data.len().min(FRAME_BYTES_MAX)).collect()
        } else {
            Vec::from(std::mem::take(data))
        };
        if data.is_empty() {
            *data = VecDeque::new();
        }
        charge.set(data.capacity());
        self.taken.notify_one();
        Some(frame.into())
    }

    fn len(&self) -> usize {
        self.data().0.len()
    }
}
