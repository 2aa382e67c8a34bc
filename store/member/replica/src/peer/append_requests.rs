//! Counts the append streams that break.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use detcd_api::peer::AppendRequest;
use detcd_raft::PeerMeter;
use futures_util::{FutureExt, Stream, StreamExt};
use tonic::{Status, Streaming};

pub(super) struct AppendRequests {
    pub(super) requests: Streaming<AppendRequest>,
    /// Empty until the first request has named the leader.
    pub(super) leader: Arc<OnceLock<PeerMeter>>,
}

impl Stream for AppendRequests {
    type Item = Result<AppendRequest, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let request = ready!(self.requests.poll_next_unpin(context));
        if let (Some(Err(_)), Some(meter)) = (&request, self.leader.get()) {
            meter.received_failures.inc();
        }
        Poll::Ready(request)
    }
}

impl Drop for AppendRequests {
    /// A broken connection also drops the responses, and openraft may then stop reading before it sees the error.
    fn drop(&mut self) {
        while let Some(Some(Ok(_))) = self.next().now_or_never() {}
    }
}
