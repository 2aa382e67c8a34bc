//! Learns whether a server accepts the client's certificate.
//!
//! In TLS 1.3, the client's handshake ends before the server has judged it. The verdict is the result of the first read.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use detcd_runtime::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// The future ends at the first read from the returned connection.
pub(crate) fn observe(
    connection: Connection,
) -> (Connection, impl Future<Output = io::Result<()>>) {
    let (sender, verdict) = oneshot::channel();
    let verdict = async { verdict.await.unwrap_or_else(|_| Err(refusal(None))) };
    (Box::new(Observed { connection, verdict: Some(sender) }), verdict)
}

fn refusal(error: Option<&io::Error>) -> io::Error {
    let cause = match error.and_then(|it| it.get_ref()?.downcast_ref()) {
        Some(rustls::Error::AlertReceived(alert)) => {
            format!("refused the connection with the TLS alert {alert:?}")
        }
        // etcd sends no alert for a revoked certificate.
        _ => "closed the connection after the TLS handshake".to_owned(),
    };
    io::Error::other(format!("the server {cause}; check --cert and --key, and the server's log"))
}

struct Observed {
    connection: Connection,
    verdict: Option<oneshot::Sender<io::Result<()>>>,
}

impl Observed {
    /// A failed write would end the connection before the server's reason is read.
    fn excused<T>(&self, written: io::Result<T>, success: T) -> io::Result<T> {
        if self.verdict.is_some() { written.or(Ok(success)) } else { written }
    }
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.connection).poll_read(task, buffer));
        if let Some(verdict) = self.verdict.take() {
            let has_data = buffer.filled().len() > before;
            _ = verdict.send(if has_data { Ok(()) } else { Err(refusal(read.as_ref().err())) });
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection)
            .poll_write(task, bytes)
            .map(|it| self.excused(it, bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(task).map(|it| self.excused(it, ()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(task)
    }
}
