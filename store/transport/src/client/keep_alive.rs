//! Detects a dead peer with HTTP/2 keep-alive pings.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use detcd_runtime::Runtime;
use h2::{Ping, PingPong};
use openraft_rt::{AsyncRuntime, Instant};

use super::KeepAlive;

/// Sends a ping when no data has arrived for a while, and times out if the peer does not respond.
pub(super) struct KeepAliveTimer<R: Runtime> {
    options: KeepAlive,
    heard_at: <R as AsyncRuntime>::Instant,
    phase: Phase<R>,
}

enum Phase<R: Runtime> {
    /// No timer is running.
    Quiet,
    /// Waits until `interval` has passed since the last data from the peer.
    Listening(Pin<Box<<R as AsyncRuntime>::Sleep>>),
    /// Waits for the response to a ping, until this deadline.
    Asked(Pin<Box<<R as AsyncRuntime>::Sleep>>),
}

impl<R: Runtime> KeepAliveTimer<R> {
    pub(super) fn new(options: KeepAlive) -> Self {
        let heard_at = <R as AsyncRuntime>::Instant::now();
        Self { options, heard_at, phase: Phase::Quiet }
    }

    pub(super) fn heard(&mut self) {
        self.heard_at = <R as AsyncRuntime>::Instant::now();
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
                    if <R as AsyncRuntime>::Instant::now() < self.heard_at + self.options.interval {
                        self.listen();
                    } else if is_indifferent {
                        self.phase = Phase::Quiet;
                    } else if pings.send_ping(Ping::opaque()).is_ok() {
                        self.phase = Phase::Asked(Box::pin(R::sleep(self.options.timeout)));
                    } else {
                        return Poll::Pending;
                    }
                }
                Phase::Asked(until) => match pings.poll_pong(task) {
                    Poll::Ready(Ok(_)) => {
                        self.heard();
                        self.phase = Phase::Quiet;
                    }
                    Poll::Ready(Err(_)) => return Poll::Pending,
                    Poll::Pending => return until.as_mut().poll(task),
                },
            }
        }
    }

    fn listen(&mut self) {
        let until = self.heard_at + self.options.interval;
        self.phase = Phase::Listening(Box::pin(R::sleep_until(until)));
    }
}
