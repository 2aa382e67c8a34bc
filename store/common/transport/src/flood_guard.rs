//! Ends a connection whose client sends too many control frames or pings.
//!
//! h2 answers pings, settings and resets without reporting them to its caller, and hyper cannot close a connection with
//! the reason that gRPC clients understand. Therefore this layer, which lies between hyper and the socket, reads the
//! frame headers and sends the GOAWAY frame itself. It also reports the protocol errors that h2 sends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::floods::Floods;
use super::frames::{Frame, Frames, PREFACE, kind};

const ENHANCE_YOUR_CALM: u32 = 0xb;

pub(super) struct FloodGuard<C, N, S> {
    connection: C,
    /// Returns the time since the connection was opened.
    now: N,
    /// Creates the timer that limits the wait after GOAWAY.
    sleep: S,
    /// Limits how long the server waits for the client to close after GOAWAY; `None` until that wait starts.
    parting: Option<BoxFuture<'static, ()>>,
    protocol: Protocol,
    received: Frames,
    sent: Frames,
    floods: Floods,
    /// The GOAWAY frame, if the connection must end.
    goaway: Option<Goaway>,
    /// Wakes the reader when the current outgoing frame is complete, so that GOAWAY can follow.
    reader: Option<Waker>,
    report: Report,
}

/// Receives what the server did to a misbehaving client, and why.
type Report = Box<dyn Fn(&str) + Send>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    /// The protocol is not known yet. Holds the number of bytes received, all of which match the HTTP/2 preface.
    Unknown(usize),
    Http2,
    /// The connection does not use HTTP/2.
    Other,
}

#[derive(Debug)]
struct Goaway {
    frame: Vec<u8>,
    /// How many bytes of `frame` have been sent.
    sent: usize,
}

impl Goaway {
    fn new(latest_stream: u32, reason: &str) -> Self {
        let payload =
            [&latest_stream.to_be_bytes(), &ENHANCE_YOUR_CALM.to_be_bytes(), reason.as_bytes()]
                .concat();
        let frame = Frame { kind: kind::GOAWAY, flags: 0, stream: 0 }.with_payload(&payload);
        Self { frame, sent: 0 }
    }
}

impl<C, N: Fn() -> Duration, S> FloodGuard<C, N, S> {
    pub(super) fn new(connection: C, floods: Floods, now: N, sleep: S, report: Report) -> Self {
        Self {
            connection,
            now,
            sleep,
            parting: None,
            protocol: Protocol::Unknown(0),
            received: Frames::default(),
            sent: Frames::default(),
            floods,
            goaway: None,
            reader: None,
            report,
        }
    }

    /// Scans data from the client for floods of control frames.
    fn look(&mut self, mut bytes: &[u8]) {
        if let Protocol::Unknown(known) = self.protocol {
            let (begin, rest) = bytes.split_at(bytes.len().min(PREFACE.len() - known));
            let known = known + begin.len();
            self.protocol = match PREFACE[..known].ends_with(begin) {
                true if known == PREFACE.len() => Protocol::Http2,
                true => Protocol::Unknown(known),
                false => Protocol::Other,
            };
            bytes = rest;
        }
        if self.protocol != Protocol::Http2 {
            return;
        }
        // If a frame in `bytes` exceeds a rate limit, all of `bytes` is dropped, including any new requests. So
        // remember the last stream id from before this read for GOAWAY. It tells the client that later streams were not
        // processed and can be retried on another connection.
        let latest = self.floods.latest_stream();
        let (at, floods) = ((self.now)(), &mut self.floods);
        let mut flood = None;
        self.received.pass(bytes, |frame| flood = flood.or(floods.received(frame, at)));
        if let Some(reason) = flood {
            (self.report)(&format!("closed the connection: {reason}"));
        }
        self.goaway = flood.map(|reason| Goaway::new(latest, reason));
    }

    /// Tracks the frames in data that was sent to the client.
    fn passed(&mut self, bytes: &[u8]) {
        if self.protocol == Protocol::Http2 {
            let floods = &mut self.floods;
            self.sent.pass(bytes, |frame| floods.sent(frame));
            if let Some((kind, reason)) = self.sent.take_violation() {
                let action =
                    if kind == kind::GOAWAY { "closed the connection" } else { "reset a stream" };
                (self.report)(&format!("{action}: {reason:?}"));
            }
        }
    }
}

impl<C: AsyncWrite + Unpin, N, S> FloodGuard<C, N, S> {
    /// Sends GOAWAY. Must not be called while another frame is partly sent.
    fn say_goaway(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(goaway) = &mut self.goaway else { return Poll::Ready(Ok(())) };
        while goaway.sent < goaway.frame.len() {
            let rest = &goaway.frame[goaway.sent..];
            match ready!(Pin::new(&mut self.connection).poll_write(context, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => goaway.sent += sent,
            }
        }
        Pin::new(&mut self.connection).poll_flush(context)
    }
}

impl<C, N, S> FloodGuard<C, N, S>
where
    C: AsyncRead + AsyncWrite + Unpin,
    S: Fn() -> BoxFuture<'static, ()>,
{
    /// Sends GOAWAY, and waits until the client closes the connection or the timer ends.
    ///
    /// Drains incoming data meanwhile: closing a socket with unread data sends a TCP reset, which may make the client's
    /// kernel discard the GOAWAY.
    fn part(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if ready!(self.say_goaway(context)).is_err() {
            return Poll::Ready(());
        }
        let time_is_over = self.parting.get_or_insert_with(&self.sleep);
        if time_is_over.poll_unpin(context).is_ready() {
            return Poll::Ready(());
        }
        let mut dropped = [0; 4096];
        loop {
            let mut buffer = ReadBuf::new(&mut dropped);
            let read = ready!(Pin::new(&mut self.connection).poll_read(context, &mut buffer));
            if read.is_err() || buffer.filled().is_empty() {
                return Poll::Ready(());
            }
        }
    }
}

impl<C, N, S> AsyncRead for FloodGuard<C, N, S>
where
    C: AsyncRead + AsyncWrite + Unpin,
    N: Fn() -> Duration + Unpin,
    S: Fn() -> BoxFuture<'static, ()> + Unpin,
{
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.goaway.is_none() {
            let before = buffer.filled().len();
            let read = ready!(Pin::new(&mut self.connection).poll_read(context, buffer));
            self.look(&buffer.filled()[before..]);
            if self.goaway.is_none() {
                return Poll::Ready(read);
            }
            buffer.set_filled(before);
        }
        if self.sent.is_inside() {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        self.part(context).map(|()| Err(io::ErrorKind::ConnectionAborted.into()))
    }
}

impl<C, N, S> AsyncWrite for FloodGuard<C, N, S>
where
    C: AsyncWrite + Unpin,
    N: Fn() -> Duration + Unpin,
    S: Unpin,
{
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.goaway.is_some() {
            if !self.sent.is_inside() {
                // No frame may follow GOAWAY, so the data is dropped.
                return self.say_goaway(context).map_ok(|()| bytes.len());
            }
            bytes = &bytes[..bytes.len().min(self.sent.rest_bytes())];
        }
        let sent = ready!(Pin::new(&mut self.connection).poll_write(context, bytes))?;
        self.passed(&bytes[..sent]);
        if !self.sent.is_inside()
            && let Some(reader) = self.reader.take()
        {
            reader.wake();
        }
        Poll::Ready(Ok(sent))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.goaway.is_some() {
            let first = slices.iter().find(|slice| !slice.is_empty());
            return self.poll_write(context, first.map_or(&[], |slice| slice));
        }
        let sent = ready!(Pin::new(&mut self.connection).poll_write_vectored(context, slices))?;
        let mut left = sent;
        for slice in slices {
            let now = left.min(slice.len());
            self.passed(&slice[..now]);
            left -= now;
        }
        Poll::Ready(Ok(sent))
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    const PING: [u8; 17] = [0, 0, 8, kind::PING, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
    /// A DATA frame with two bytes of content for stream 1.
    const DATA: [u8; 11] = [0, 0, 2, kind::DATA, 0, 0, 0, 0, 1, 8, 9];

    type Sleep = fn() -> BoxFuture<'static, ()>;

    fn calm() -> (DuplexStream, FloodGuard<DuplexStream, impl Fn() -> Duration, Sleep>) {
        let (client, connection) = duplex(1 << 16);
        let floods = Floods::new(Some(Duration::from_secs(5)));
        let sleep: Sleep = || Box::pin(std::future::ready(()));
        (client, FloodGuard::new(connection, floods, || Duration::ZERO, sleep, Box::new(|_| {})))
    }

    fn goaway() -> Vec<u8> {
        Goaway::new(0, "too_many_pings").frame
    }

    #[tokio::test]
    async fn g96_a_client_that_pings_too_often_is_told_so_and_disconnected() {
        let (mut client, mut calm) = calm();
        client.write_all(PREFACE).await.unwrap();
        client.write_all(&PING.repeat(3)).await.unwrap();
        let mut taken = [0; PREFACE.len() + 3 * PING.len()];
        calm.read_exact(&mut taken).await.unwrap();
        client.write_all(&PING).await.unwrap();
        let error = calm.read(&mut taken).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(calm.write(&DATA).await.unwrap(), DATA.len(), "data after GOAWAY is discarded");
        drop(calm);
        let mut told = Vec::new();
        client.read_to_end(&mut told).await.unwrap();
        assert_eq!(told, goaway());
        assert_eq!(&told[17..], b"too_many_pings");
    }

    #[tokio::test]
    async fn a_frame_that_has_begun_is_completed_before_goaway() {
        let (mut client, mut calm) = calm();
        client.write_all(PREFACE).await.unwrap();
        let mut taken = [0; 1024];
        assert_eq!(calm.read(&mut taken).await.unwrap(), PREFACE.len());
        calm.write_all(&DATA[..10]).await.unwrap();
        client.write_all(&PING.repeat(5)).await.unwrap();
        assert!(calm.read(&mut taken).now_or_never().is_none(), "a frame is partly sent");
        let slices = [io::IoSlice::new(&DATA[10..]), io::IoSlice::new(&DATA)];
        assert_eq!(calm.write_vectored(&slices).await.unwrap(), 1);
        assert!(calm.read(&mut taken).await.is_err());
        drop(calm);
        let mut told = Vec::new();
        client.read_to_end(&mut told).await.unwrap();
        assert_eq!(told, [&DATA[..], &goaway()].concat());
    }

    #[tokio::test]
    async fn other_protocols_than_http_2_are_not_rate_limited() {
        let (mut client, mut calm) = calm();
        let begin = b"PRI is no method here";
        client.write_all(begin).await.unwrap();
        client.write_all(&PING.repeat(9)).await.unwrap();
        let mut taken = vec![0; begin.len() + 9 * PING.len()];
        calm.read_exact(&mut taken).await.unwrap();
        assert_eq!(calm.protocol, Protocol::Other);
        calm.write_all(b"HTTP/1.1 400").await.unwrap();
    }
}
