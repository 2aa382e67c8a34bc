//! Keeps clients away from the data of a fenced member, and leaves operators the calls that they need.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::http::{HeaderMap, Response};
use bytes::Bytes;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, select};
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;

const FOR_OPERATORS: [&str; 3] =
    ["/etcdserverpb.Maintenance/", "/etcdserverpb.Cluster/", "/etcdserverpb.Auth/Authenticate"];

/// Calls that may last for any time.
const LASTING: [&str; 6] = [
    "/grpc.health.v1.Health/Watch",
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/v3lockpb.Lock/Lock",
    "/v3electionpb.Election/Campaign",
    "/v3electionpb.Election/Observe",
];

/// The reason in the member's status and in its refusals; `None` unless the member is fenced.
pub(super) fn reason<R: Runtime>(replica: &Replica<R>) -> Option<String> {
    replica.fencing().fence().map(|fence| format!("{FENCED}: {}", fence.reason))
}

const FENCED: &str = "the member is fenced";

/// Clients try another member after `Unavailable`. They may not have logged in yet, so they get no details.
fn refusal() -> Status {
    Status::unavailable(format!("{FENCED}: its data differs from another member's"))
}

pub(super) fn refuse<R: Runtime>(replica: &Replica<R>, path: &str) -> Option<Response<Body>> {
    let is_refused =
        replica.fencing().is_fenced() && !FOR_OPERATORS.iter().any(|it| path.starts_with(it));
    is_refused.then(|| refusal().into_http())
}

pub(super) fn may_last(path: &str) -> bool {
    LASTING.contains(&path)
}

/// Ends the call when the member is fenced.
pub(super) async fn until_fenced<R: Runtime>(
    replica: &Replica<R>,
    answering: impl Future<Output = Response<Body>> + Unpin,
) -> Response<Body> {
    let signal = replica.fencing().fenced();
    match select(async move { signal.stopped().await }.boxed(), answering).await {
        Either::Left(_) => refusal().into_http(),
        Either::Right((response, _)) if http_body::Body::is_end_stream(response.body()) => response,
        Either::Right((response, fenced)) => {
            response.map(|body| Body::new(UntilFenced { body, fenced: Some(fenced) }))
        }
    }
}

struct UntilFenced {
    body: Body,
    /// `None` after the refusal.
    fenced: Option<BoxFuture<'static, ()>>,
}

impl http_body::Body for UntilFenced {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(fenced) = &mut self.fenced else { return Poll::Ready(None) };
        if fenced.poll_unpin(task).is_pending() {
            return Pin::new(&mut self.body).poll_frame(task);
        }
        (self.body, self.fenced) = (Body::empty(), None);
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(refusal().add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.fenced.is_none() || self.body.is_end_stream()
    }
}
