//! A session is a lease that a background task keeps alive. The task revokes the lease when the session ends.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, RangeRequest, TxnRequest,
};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::{Response, Status};

use super::retry::retry;
use super::{Error, Result, requests};
use crate::Client;

#[derive(Debug)]
pub(super) struct Session {
    pub(super) client: Client,
    lease: i64,
    /// Signals the end of the session. The semaphore has no permits, so `acquire` waits until `end` closes it or the
    /// lease is lost.
    alive: Arc<Semaphore>,
    task: JoinHandle<()>,
}

/// The result of trying to create a key: `Won` if this session owns the key, `Taken` if not. Both hold the key's create
/// revision.
pub(super) enum Claim {
    Won(i64),
    Taken(i64),
}

/// What a session does when the cluster has confirmed no renewal for one TTL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnSilence {
    GiveUp,
    /// Keeps sending renewals. The lease may still exist, because a new leader restarts all TTLs.
    KeepTrying,
}

impl Session {
    pub(super) async fn open(
        client: &Client,
        ttl: Duration,
        on_silence: OnSilence,
    ) -> Result<Self> {
        let ttl = i64::try_from(ttl.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
        let (sent, granted) = retry(|| async {
            let sent = Instant::now();
            let response = client.lease().lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?;
            Ok(response.map(|granted| (sent, granted)))
        })
        .await?;
        // Uses the granted TTL, because the cluster raises a requested TTL that is below its minimum.
        let ttl = Duration::from_secs(u32::try_from(granted.ttl).unwrap_or(u32::MAX).into());
        let lease = Lease { client: client.clone(), id: granted.id, ttl, on_silence };
        let alive = Arc::new(Semaphore::new(0));
        let task = tokio::spawn(lease.maintain(sent, Arc::clone(&alive)));
        Ok(Self { client: client.clone(), lease: granted.id, alive, task })
    }

    /// A key under `name/` that no other session uses. etcd's own locks and elections use the same form.
    pub(super) fn own_key(&self, name: &str) -> String {
        format!("{name}/{:x}", self.lease)
    }

    /// Creates the key with this lease, unless the key exists.
    pub(super) async fn claim(&self, key: &str, value: &str) -> Result<Claim> {
        let create = TxnRequest {
            compare: vec![Compare::created_at(key.to_owned(), 0)],
            success: vec![requests::put(key, value, self.lease)],
            failure: Vec::new(),
        };
        loop {
            let created = retry(|| async { self.client.kv().txn(create.clone()).await }).await?;
            if created.succeeded {
                return Ok(Claim::Won(created.header.unwrap_or_default().revision));
            }
            let stored = requests::read(&self.client, &RangeRequest::key(key.to_owned())).await?;
            match stored.kvs.first() {
                // An earlier attempt took effect, but its response was lost.
                Some(it) if it.lease == self.lease => return Ok(Claim::Won(it.create_revision)),
                Some(it) => return Ok(Claim::Taken(it.create_revision)),
                None => {}
            }
        }
    }

    /// Runs `work`, and cancels it when the session ends.
    pub(super) async fn guard<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            _ = self.alive.acquire() => Err(Error::Lost),
            result = work => result,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.alive.is_closed()
    }

    pub(super) fn end(&self) {
        self.alive.close();
    }

    /// Ends the session, and waits at most one TTL for the revocation.
    pub(super) async fn close(mut self) {
        self.end();
        _ = (&mut self.task).await;
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.end();
    }
}

struct Lease {
    client: Client,
    id: i64,
    ttl: Duration,
    on_silence: OnSilence,
}

impl Lease {
    async fn maintain(self, requested: Instant, alive: Arc<Semaphore>) {
        tokio::select! {
            biased;
            _ = alive.acquire() => {}
            () = self.renew_until_lost(requested) => alive.close(),
        }
        let request = LeaseRevokeRequest { id: self.id };
        let revoke = retry(|| async { self.client.lease().lease_revoke(request).await });
        // If this fails, the lease expires by itself.
        _ = timeout(self.ttl, revoke).await;
    }

    /// Renews the lease until it is lost. The TTL is counted from when a request was sent, so that the local deadline
    /// passes before the lease expires in the cluster.
    async fn renew_until_lost(&self, mut renewed: Instant) {
        let mut deadline = renewed + self.ttl;
        loop {
            sleep_until(renewed + self.ttl / 3).await;
            match timeout_at(deadline, retry(|| self.renew())).await {
                Ok(Ok(Some(sent))) => (renewed, deadline) = (sent, sent + self.ttl),
                Err(_) if self.on_silence == OnSilence::KeepTrying => {
                    deadline = Instant::now() + self.ttl;
                }
                _ => return,
            }
        }
    }

    /// Renews the lease once. Returns the time at which the request was sent, or `None` if the lease has expired.
    async fn renew(&self) -> tonic::Result<Response<Option<Instant>>> {
        let sent = Instant::now();
        let request = tokio_stream::once(LeaseKeepAliveRequest { id: self.id });
        let mut responses = self.client.lease().lease_keep_alive(request).await?.into_inner();
        let response = responses.message().await?;
        let response =
            response.ok_or_else(|| Status::unavailable("the member ended the stream"))?;
        Ok(Response::new((response.ttl > 0).then_some(sent)))
    }
}
