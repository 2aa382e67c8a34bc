//! The calls to a member, independent of the type of its channel.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_etcd_format::WITHOUT_KEYS;
use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codegen::{Body as HttpBody, StdError};
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};

/// The bytes of a snapshot.
pub type Pieces = BoxStream<'static, Result<Bytes, String>>;
type Call<T> = BoxFuture<'static, Result<T, Status>>;

pub trait Connection: Send + Sync {
    fn range(&self, request: RangeRequest) -> Call<RangeResponse>;
    fn txn(&self, request: TxnRequest) -> Call<TxnResponse>;
    fn watch_all(&self, start_revision: i64) -> Call<Streaming<WatchResponse>>;
    fn auth_status(&self) -> Call<AuthStatusResponse>;
    fn leases(&self) -> Call<LeaseLeasesResponse>;
    fn time_to_live(&self, id: i64) -> Call<LeaseTimeToLiveResponse>;
    /// etcd and earlier releases send the keys anyway.
    fn snapshot_without_keys(&self) -> Call<Streaming<SnapshotResponse>>;
}

macro_rules! call {
    ($client:expr, $method:ident, $request:expr) => {{
        let (mut client, request) = ($client, $request);
        Box::pin(async move { Ok(client.$method(request).await?.into_inner()) })
    }};
}

impl<T> Connection for Client<T>
where
    T: GrpcService<Body> + Clone + Send + Sync + 'static,
    T::Future: Send,
    T::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <T::ResponseBody as HttpBody>::Error: Into<StdError> + Send,
{
    fn range(&self, request: RangeRequest) -> Call<RangeResponse> {
        call!(self.kv(), range, request)
    }

    fn txn(&self, request: TxnRequest) -> Call<TxnResponse> {
        call!(self.kv(), txn, request)
    }

    fn watch_all(&self, start_revision: i64) -> Call<Streaming<WatchResponse>> {
        let create =
            WatchRequest::from(WatchCreateRequest { start_revision, ..WatchCreateRequest::all() });
        call!(self.watch(), watch, stream::iter([create]).chain(stream::pending()))
    }

    fn auth_status(&self) -> Call<AuthStatusResponse> {
        call!(self.auth(), auth_status, AuthStatusRequest {})
    }

    fn leases(&self) -> Call<LeaseLeasesResponse> {
        call!(self.lease(), lease_leases, LeaseLeasesRequest {})
    }

    fn time_to_live(&self, id: i64) -> Call<LeaseTimeToLiveResponse> {
        call!(self.lease(), lease_time_to_live, LeaseTimeToLiveRequest { id, keys: false })
    }

    fn snapshot_without_keys(&self) -> Call<Streaming<SnapshotResponse>> {
        let mut request = Request::new(SnapshotRequest {});
        request.metadata_mut().insert(WITHOUT_KEYS, MetadataValue::from_static("true"));
        call!(self.maintenance(), snapshot, request)
    }
}

pub(super) async fn within<R: Runtime, T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>> + Send,
) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no answer within {limit:?}"));
    R::timeout(limit, call).await.map_err(late)?
}

/// Like [`within`], but retries a rate-limited call every second, until `limit` has passed.
pub(super) async fn paced<R: Runtime, T>(
    limit: Duration,
    call: impl Fn() -> Call<T>,
) -> Result<T, Status> {
    for _ in 0..limit.as_secs() {
        match within::<R, _>(limit, call()).await {
            Err(status) if is_too_fast(&status) => {}
            answer => return answer,
        }
        R::sleep(Duration::from_secs(1)).await;
    }
    within::<R, _>(limit, call()).await
}

pub(super) fn is_too_fast(status: &Status) -> bool {
    status.code() == Code::ResourceExhausted && status.message().contains("requests per second")
}

pub(super) fn text(status: Status) -> String {
    status.message().to_owned()
}
