//! Detects a dead peer with HTTP/2 keep-alive pings.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use detcd_runtime::Runtime;
use h2::{Ping, PingPong};
use openraft_rt::{AsyncRuntime, Instant};

use super::KeepAlive;

/// A ping waits behind the data that was sent before it. The timer allows for a link of 50 kB/s, but adds at most two
/// timeouts. Without that time, a large message could end every connection that tries to carry it.
const TIME_PER_BYTE: Duration = Duration::from_micros(20);

/// Sends a ping when no data has arrived for a while, and times out if the peer does not respond.
pub(super) struct KeepAliveTimer<R: Runtime> {
    options: KeepAlive,
    heard_at: <R as AsyncRuntime>::Instant,
    /// When a slow link would have delivered all sent data.
    delivered_at: <R as AsyncRuntime>::Instant,
    phase: Phase<R>,
}

enum Phase<R: Runtime> {
    /// No timer is running.
    Quiet,
    /// Waits until `interval` has passed since the last data from the peer.
    Listening(Pin<Box<<R as AsyncRuntime>::Sleep>>),
    /// Waits for the response to a ping. `backlog` is the time that the data in front of the ping may take.
    Asked { until: Pin<Box<<R as AsyncRuntime>::Sleep>>, backlog: Duration },
}

impl<R: Runtime> KeepAliveTimer<R> {
    pub(super) fn new(options: KeepAlive) -> Self {
        let heard_at = <R as AsyncRuntime>::Instant::now();
        Self { options, heard_at, delivered_at: heard_at, phase: Phase::Quiet }
    }

    pub(super) fn heard(&mut self) {
        self.heard_at = <R as AsyncRuntime>::Instant::now();
    }

    pub(super) fn sent(&mut self, bytes: usize) {
        let now = <R as AsyncRuntime>::Instant::now();
        let added = TIME_PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
        let backlog = self.delivered_at.saturating_duration_since(now) + added;
        self.delivered_at = now + backlog.min(self.options.timeout.saturating_mul(2));
    }

    /// Resolves when a ping times out. While `is_idle` (no request in flight), pings are sent only if
    /// [`KeepAlive::while_idle`] is set.
    pub(super) fn poll_end(
        &mut self,
        task: &mut Context<'_>,
        pings: &mut PingPong,
        is_idle: bool,
    ) -> Poll<()> {
        let is_indifferent = is_idle && !self.options.while_idle;
        loop {
            match &mut self.phase {
                Phase::Quiet if is_indifferent => return Poll::Pending,
                Phase::Quiet => self.listen(),
                // The timer keeps running between requests, so a busy connection does not need a timer for each
                // request.
                Phase::Listening(until) => {
                    ready!(until.as_mut().poll(task));
                    let now = <R as AsyncRuntime>::Instant::now();
                    if now < self.heard_at + self.options.interval {
                        self.listen();
                    } else if is_indifferent {
                        self.phase = Phase::Quiet;
                    } else if pings.send_ping(Ping::opaque()).is_ok() {
                        let backlog = self.delivered_at.saturating_duration_since(now);
                        let until =
                            Box::pin(R::sleep(self.options.timeout.saturating_add(backlog)));
                        self.phase = Phase::Asked { until, backlog };
                    } else {
                        return Poll::Pending;
                    }
                }
                Phase::Asked { until, backlog } => match pings.poll_pong(task) {
                    Poll::Ready(Ok(_)) => {
                        self.heard();
                        self.phase = Phase::Quiet;
                    }
                    Poll::Ready(Err(_)) => return Poll::Pending,
                    Poll::Pending => {
                        ready!(until.as_mut().poll(task));
                        // Responses show that the peer is still working through the backlog.
                        let left = backlog.saturating_sub(self.heard_at.elapsed());
                        if left.is_zero() {
                            return Poll::Ready(());
                        }
                        *until = Box::pin(R::sleep(left));
                    }
                },
            }
        }
    }

    fn listen(&mut self) {
        let until = self.heard_at + self.options.interval;
        self.phase = Phase::Listening(Box::pin(R::sleep_until(until)));
    }
}
