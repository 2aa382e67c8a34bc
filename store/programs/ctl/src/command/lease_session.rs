//! Keeps the lease of a lock or an election alive, and handles interrupts.

use detcd_api::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use openraft_rt::Instant as _;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tonic::{Response, Status};

use super::lease_keep_alive::Renewal;
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::session::{Session, is_transient, repeated, sent};

/// Attempts to get a new lease after a lost connection. Limited, because errors such as NOSPACE are permanent.
const GRANT_ATTEMPTS: u32 = 10;

pub(super) struct LeaseSession {
    renewal: Renewal,
    ttl: i64,
}

impl LeaseSession {
    pub(super) async fn begin(session: &Session, ttl: i64) -> Result<Self> {
        let asked = Moment::now();
        let request = LeaseGrantRequest { ttl, id: 0 };
        // Retrying is safe: a duplicate grant only leaves an unused lease, which expires.
        let granted = repeated!(session, lease.lease_grant(request)).await?;
        let mut renewal = Renewal::new(session.clone(), granted.id);
        renewal.succeeded(asked, granted.ttl);
        Ok(Self { renewal, ttl })
    }

    /// Waits for `ask`, a Lock or Campaign call with the given lease id. Returns `None` if the lease expires first.
    ///
    /// After a lost connection, retries with a new lease. Reusing the old lease would reuse its lock key, which the
    /// previous member deletes when it notices the disconnect, possibly after the retry has acquired the lock.
    pub(super) async fn win<T, F>(&mut self, ask: impl Fn(Session, i64) -> F) -> Result<Option<T>>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut session = self.session().await?.clone();
        loop {
            let asking = ask(session.clone(), self.lease());
            match self.during(asking).await {
                None => return Ok(None),
                Some(Ok(won)) => return Ok(Some(won.into_inner())),
                Some(Err(status)) if !is_transient(&status) && !session.is_outdated(&status) => {
                    return Err(status.into());
                }
                Some(Err(status)) => notice!("Warning: {}; waiting again", status.message()),
            }
            let replacing = Self::begin_again(&mut session, self.ttl);
            let Some(next) = self.during(replacing).await else { return Ok(None) };
            let request = LeaseRevokeRequest { id: std::mem::replace(self, next?).lease() };
            // If the revocation fails, the old lease's lock key blocks the new attempt until that lease expires.
            self.during(repeated!(session, lease.lease_revoke(request))).await;
        }
    }

    async fn begin_again(session: &mut Session, ttl: i64) -> Result<Self> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            session.recover().await?;
            match Self::begin(session, ttl).await {
                Ok(lease_session) => return Ok(lease_session),
                Err(failure) if attempts == GRANT_ATTEMPTS => return Err(failure),
                Err(failure) => notice!("Warning: {}", failure.text.unwrap_or_default()),
            }
        }
    }

    /// Renews the lease while `work` runs. Returns `None` if the lease expires first.
    async fn during<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.expired() => None,
            done = work => Some(done),
        }
    }

    fn lease(&self) -> i64 {
        self.renewal.lease
    }

    /// Keeps renewing the lease, and returns once the server reports it gone or its TTL has run out on the local clock.
    /// Cancel-safe: the next call keeps the same deadline.
    pub(super) async fn expired(&mut self) {
        loop {
            self.renewal.pause().await;
            if self.renewal.left().is_zero() {
                return;
            }
            match self.renewal.renew().await {
                Ok(answer) if answer.ttl > 0 => {}
                Ok(_) | Err(_) => return,
            }
        }
    }

    /// Keeps renewing the lease until the program is interrupted. Fails with `loss` if the lease expires first.
    pub(super) async fn hold(&mut self, interrupts: &mut Interrupts, loss: &str) -> Result<()> {
        tokio::select! {
            biased;
            () = interrupts.next() => Ok(()),
            () = self.expired() => Err(Failure::error(loss)),
        }
    }

    /// Returns the session for use by other requests. Reconnects first if the connection is closed.
    pub(super) async fn session(&mut self) -> Result<&Session> {
        self.renewal.session().await
    }

    /// Revokes the lease, which releases the lock or the leadership.
    pub(super) async fn end(mut self) {
        let request = LeaseRevokeRequest { id: self.lease() };
        // If this fails, the lease expires by itself.
        if let Ok(session) = self.session().await {
            let _ = sent!(session, lease.lease_revoke(request)).await;
        }
    }
}

/// Receives SIGINT and SIGTERM.
pub(super) struct Interrupts {
    interrupt: Signal,
    terminate: Signal,
}

impl Interrupts {
    /// Installs the signal handlers, so that the signals no longer terminate the process.
    pub(super) fn noticed() -> Result<Self> {
        let listen = |kind| signal(kind).map_err(|error| Failure::error(error.to_string()));
        let interrupt = listen(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: listen(SignalKind::terminate())? })
    }

    /// Runs `work`, unless a signal comes first.
    pub(super) async fn cancel<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            () = self.next() => Err(Failure::error("context canceled")),
            done = work => done,
        }
    }

    pub(super) async fn next(&mut self) {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
