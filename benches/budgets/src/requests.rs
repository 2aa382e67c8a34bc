//! The requests of the tasks. Each one must succeed.

use std::ops::Range;

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use futures_util::future::join_all;
use futures_util::stream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

pub(super) type Api = detcd_api::Client<detcd_node::grpc::Channel>;

pub(super) const KEYS: usize = 768;
pub(super) const VALUE_BYTES: usize = 200;

/// The order of the keys differs from the order of their revisions.
pub(super) fn key(number: usize) -> String {
    format!("/registry/pods/{:04}", number * 37 % KEYS)
}

/// Returns the revision. Only the first bytes of the value can be compressed.
pub(super) async fn put(client: &Api, key: &str, bytes: usize) -> i64 {
    let (mut value, mut state) = (b"vvvv".to_vec(), u64::from(crc32c::crc32c(key.as_bytes())));
    while value.len() < bytes {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        value.extend_from_slice(&(state ^ state >> 32).to_le_bytes());
    }
    value.truncate(bytes);
    let response = client.kv().put(PutRequest::new(key.to_owned(), value)).await;
    response.unwrap().into_inner().header.unwrap().revision
}

pub(super) async fn load(client: &Api, numbers: Range<usize>) {
    for batch in numbers.collect::<Vec<_>>().chunks(64) {
        let put = |it: &usize| PutRequest::new(key(*it), vec![*it as u8; VALUE_BYTES]).into();
        txn(client, batch.iter().map(put).collect()).await;
    }
}

/// Sends `count` requests, one after the other.
pub(super) async fn repeat<T>(count: usize, mut request: impl AsyncFnMut(usize) -> T) {
    for number in 0..count {
        request(number).await;
    }
}

pub(super) async fn puts_in_a_row(client: &Api, count: usize, bytes: usize) {
    repeat(count, async |it| put(client, &key(it % 4), bytes).await).await;
}

pub(super) async fn puts_at_once(client: &Api, count: usize, bytes: usize) {
    join_all((0..count).map(async |it| put(client, &key(it), bytes).await)).await;
}

pub(super) async fn gets(client: &Api, numbers: Range<usize>) {
    for number in numbers {
        read(client, RangeRequest::key(key(number))).await;
    }
}

pub(super) async fn read(client: &Api, range: RangeRequest) {
    client.kv().range(range).await.unwrap();
}

pub(super) async fn read_in_chunks(client: &Api, range: RangeRequest) {
    let mut chunks = client.kv().range_stream(range).await.unwrap().into_inner();
    while chunks.message().await.unwrap().is_some() {}
}

pub(super) async fn txn(client: &Api, success: Vec<RequestOp>) {
    client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
}

/// Compacts up to `revision`, or else up to a new put.
pub(super) async fn compact(client: &Api, revision: Option<i64>) {
    let revision = if let Some(it) = revision { it } else { put(client, "a", 0).await };
    client.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
}

pub(super) async fn defragment(client: &Api) {
    client.maintenance().defragment(DefragmentRequest {}).await.unwrap();
}

pub(super) async fn download_snapshot(client: &Api) {
    let mut parts = client.maintenance().snapshot(SnapshotRequest {}).await.unwrap().into_inner();
    while parts.message().await.unwrap().is_some() {}
}

pub(super) async fn grant(client: &Api, ttl: i64) -> i64 {
    client.lease().lease_grant(LeaseGrantRequest { ttl, id: 0 }).await.unwrap().get_ref().id
}

/// Renews a lease, and asks for its remaining time.
pub(super) async fn renew(client: &Api, id: i64) {
    let mut lease = client.lease();
    let renewals = lease.lease_keep_alive(stream::iter([LeaseKeepAliveRequest { id }])).await;
    renewals.unwrap().into_inner().message().await.unwrap();
    lease.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await.unwrap();
}

pub(super) struct WatchStream(mpsc::UnboundedSender<WatchRequest>, Streaming<WatchResponse>);

impl WatchStream {
    pub(super) async fn open(client: &Api) -> Self {
        let (requests, receiver) = mpsc::unbounded_channel();
        let responses = client.watch().watch(UnboundedReceiverStream::new(receiver)).await;
        Self(requests, responses.unwrap().into_inner())
    }

    pub(super) fn create(&self, create: WatchCreateRequest) {
        self.0.send(create.into()).unwrap();
    }

    pub(super) fn send(&self, request: RequestUnion) {
        self.0.send(WatchRequest { request_union: Some(request) }).unwrap();
    }

    pub(super) async fn next(&mut self) -> WatchResponse {
        self.1.message().await.unwrap().unwrap()
    }

    pub(super) async fn until_progress(&mut self) {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        while !matches!(self.next().await, WatchResponse { watch_id: -1, created: false, .. }) {}
    }
}
