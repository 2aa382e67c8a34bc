//! Closes a connection if its client accepts no data for too long.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection whose writes fail if the client accepts no data for too long. Without this timeout, a client that opens
/// streams and never reads would make the server hold all queued responses in memory.
///
/// Any progress restarts the timeout, so slow clients are not affected. This covers only a stalled socket; individual
/// unread streams have their own limits.
pub(super) struct WriteTimeout<C, S> {
    connection: C,
    /// Creates the timer for a write that makes no progress.
    sleep: S,
    stalled: Option<BoxFuture<'static, ()>>,
}

impl<C, S: Fn() -> BoxFuture<'static, ()>> WriteTimeout<C, S> {
    pub(super) fn new(connection: C, sleep: S) -> Self {
        Self { connection, sleep, stalled: None }
    }

    /// Resets the timer if a write made progress. Returns an error if the write is still blocked when the timer
    /// expires.
    fn moved<T>(
        &mut self,
        attempt: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if attempt.is_ready() {
            self.stalled = None;
            return attempt;
        }
        let sleep = &self.sleep;
        let stalled = self.stalled.get_or_insert_with(sleep);
        if stalled.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        attempt
    }
}

impl<C: AsyncRead + Unpin, S: Unpin> AsyncRead for WriteTimeout<C, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_read(context, buffer)
    }
}

impl<C, S> AsyncWrite for WriteTimeout<C, S>
where
    C: AsyncWrite + Unpin,
    S: Fn() -> BoxFuture<'static, ()> + Unpin,
{
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let attempt = Pin::new(&mut self.connection).poll_write(context, bytes);
        self.moved(attempt, context)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let attempt = Pin::new(&mut self.connection).poll_flush(context);
        self.moved(attempt, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let attempt = Pin::new(&mut self.connection).poll_shutdown(context);
        self.moved(attempt, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let attempt = Pin::new(&mut self.connection).poll_write_vectored(context, slices);
        self.moved(attempt, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::{pending, ready};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn a_write_times_out_if_the_client_reads_nothing() {
        let (_deaf, connection) = duplex(64);
        let mut flowing = WriteTimeout::new(connection, || ready(()).boxed());
        assert_eq!(flowing.write(&[0; 100]).await.unwrap(), 64);
        let error = flowing.write(&[0; 100]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_slow_reader_resets_the_write_timeout() {
        let (mut slow, connection) = duplex(64);
        let mut flowing = WriteTimeout::new(connection, || pending().boxed());
        for _ in 0..10 {
            assert_eq!(flowing.write(&[0; 64]).await.unwrap(), 64);
            assert!(flowing.write(&[0; 64]).now_or_never().is_none());
            assert!(flowing.stalled.is_some());
            slow.read_exact(&mut [0; 64]).await.unwrap();
        }
        flowing.write_all(&[0; 64]).await.unwrap();
        assert!(flowing.stalled.is_none());
    }
}
