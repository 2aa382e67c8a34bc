//! The background task of a connection. It sends and receives frames, and detects a dead peer.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use detcd_runtime::{Connection, Runtime, forward_writes};
use tokio::io::{AsyncRead, ReadBuf};

use super::{KeepAliveTimer, State};

pub(super) struct Driver<R: Runtime> {
    connection: h2::client::Connection<Listened, Bytes>,
    ping_pong: Option<h2::PingPong>,
    timer: KeepAliveTimer<R>,
    traffic: Arc<Traffic>,
    state: Arc<State>,
}

impl<R: Runtime> Driver<R> {
    pub(super) fn new(
        mut connection: h2::client::Connection<Listened, Bytes>,
        timer: KeepAliveTimer<R>,
        traffic: Arc<Traffic>,
        state: Arc<State>,
    ) -> Self {
        let ping_pong = connection.ping_pong();
        Self { connection, ping_pong, timer, traffic, state }
    }
}

impl<R: Runtime> Future for Driver<R> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        this.state.driver.register(task.waker());
        // Read incoming data before checking the keep-alive timeout: if this process was paused, the response to a ping
        // may already have arrived.
        if let Poll::Ready(result) = Pin::new(&mut this.connection).poll(task) {
            if let Err(error) = result {
                tracing::debug!(%error, "connection ended");
            }
            return Poll::Ready(());
        }
        if this.traffic.has_received.swap(false, Ordering::Relaxed) {
            this.timer.heard();
        }
        if let bytes @ 1.. = this.traffic.sent_bytes.swap(0, Ordering::Relaxed) {
            this.timer.sent(bytes);
        }
        let is_idle = this.state.running.load(Ordering::Acquire) == 0;
        let Some(pings) = &mut this.ping_pong else { return Poll::Pending };
        this.timer.poll_end(task, pings, is_idle).map(|()| {
            tracing::debug!("closing the connection: keep-alive ping timed out");
            this.state.is_silent.store(true, Ordering::Relaxed);
        })
    }
}

impl<R: Runtime> Drop for Driver<R> {
    fn drop(&mut self) {
        self.state.is_closed.store(true, Ordering::Relaxed);
    }
}

/// What has passed through the connection since the driver last looked.
#[derive(Default)]
pub(super) struct Traffic {
    has_received: AtomicBool,
    sent_bytes: AtomicUsize,
}

/// A byte stream that records its traffic.
pub(super) struct Listened<C = Connection> {
    connection: C,
    traffic: Arc<Traffic>,
}

pub(super) fn listened(connection: Connection) -> (Listened, Arc<Traffic>) {
    let traffic = Arc::<Traffic>::default();
    (Listened { connection, traffic: Arc::clone(&traffic) }, traffic)
}

impl<C> Listened<C> {
    fn sent(&self, bytes: usize) {
        self.traffic.sent_bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl AsyncRead for Listened {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.connection).poll_read(task, buffer);
        if buffer.filled().len() > before {
            self.traffic.has_received.store(true, Ordering::Relaxed);
        }
        read
    }
}

forward_writes!(Listened, sent);
