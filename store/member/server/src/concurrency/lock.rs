//! The gRPC service `v3lockpb.Lock`.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};
use detcd_api::v3lockpb::lock_server::Lock;
use detcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use tonic::{Request, Response, Status};

use super::wait::first_created;
use super::{Client, error, found, own_key, prefix, put, revision};
use crate::RpcResult;

#[derive(Clone)]
pub(crate) struct LockService<R: Runtime> {
    client: Client<R>,
}

impl<R: Runtime> LockService<R> {
    pub(crate) fn new(client: Client<R>) -> Self {
        Self { client }
    }
}

async fn lock<R: Runtime>(
    client: &Client<R>,
    request: LockRequest,
    gone: &Stop,
) -> Result<LockResponse, Status> {
    let session = client.session(request.lease).await?;
    let (prefix, key) = (prefix(&request.name), own_key(&request.name, session.lease));
    let locked = acquire(client, &prefix, key, session.lease, gone).await;
    client.close_unless(locked.is_ok() && !gone.is_stopped(), session).await;
    locked
}

async fn acquire<R: Runtime>(
    client: &Client<R>,
    prefix: &Bytes,
    key: Bytes,
    lease: i64,
    gone: &Stop,
) -> Result<LockResponse, Status> {
    let owner = RequestOp::from(first_created(prefix));
    let txn = TxnRequest {
        compare: vec![Compare::created_at(key.clone(), 0)],
        success: vec![put(key.clone(), Bytes::new(), lease), owner.clone()],
        failure: vec![RangeRequest::key(key.clone()).into(), owner],
    };
    let entered = client.enter(txn, gone).await?;
    let own_revision = match found(&entered, 0) {
        Some(own) if !entered.succeeded => own.create_revision,
        _ => revision(&entered),
    };
    if found(&entered, 1).is_none_or(|owner| owner.create_revision == own_revision) {
        return Ok(LockResponse { header: entered.header, key });
    }
    match client.wait_for_turn(prefix, &key, own_revision, gone).await {
        // The caller's key is gone, usually because its lease has ended during the wait.
        Ok(own) if own.kvs.is_empty() => Err(Error::SessionExpired.into()),
        Ok(own) => Ok(LockResponse { header: own.header, key }),
        Err(status) => {
            client.give_up(client.delete(key)).await;
            Err(status)
        }
    }
}

#[tonic::async_trait]
impl<R: Runtime> Lock for LockService<R> {
    async fn lock(&self, request: Request<LockRequest>) -> RpcResult<LockResponse> {
        let (metadata, _, request) = request.into_parts();
        let client = self.client.on_behalf_of(&metadata);
        self.client.attend(async move |gone| lock(&client, request, &gone).await).await
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> RpcResult<UnlockResponse> {
        let (metadata, _, UnlockRequest { key }) = request.into_parts();
        let deleted = self.client.on_behalf_of(&metadata).delete(key).await.map_err(error)?;
        Ok(Response::new(UnlockResponse { header: deleted.header }))
    }
}
