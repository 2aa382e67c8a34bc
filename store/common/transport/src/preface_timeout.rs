//! Closes a connection if the client does not send its first bytes in time.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use detcd_runtime::{Connection, forward_writes};
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, ReadBuf};

/// Length of the HTTP/2 preface. After this many bytes, HTTP/1 and HTTP/2 are distinguishable.
const PREFACE_BYTES: usize = 24;

/// A connection whose reads fail if its first bytes do not arrive before a deadline. Afterwards, the timeouts of the
/// protocol apply.
pub(super) struct PrefaceTimeout<C> {
    connection: C,
    awaited_bytes: usize,
    deadline: Option<BoxFuture<'static, ()>>,
}

impl PrefaceTimeout<Connection> {
    pub(super) fn new(connection: Connection, deadline: BoxFuture<'static, ()>) -> Self {
        Self { connection, awaited_bytes: PREFACE_BYTES, deadline: Some(deadline) }
    }
}

impl AsyncRead for PrefaceTimeout<Connection> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.connection).poll_read(context, buffer);
        if self.deadline.is_none() {
            return read;
        }
        let came = buffer.filled().len() - before;
        self.awaited_bytes = self.awaited_bytes.saturating_sub(came);
        if self.awaited_bytes == 0 {
            self.deadline = None;
            return read;
        }
        let passed =
            |deadline: &mut BoxFuture<'static, ()>| deadline.as_mut().poll(context).is_ready();
        if read.is_pending() && self.deadline.as_mut().is_some_and(passed) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        read
    }
}

forward_writes!(PrefaceTimeout);

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::{pending, ready};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn a_connection_without_a_whole_preface_times_out() {
        for sent in [&b""[..], b"PRI * HTTP/2.0"] {
            let (mut slow, connection) = duplex(64);
            slow.write_all(sent).await.unwrap();
            let mut opening = PrefaceTimeout::new(Box::new(connection), Box::pin(ready(())));
            let mut received = Vec::new();
            let error = opening.read_to_end(&mut received).await.unwrap_err();
            assert_eq!((&received[..], error.kind()), (sent, io::ErrorKind::TimedOut));
        }
    }

    #[tokio::test]
    async fn a_connection_may_be_idle_after_its_preface() {
        let (mut client, connection) = duplex(64);
        let mut opening = PrefaceTimeout::new(Box::new(connection), Box::pin(pending()));
        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        assert_eq!(opening.read(&mut [0; 64]).await.unwrap(), PREFACE_BYTES);
        assert!(opening.deadline.is_none());
        assert!(opening.read(&mut [0; 8]).now_or_never().is_none());
    }
}
