//! Renews a lease, and fails over to the next endpoint if the connection is lost.

use std::time::Duration;

use detcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::{AsyncRuntime as _, Instant as _};
use tonic::{Response, Status};

use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::session::Session;

/// Minimum time between two requests.
const PAUSE_MIN: Duration = Duration::from_millis(500);

pub(super) struct Renewal {
    session: Session,
    pub(super) lease: i64,
    /// The TTL in the server's last response; zero before the first response.
    ttl: Duration,
    /// When the last successful request was sent.
    renewed: Moment,
}

impl Renewal {
    pub(super) fn new(session: Session, lease: i64) -> Self {
        Self { session, lease, ttl: Duration::ZERO, renewed: Moment::now() }
    }

    /// Records a successful grant or renewal. `asked` is when the request was sent, and `ttl` is in
    /// seconds.
    pub(super) fn succeeded(&mut self, asked: Moment, ttl: i64) {
        self.ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0));
        self.renewed = asked;
    }

    /// A lower bound for the lease's remaining time.
    pub(super) fn left(&self) -> Duration {
        self.ttl.saturating_sub(self.renewed.elapsed())
    }

    /// The time between renewals: a third of the TTL, as in etcd's client.
    fn interval(&self) -> Duration {
        (self.ttl / 3).max(PAUSE_MIN)
    }

    /// Waits until the next renewal is due.
    pub(super) async fn pause(&self) {
        TokioRuntime::sleep(self.interval().saturating_sub(self.renewed.elapsed())).await;
    }

    /// Renews the lease. Retries on a new connection until the TTL has elapsed. The TTL in the
    /// response is 0 if the lease no longer exists.
    pub(super) async fn renew(&mut self) -> Result<LeaseKeepAliveResponse> {
        loop {
            let asked = Moment::now();
            let left = self.left();
            // Time out early enough to try another connection before the lease expires.
            let limit = if left.is_zero() { self.session.limit } else { left.min(self.interval()) };
            let failure = match TokioRuntime::timeout(limit, self.ask()).await {
                Ok(Ok(answer)) => {
                    self.succeeded(asked, answer.ttl);
                    return Ok(answer);
                }
                Ok(Err(failure)) => failure,
                Err(_) => Failure::error("context deadline exceeded"),
            };
            TokioRuntime::sleep(PAUSE_MIN.min(self.left())).await;
            let left = self.left();
            if left.is_zero() {
                return Err(failure);
            }
            // If reconnecting fails, the next request fails too, and the loop retries.
            let _ = TokioRuntime::timeout(left, self.session.reconnect()).await;
        }
    }

    async fn ask(&self) -> Result<LeaseKeepAliveResponse> {
        let request = tokio_stream::once(LeaseKeepAliveRequest { id: self.lease });
        let mut lease = self.session.client.lease();
        let asking = async move {
            let mut answers = lease.lease_keep_alive(request).await?.into_inner();
            let answer = answers.message().await?;
            answer
                .map(Response::new)
                .ok_or_else(|| Status::unavailable("the server ended the stream"))
        };
        self.session.answer(asking).await
    }

    /// Returns the session for use by other requests. Reconnects first if the connection is closed.
    pub(super) async fn session(&mut self) -> Result<&Session> {
        self.session.revive().await?;
        Ok(&self.session)
    }
}
