//! Sends the body of a request.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::{Reason, SendStream};
use http_body::{Body as _, Frame};
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

/// A future that sends the body of a request. It resolves after the last frame, or when the response or the stream
/// ends.
///
/// The future does not poll for a reset of the stream, because a reset also ends the response. Polling for resets would
/// wake the task once more for every message.
pub(super) struct Sending {
    body: Body,
    stream: SendStream<Bytes>,
    /// Data that is not sent yet.
    chunk: Option<Bytes>,
    /// One frame of lookahead after `chunk`.
    next: Option<Next>,
    /// True until the first chunk is sent. That chunk skips the wait for flow-control capacity, because a stream has
    /// none until it is open.
    is_first: bool,
    answer_over: Option<oneshot::Receiver<()>>,
}

/// The next frame of a body; `None` at its end.
type Next = Option<Result<Frame<Bytes>, Status>>;

impl Sending {
    pub(super) fn new(body: Body, stream: SendStream<Bytes>) -> Self {
        Self { body, stream, chunk: None, next: None, is_first: true, answer_over: None }
    }

    /// Makes the future stop early when the sender of `answer_over` is dropped. This ends a task that is still sending
    /// the request body after the response has finished or was dropped.
    pub(super) fn until(mut self, answer_over: oneshot::Receiver<()>) -> Self {
        self.answer_over = Some(answer_over);
        self
    }

    fn poll_next(&mut self, task: &mut Context<'_>) -> Poll<Next> {
        match self.next.take() {
            Some(next) => Poll::Ready(next),
            None => Pin::new(&mut self.body).poll_frame(task),
        }
    }

    /// Waits until the flow-control window has room. This bounds memory if the server reads slowly: only `chunk`,
    /// `next` and one chunk inside h2 are buffered.
    fn poll_window(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Over>> {
        self.stream.reserve_capacity(1);
        while self.stream.capacity() == 0 {
            match ready!(self.stream.poll_capacity(task)) {
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return Poll::Ready(Err(Over)),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_chunk(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Over>> {
        if self.chunk.is_none() {
            self.chunk = Some(match ready!(self.poll_next(task)) {
                None => {
                    self.send(Bytes::new(), true)?;
                    return Poll::Ready(Err(Over));
                }
                Some(Err(_)) => {
                    self.stream.send_reset(Reason::INTERNAL_ERROR);
                    return Poll::Ready(Err(Over));
                }
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => data,
                    // gRPC requests have no trailers.
                    Err(_) => return Poll::Ready(Ok(())),
                },
            });
        }
        // Poll for the next frame first: if there is none, `chunk` is the last one and can carry the end of the stream.
        if self.next.is_none()
            && let Poll::Ready(next) = Pin::new(&mut self.body).poll_frame(task)
        {
            self.next = Some(next);
        }
        if !std::mem::take(&mut self.is_first) {
            ready!(self.poll_window(task))?;
        }
        let (chunk, is_last) = (self.chunk.take(), matches!(self.next, Some(None)));
        self.send(chunk.unwrap_or_default(), is_last)?;
        Poll::Ready(if is_last { Err(Over) } else { Ok(()) })
    }

    fn send(&mut self, data: Bytes, is_last: bool) -> Result<(), Over> {
        self.stream.send_data(data, is_last).map_err(|_| Over)
    }
}

/// Nothing is left to send.
struct Over;

impl Future for Sending {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        if let Some(answer_over) = &mut self.answer_over
            && Pin::new(answer_over).poll(task).is_ready()
        {
            return Poll::Ready(());
        }
        while ready!(self.poll_chunk(task)).is_ok() {}
        Poll::Ready(())
    }
}
