//! Locks and elections. As in etcd, an in-process client builds them from keys with leases, transactions and watches.
//!
//! A caller that wants a lock creates the key `NAME/LEASE`, with the id of its lease in hexadecimal, and attaches the
//! key to the lease. The oldest key holds the lock. Every other caller waits until all older keys are deleted.
//!
//! Each call runs in its own task, which is notified when the caller cancels the call, reaches its deadline or loses
//! its connection. The task can therefore clean up after a failed call. It deletes the caller's key, and revokes any
//! lease that it granted for the caller.
//!
//! As in etcd, if an internal request fails, the caller gets that request's error message with the code `Unknown`.

mod election;
mod lock;
mod wait;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::lease_server::Lease;
use detcd_api::etcdserverpb::response_op::Response as Answer;
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use detcd_api::mvccpb::KeyValue;
use detcd_budget::Account;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_state::Delivery;
use detcd_watch::WatchService;
use openraft_rt::Select2;
use tokio::sync::oneshot;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::identity;
use super::kv::KvService;
use super::lease::LeaseService;
use crate::RpcResult;

pub(super) use self::election::ElectionService;
pub(super) use self::lock::LockService;

/// TTL in seconds of the lease that a call grants if the caller names no lease.
const SESSION_TTL: i64 = 60;

/// The gRPC path of `LeaseGrant`. A lock or election request without a lease gets a new lease, so its sender must be
/// allowed to call this method.
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";

/// An in-process client that sends requests with the caller's credentials.
#[derive(Clone)]
pub(super) struct Client<R: Runtime> {
    replica: Replica<R>,
    kv: KvService<R>,
    lease: LeaseService<R>,
    watch: WatchService<R>,
    /// The tasks of the running calls.
    tasks: Tasks<R>,
    caller: MetadataMap,
    /// Pays for events that wait for the caller. Only an observer can leave them unread.
    account: Account,
}

struct Session {
    lease: i64,
    /// Whether the lease was granted for this call, because the request did not name one.
    is_new: bool,
}

impl<R: Runtime> Client<R> {
    pub(super) fn new(
        replica: Replica<R>,
        (kv, lease, watch): (KvService<R>, LeaseService<R>, WatchService<R>),
        tasks: Tasks<R>,
    ) -> Self {
        Self {
            replica,
            kv,
            lease,
            watch,
            tasks,
            caller: MetadataMap::new(),
            account: Account::default(),
        }
    }

    fn on_behalf_of(&self, caller: &MetadataMap) -> Self {
        Self { caller: caller.clone(), ..self.clone() }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.caller.clone(), http::Extensions::new(), message)
    }

    async fn range(&self, range: RangeRequest) -> Result<RangeResponse, Status> {
        Ok(self.kv.range(self.request(range), Delivery::Whole).await?.into_inner().decoded())
    }

    async fn txn(&self, txn: TxnRequest) -> Result<TxnResponse, Status> {
        Ok(self.kv.txn(self.request(txn)).await?.decoded())
    }

    /// Creates the caller's key, unless the caller leaves before there is a leader. A write that a leader may have
    /// received is awaited, because its key needs a cleanup.
    async fn enter(&self, txn: TxnRequest, gone: &Stop) -> Result<TxnResponse, Status> {
        let cancelled = async {
            while self.replica.leadership().present_leader().is_none() {
                if gone.is_stopped() {
                    return;
                }
                _ = R::timeout(self.replica.heartbeat(), gone.stopped()).await;
            }
            std::future::pending().await
        };
        match R::select2(Box::pin(self.txn(txn)), Box::pin(cancelled)).await {
            Select2::First(entered) => entered,
            Select2::Second(()) => Err(Error::NoLeader.into()),
        }
    }

    async fn delete(&self, key: Bytes) -> Result<DeleteRangeResponse, Status> {
        let delete = DeleteRangeRequest::key(key);
        Ok(self.kv.delete_range(self.request(delete)).await?.decoded())
    }

    /// Runs a call to completion, even if the caller disconnects. The [`Stop`] signal notifies the call of the
    /// disconnect.
    async fn attend<T, F>(&self, call: impl FnOnce(Stop) -> F) -> RpcResult<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Status>> + Send + 'static,
    {
        struct Caller(Stop);
        impl Drop for Caller {
            fn drop(&mut self) {
                self.0.stop();
            }
        }
        let caller = Caller(Stop::default());
        let call = call(caller.0.clone());
        let (answer, answered) = oneshot::channel();
        self.tasks.spawn(async move {
            // Sending fails only if the caller has disconnected.
            let _ = answer.send(call.await);
        });
        let answer = answered.await.unwrap_or_else(|_| Err(Error::Stopped.into()));
        answer.map(Response::new).map_err(error)
    }

    async fn session(&self, lease: i64) -> Result<Session, Status> {
        if lease != 0 {
            return Ok(Session { lease, is_new: false });
        }
        identity::admit(&self.replica, GRANT, self.caller.as_ref()).await?;
        let grant = LeaseGrantRequest { ttl: SESSION_TTL, id: 0 };
        let lease = self.lease.lease_grant(self.request(grant)).await?.into_inner().id;
        Ok(Session { lease, is_new: true })
    }

    /// Revokes the session's lease if it was granted for this call and the call failed. The client cannot revoke the
    /// lease, because an error response does not contain the lease id.
    async fn close_unless(&self, succeeded: bool, session: Session) {
        if session.is_new && !succeeded {
            let revoke = LeaseRevokeRequest { id: session.lease };
            self.give_up(self.lease.lease_revoke(self.request(revoke))).await;
        }
    }

    async fn give_up<T>(&self, removing: impl Future<Output = Result<T, Status>>) {
        if let Err(error) = removing.await {
            tracing::debug!(%error, "cleanup after a failed call failed; its key or lease remains until the lease expires");
        }
    }
}

fn prefix(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

/// The key that a caller with this lease creates for the lock or election `name`.
fn own_key(name: &[u8], lease: i64) -> Bytes {
    // etcd formats the id with Go's `%x`, which writes -255 as `-ff`. Rust's `{:x}` would write the two's complement.
    let sign = if lease < 0 { "-" } else { "" };
    [name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
}

/// The `range_end` for `prefix`. The prefix ends in a slash, so incrementing its last byte cannot overflow.
fn prefix_end(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}

fn put(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    PutRequest { key, value, lease, ..Default::default() }.into()
}

/// The first key-value returned by operation number `at` of a transaction, if that operation is a range.
fn found(response: &TxnResponse, at: usize) -> Option<&KeyValue> {
    match response.responses.get(at)?.response.as_ref()? {
        Answer::ResponseRange(range) => range.kvs.first(),
        Answer::ResponsePut(_) | Answer::ResponseDeleteRange(_) | Answer::ResponseTxn(_) => None,
    }
}

fn revision(response: &TxnResponse) -> i64 {
    response.header.as_ref().map_or(0, |header| header.revision)
}

/// Like etcd, keeps an inner request's error message but changes its code to `Unknown`. `Stopped` keeps its code, which
/// clients need to fail over to another member.
fn error(status: Status) -> Status {
    if status.message() == Error::Stopped.message() {
        return Error::Stopped.into();
    }
    Status::unknown(status.message())
}

fn lost_leader() -> Status {
    Error::ElectionNotLeader.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_named_by_their_lease_in_hex() {
        assert_eq!(own_key(b"l", 0x15), "l/15");
        assert_eq!(own_key(b"l", i64::MAX), "l/7fffffffffffffff");
        assert_eq!(own_key(b"l", -0xff), "l/-ff");
        assert_eq!(own_key(b"", 0xab), "/ab");
        assert_eq!((prefix(b"l"), prefix_end(b"l/")), ("l/".into(), "l0".into()));
    }

    #[test]
    fn errors_keep_their_text_and_lose_their_code() {
        let status = error(Error::LeaseNotFound.into());
        assert_eq!(status.code(), tonic::Code::Unknown);
        assert_eq!(status.message(), Error::LeaseNotFound.message());
        assert_eq!(error(Error::Stopped.into()).code(), tonic::Code::Unavailable);
    }
}
