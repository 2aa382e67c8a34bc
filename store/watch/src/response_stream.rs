//! Carries responses from the task of a stream to its connection.
//!
//! Responses travel in groups. A group needs only one wake-up, and keeps the channel small: tokio allocates 32 slots
//! even for an idle channel.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_budget::Charge;
use futures_util::Stream;
use tokio::sync::mpsc;
use tonic::Status;

/// Consecutive responses, or the final status of the stream.
pub(super) type Group = Result<Box<(Vec<WatchResponse>, Charge)>, Status>;

/// The responses of one watch stream. Dropping it ends the stream's watchers.
#[derive(Debug)]
pub struct ResponseStream {
    groups: mpsc::Receiver<Group>,
    current: vec::IntoIter<WatchResponse>,
    /// The memory of `current`.
    charge: Charge,
}

impl ResponseStream {
    pub(super) fn new(groups: mpsc::Receiver<Group>) -> Self {
        Self { groups, current: vec::IntoIter::default(), charge: Charge::default() }
    }
}

impl Stream for ResponseStream {
    type Item = Result<WatchResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(response) = self.current.next() {
                if self.current.len() == 0 {
                    self.charge.set(0);
                }
                return Poll::Ready(Some(Ok(response)));
            }
            // An exhausted iterator would keep its buffer while the stream is idle.
            (self.current, self.charge) = Default::default();
            match ready!(self.groups.poll_recv(task)) {
                Some(Ok(group)) => (self.current, self.charge) = (group.0.into_iter(), group.1),
                Some(Err(status)) => return Poll::Ready(Some(Err(status))),
                None => return Poll::Ready(None),
            }
        }
    }
}
