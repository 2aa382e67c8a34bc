//! Exclusive and ordered locks, with fencing.
//!
//! A lock is a key with a lease. A paused holder can lose its lease without noticing, so only fenced writes are safe:
//! [`Lock::commit`] for keys of the cluster, and [`Fence`] for any other resource.
//!
//! Each acquisition has its own lease, and releasing revokes it. With a shared lease, a delayed request could create
//! the key again after the release, and block the lock for as long as the process lives.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest, TxnResponse};
use tonic::Status;

use super::mirror::until_deleted;
use super::retry::once;
use super::session::{Claim, OnSilence, Session};
use super::{Error, Result, requests};
use crate::Client;

/// An acquired lock. Dropping it releases the lock in the background.
///
/// All users of a name must use the same kind of lock. `owner` becomes the value of the key. `ttl` is how long the lock
/// outlives a holder that has crashed.
#[derive(Debug)]
#[must_use = "dropping a lock releases it"]
pub struct Lock {
    session: Session,
    key: String,
    token: i64,
    /// The number of commits whose outcome is not known.
    in_doubt: AtomicUsize,
}

impl Lock {
    fn new(key: String, session: Session, token: i64) -> Self {
        Self { session, key, token, in_doubt: AtomicUsize::new(0) }
    }

    /// Acquires the exclusive lock, or returns `None` if it has a holder.
    pub async fn try_exclusive(
        client: &Client,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Self>> {
        let session = Session::open(client, ttl, OnSilence::GiveUp).await?;
        Ok(match session.guard(session.claim(name, owner)).await? {
            Claim::Won(token) => Some(Self::new(name.to_owned(), session, token)),
            Claim::Taken(_) => None,
        })
    }

    /// Waits for the exclusive lock. All waiters compete at each release.
    pub async fn exclusive(
        client: &Client,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Self> {
        loop {
            let session = Session::open(client, ttl, OnSilence::GiveUp).await?;
            match session.guard(compete(&session, name, owner)).await {
                Err(Error::Lost) => {}
                token => return Ok(Self::new(name.to_owned(), session, token?)),
            }
        }
    }

    /// Waits for the ordered lock, which is granted in the order of arrival. A waiter that loses its lease goes to the
    /// end of the queue.
    pub async fn ordered(client: &Client, name: &str, owner: &str, ttl: Duration) -> Result<Self> {
        loop {
            let session = Session::open(client, ttl, OnSilence::GiveUp).await?;
            match session.guard(queue(&session, name, owner)).await {
                Err(Error::Lost) => {}
                token => return Ok(Self::new(session.own_key(name), session, token?)),
            }
        }
    }

    /// The fencing token. Each later holder of the lock gets a higher token.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Runs `work`, and cancels it with [`Error::Lost`] when this process learns that the lock is lost.
    ///
    /// If a call of `commit` has an unknown outcome at that time, the error is [`Error::UnknownOutcome`] instead. With
    /// either error, successful commits stay in effect.
    pub async fn while_held<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let deleted = until_deleted(&self.session.client, self.key.as_bytes(), self.token);
        let result = tokio::select! {
            biased;
            result = deleted => result.and(Err(Error::Lost)),
            result = self.session.guard(work) => result,
        };
        match result {
            Err(Error::Lost | Error::Refused(_)) if self.in_doubt.load(Ordering::SeqCst) > 0 => {
                Err(Error::UnknownOutcome(Status::cancelled("the lock was lost during a write")))
            }
            result => result,
        }
    }

    /// Writes one key with [`Self::commit`].
    pub async fn put(&self, key: &str, value: &str) -> Result<()> {
        self.commit(vec![requests::put(key, value, 0)]).await.map(drop)
    }

    /// Executes the operations atomically if the lock is still held, and otherwise fails with [`Error::Lost`].
    ///
    /// A call that fails or is cancelled releases the lock, because its request may still be in flight. If the holder
    /// kept the lock, that request could overwrite one of the holder's later writes.
    pub async fn commit(&self, operations: Vec<RequestOp>) -> Result<TxnResponse> {
        if self.session.has_ended() {
            return Err(Error::Lost);
        }
        let compare = vec![Compare::created_at(self.key.clone(), self.token)];
        let request = TxnRequest { compare, success: operations, failure: Vec::new() };
        let unconfirmed = EndOnDrop(&self.session);
        self.in_doubt.fetch_add(1, Ordering::SeqCst);
        let result = once(|| async { self.session.client.kv().txn(request.clone()).await }).await;
        if !matches!(result, Err(Error::UnknownOutcome(_))) {
            self.in_doubt.fetch_sub(1, Ordering::SeqCst);
        }
        let response = result?;
        if !response.succeeded {
            return Err(Error::Lost);
        }
        std::mem::forget(unconfirmed);
        Ok(response)
    }

    /// Releases the lock, and waits at most one TTL for the cluster to confirm it.
    pub async fn release(self) {
        self.session.close().await;
    }
}

async fn compete(session: &Session, name: &str, owner: &str) -> Result<i64> {
    loop {
        match session.claim(name, owner).await? {
            Claim::Won(token) => return Ok(token),
            Claim::Taken(token) => until_deleted(&session.client, name.as_bytes(), token).await?,
        }
    }
}

/// Joins the lock's queue, waits until this session is first, and returns the fencing token. Each waiter watches only
/// its predecessor's key, so a release wakes one process.
async fn queue(session: &Session, name: &str, owner: &str) -> Result<i64> {
    let Claim::Won(token) = session.claim(&session.own_key(name), owner).await? else {
        return Err(Error::Lost);
    };
    let own_and_previous = RangeRequest {
        max_create_revision: token,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Descend.into(),
        limit: 2,
        ..requests::children(name)
    };
    loop {
        match &requests::read(&session.client, &own_and_previous).await?.kvs[..] {
            [own] if own.create_revision == token => return Ok(token),
            [own, previous] if own.create_revision == token => {
                until_deleted(&session.client, &previous.key, previous.create_revision).await?;
            }
            _ => return Err(Error::Lost),
        }
    }
}

struct EndOnDrop<'a>(&'a Session);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// Lets a resource outside the cluster refuse requests from former lock holders. The resource must store the `Fence`
/// together with its data.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fence {
    pub highest_token: i64,
}

impl Fence {
    /// Whether to serve a request with this fencing token: false if a higher token has been seen. Call this for reads
    /// as well as writes, and atomically with executing the request.
    #[must_use]
    pub fn admits(&mut self, token: i64) -> bool {
        self.highest_token = self.highest_token.max(token);
        token == self.highest_token
    }
}
