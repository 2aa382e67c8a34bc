//! Combines the small writes of a connection into few system calls.
//!
//! h2 flushes after every data frame of 256 bytes or more, and whenever one stream has something to send. So
//! [`WriteBuffer`] ignores flushes, and [`WriteBuffer::drive`] writes the buffer when the connection's task is idle.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use detcd_runtime::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// When the buffer has this size, further writes wait until the connection has taken the buffer.
const BYTES_MAX: usize = 64 << 10;
/// Initial capacity of the buffer. An idle connection has no buffer.
const BYTES_MIN: usize = 1 << 10;

/// A connection with buffered writes. Clones share the connection, and must all be used by one task.
#[derive(Clone)]
pub(super) struct WriteBuffer(Arc<Mutex<Inner>>);

struct Inner {
    connection: Connection,
    buffer: Vec<u8>,
    /// How many bytes of `buffer` the connection has taken.
    written: usize,
    /// Whether a write or a shutdown waits until the buffer is sent.
    is_awaited: bool,
}

impl WriteBuffer {
    pub(super) fn new(connection: Connection) -> Self {
        let inner = Inner { connection, buffer: Vec::new(), written: 0, is_awaited: false };
        Self(Arc::new(Mutex::new(inner)))
    }

    /// Runs `protocol`, which uses a clone of this connection, and sends its writes. Fails if a write fails.
    ///
    /// After this function returns, [`drain`](Self::drain) must send the last writes.
    pub(super) async fn drive<T>(
        &self,
        mut protocol: Pin<&mut impl Future<Output = T>>,
    ) -> io::Result<T> {
        poll_fn(move |task| {
            if let Poll::Ready(output) = protocol.as_mut().poll(task) {
                return Poll::Ready(Ok(output));
            }
            let mut inner = self.lock();
            if inner.buffer.is_empty() {
                return Poll::Pending;
            }
            ready!(inner.poll_drain(task))?;
            inner.buffer = Vec::new();
            if std::mem::take(&mut inner.is_awaited) {
                task.waker().wake_by_ref();
            }
            Poll::Pending
        })
        .await
    }

    pub(super) async fn drain(&self) -> io::Result<()> {
        poll_fn(|task| self.lock().poll_drain(task)).await
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn poll_emptied(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let drained = self.poll_drain(task);
        self.is_awaited = drained.is_pending();
        drained
    }

    fn poll_drain(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while self.written < self.buffer.len() {
            let rest = &self.buffer[self.written..];
            match ready!(Pin::new(&mut self.connection).poll_write(task, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                taken => self.written += taken,
            }
        }
        ready!(Pin::new(&mut self.connection).poll_flush(task))?;
        self.buffer.clear();
        self.written = 0;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for WriteBuffer {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().connection).poll_read(task, into)
    }
}

impl AsyncWrite for WriteBuffer {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(task, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.lock();
        if inner.buffer.len() == BYTES_MAX {
            ready!(inner.poll_emptied(task))?;
        }
        let before = inner.buffer.len();
        inner.buffer.reserve(BYTES_MIN.saturating_sub(before));
        for slice in slices {
            let taken = slice.len().min(BYTES_MAX - inner.buffer.len());
            inner.buffer.extend_from_slice(&slice[..taken]);
        }
        Poll::Ready(Ok(inner.buffer.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_emptied(task))?;
        Pin::new(&mut inner.connection).poll_shutdown(task)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use futures_util::FutureExt;
    use futures_util::future::join;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[test]
    fn writes_are_sent_together_when_the_task_is_idle() {
        let (near, mut far) = duplex(64);
        let mut buffer = WriteBuffer::new(Box::new(near));
        for byte in [1, 2] {
            buffer.write_u8(byte).now_or_never().unwrap().unwrap();
            buffer.flush().now_or_never().unwrap().unwrap();
        }
        assert!(far.read_u8().now_or_never().is_none());
        assert!(buffer.drive(pin!(pending::<()>())).now_or_never().is_none());
        assert_eq!(far.read_u16().now_or_never().unwrap().unwrap(), 0x0102);
    }

    #[test]
    fn a_failed_write_ends_the_protocol() {
        let mut buffer = WriteBuffer::new(Box::new(duplex(64).0));
        buffer.write_u8(1).now_or_never().unwrap().unwrap();
        assert!(buffer.drive(pin!(pending::<()>())).now_or_never().unwrap().is_err());
    }

    #[tokio::test]
    async fn a_slow_reader_gets_all_bytes_in_order() {
        let (near, mut far) = duplex(1000);
        let buffer = WriteBuffer::new(Box::new(near));
        let sent: Vec<u8> = (0..=250).cycle().take(3 * BYTES_MAX + 7).collect();
        let mut writer = buffer.clone();
        let writing = pin!(async {
            writer.write_all(&sent).await?;
            writer.shutdown().await
        });
        let mut received = Vec::new();
        let (written, read) = join(buffer.drive(writing), far.read_to_end(&mut received)).await;
        written.unwrap().and(read).unwrap();
        assert!(received == sent);
    }
}
