//! Tracks a gRPC call from its request to its final status, for the metrics, the log and the memory budget.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::{HeaderMap, Request, Response};
use bytes::Bytes;
use detcd_budget::{Account, Charge, Exhausted};
use detcd_raft::observer::{EndCall, Observer};
use detcd_runtime::Runtime;
use detcd_transport::read_ahead;
use http_body::Frame;
use http_body_util::BodyExt;
use openraft_rt::{AsyncRuntime, Instant};
use tonic::body::Body;
use tonic::{Code, Status};

use super::call_metrics::{CallMetrics, Place, place};
use super::message_counter::Messages;
use super::{fence, slow_requests};

/// Maximum size of a request that is kept for the log of slow calls.
const KEPT_BYTES_MAX: usize = 4 << 10;
/// The approximate memory of a call with a small request and a small response.
const CALL_BYTES: usize = 8 << 10;
/// These calls pass when their connection's other calls are refused.
const URGENT: [&str; 3] = [
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Status",
    "/grpc.health.v1.Health/Check",
];
/// These calls can have any number of requests.
const CLIENT_STREAMS: [&str; 2] =
    ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"];

/// A gRPC call in progress. Dropping this value records the call as completed in the metrics.
pub(super) struct Call<R: Runtime> {
    calls: Arc<CallMetrics>,
    place: Place,
    begin: <R as AsyncRuntime>::Instant,
    /// How long the service took to produce the response of a unary call. Excludes the time that the client takes to
    /// read it.
    worked: Option<Duration>,
    received: Arc<Received>,
    sent: Messages,
    sent_bytes: u64,
    /// `Cancelled` until the response's headers or trailers carry a status. A call that exceeds its deadline therefore
    /// counts as cancelled, as in etcd.
    code: Code,
    end: Option<EndCall>,
    account: Account,
    charge: Charge,
}

/// The part of the request that has been received so far.
#[derive(Debug, Default)]
struct Received {
    bytes: AtomicU64,
    /// The first frame of a unary call, if it is small. For most calls, it contains the whole message.
    first: OnceLock<Option<Bytes>>,
}

impl<R: Runtime> Call<R> {
    /// Starts tracking a call, and counts it as started. Returns `None` if the gRPC method is unknown.
    pub(super) fn begin(
        calls: &Arc<CallMetrics>,
        observer: &dyn Observer,
        request: &Request<Body>,
    ) -> Option<Self> {
        let place = place(request.uri().path())?;
        calls.started(place, request.headers());
        Some(Self {
            calls: calls.clone(),
            place,
            begin: <R as AsyncRuntime>::Instant::now(),
            worked: None,
            received: Arc::default(),
            sent: Messages::default(),
            sent_bytes: 0,
            code: Code::Cancelled,
            account: request.extensions().get().cloned().unwrap_or_default(),
            charge: Charge::default(),
            end: observer.begin_call(request.uri().path(), request.headers()),
        })
    }

    pub(super) fn admit(&mut self, path: &str) -> Result<(), Exhausted> {
        self.charge = if URGENT.contains(&path) {
            self.account.admit_urgent(CALL_BYTES)?
        } else if fence::may_last(path) {
            self.account.admit_stream(CALL_BYTES)?
        } else {
            self.account.admit(CALL_BYTES)?
        };
        Ok(())
    }

    /// Counts the messages of the request while the service reads them.
    pub(super) fn receive(&self, request: Request<Body>) -> Request<Body> {
        let (calls, place, received) = (self.calls.clone(), self.place, self.received.clone());
        let mut messages = Messages::default();
        let count = move |frame: Frame<Bytes>| {
            if let Some(data) = frame.data_ref() {
                let (count, bytes) = messages.add(data);
                calls.received(place, count, bytes);
                received.bytes.fetch_add(bytes, Ordering::Relaxed);
                let is_kept = calls.is_unary(place) && data.len() <= KEPT_BYTES_MAX;
                received.first.get_or_init(|| is_kept.then(|| Bytes::copy_from_slice(data)));
            }
            frame
        };
        let is_stream = CLIENT_STREAMS.contains(&request.uri().path());
        request.map(|body| {
            let body = if is_stream { read_ahead::<R>(body, &self.account) } else { body };
            Body::new(body.map_frame(count))
        })
    }

    /// Wraps the response to count its messages and to record its final status.
    pub(super) fn follow(mut self, response: Response<Body>) -> Response<Body> {
        if self.calls.is_unary(self.place) {
            self.worked = Some(self.begin.elapsed());
        }
        if self.learn(response.headers()) {
            return response;
        }
        let count = move |frame: Frame<Bytes>| {
            if let Some(data) = frame.data_ref() {
                let (count, bytes) = self.sent.add(data);
                self.calls.sent(self.place, count, bytes);
                self.sent_bytes += bytes;
            }
            if let Some(trailers) = frame.trailers_ref() {
                self.learn(trailers);
            }
            let is_small = self.worked.is_some() && self.sent_bytes < CALL_BYTES as u64 / 2;
            if is_small { frame } else { frame.map_data(|data| self.account.until_sent(data)) }
        };
        response.map(|body| Body::new(body.map_frame(count)))
    }

    /// Records the gRPC status code if these headers or trailers contain one. Returns whether they do.
    fn learn(&mut self, headers: &HeaderMap) -> bool {
        let status = headers.get(Status::GRPC_STATUS);
        if let Some(status) = status {
            self.code = Code::from_bytes(status.as_bytes());
        }
        status.is_some()
    }
}

impl<R: Runtime> Drop for Call<R> {
    fn drop(&mut self) {
        let duration = self.worked.unwrap_or_else(|| self.begin.elapsed());
        self.calls.ended(self.place, self.code, duration);
        if let Some(end) = self.end.take() {
            end(self.code);
        }
        let is_slow = duration > self.calls.patience;
        if self.calls.is_unary(self.place) && (is_slow || tracing::enabled!(tracing::Level::DEBUG))
        {
            slow_requests::log(&slow_requests::Ended {
                path: self.place.path(),
                started: R::wall_clock().saturating_sub(duration),
                duration,
                is_slow,
                request: self.received.first.get().and_then(Option::as_ref),
                request_bytes: self.received.bytes.load(Ordering::Relaxed),
                response_bytes: self.sent_bytes,
            });
        }
    }
}
