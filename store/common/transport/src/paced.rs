//! Reads a client's requests no faster than the member serves them.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use detcd_budget::Account;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A round of `Streams` reads this many bytes. Otherwise one connection would start thousands of calls ahead of others.
const BURST_BYTES: usize = 32 << 10;
/// A longer backlog means an outage. Reading then goes on, because pings and reads share the connection.
const PAUSE_MAX: Duration = Duration::from_secs(1);

pub(super) struct Paced<C> {
    connection: C,
    account: Account,
    burst_bytes: usize,
    pause: Option<BoxFuture<'static, bool>>,
    /// False from the timeout of a pause until the end of that backlog.
    may_pause: bool,
}

impl<C> Paced<C> {
    pub(super) fn new(connection: C, account: Account) -> Self {
        Self { connection, account, burst_bytes: 0, pause: None, may_pause: true }
    }

    fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if !self.account.has_backlog() {
            self.may_pause = true;
        } else if self.may_pause {
            let begin = || Box::pin(self.account.clone().backlog_ends(PAUSE_MAX)) as _;
            self.may_pause = ready!(self.pause.get_or_insert_with(begin).as_mut().poll(context));
        }
        self.pause = None;
        Poll::Ready(())
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for Paced<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (burst_bytes, before) = (std::mem::take(&mut self.burst_bytes), buffer.filled().len());
        if burst_bytes >= BURST_BYTES && !self.account.is_unlimited() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_pause(context));
        ready!(Pin::new(&mut self.connection).poll_read(context, buffer))?;
        let bytes = buffer.filled().len() - before;
        self.burst_bytes = burst_bytes.saturating_add(bytes);
        self.account.note_received(bytes);
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Paced<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.connection).poll_write(context, bytes));
        Poll::Ready(written.inspect(|bytes| self.account.note_sent(*bytes)))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.connection).poll_write_vectored(context, slices));
        Poll::Ready(written.inspect(|bytes| self.account.note_sent(*bytes)))
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
