//! Carries responses from the task of a stream to its connection.
//!
//! Responses travel in groups. A group needs only one wake-up, and keeps the channel small: tokio allocates 32 slots
//! even for an idle channel.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_budget::Charge;
use futures_util::{Stream, stream};
use tokio::sync::mpsc;
use tonic::Status;

/// Consecutive responses.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) responses: Vec<WatchResponse>,
    /// The encoded size of the events that the next groups add to the last response.
    pub(super) rest_bytes: usize,
    pub(super) charge: Charge,
}

/// An error is the final status of the stream.
pub(super) type Sent = Result<Box<Group>, Status>;

/// The responses of one watch stream. Dropping it ends the stream's watchers.
#[derive(Debug)]
pub struct ResponseStream {
    groups: mpsc::Receiver<Sent>,
    current: vec::IntoIter<WatchResponse>,
    /// The memory of `current`.
    charge: Charge,
    rest_bytes: usize,
    /// The parts of a response that have arrived.
    joined: Option<Box<WatchResponse>>,
}

impl ResponseStream {
    pub(super) fn new(groups: mpsc::Receiver<Sent>) -> Self {
        Self {
            groups,
            current: vec::IntoIter::default(),
            charge: Charge::default(),
            rest_bytes: 0,
            joined: None,
        }
    }

    /// Yields a large response in parts, each with the encoded size of the parts after it. Those have only events.
    pub fn into_parts(mut self) -> impl Stream<Item = Result<(WatchResponse, usize), Status>> {
        stream::poll_fn(move |task| self.poll_part(task))
    }

    fn poll_part(
        &mut self,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<(WatchResponse, usize), Status>>> {
        loop {
            if let Some(response) = self.current.next() {
                if self.current.len() > 0 {
                    return Poll::Ready(Some(Ok((response, 0))));
                }
                // An exhausted iterator would keep its buffer while the stream is idle.
                (self.current, self.charge) = Default::default();
                return Poll::Ready(Some(Ok((response, self.rest_bytes))));
            }
            let Some(group) = ready!(self.groups.poll_recv(task)?) else {
                return Poll::Ready(None);
            };
            (self.current, self.rest_bytes, self.charge) =
                (group.responses.into_iter(), group.rest_bytes, group.charge);
        }
    }
}

impl Stream for ResponseStream {
    type Item = Result<WatchResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some((mut response, rest_bytes)) = ready!(self.poll_part(task)?) {
            if let Some(mut joined) = self.joined.take() {
                joined.events.append(&mut response.events);
                response = *joined;
            }
            if rest_bytes == 0 {
                return Poll::Ready(Some(Ok(response)));
            }
            self.joined = Some(Box::new(response));
        }
        Poll::Ready(None)
    }
}
