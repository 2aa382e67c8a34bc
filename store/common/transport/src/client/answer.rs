//! Receives the response to a request.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use h2::client::ResponseFuture;
use h2::{RecvStream, SendStream};
use http_body::Frame;
use tokio::sync::oneshot;
use tonic::body::Body;

use super::request_body::Sending;
use super::{RequestError, Running};

/// The future of a response. It resolves when the headers arrive. Dropping it cancels the request.
pub struct Answering {
    begun: Result<ResponseFuture, Option<h2::Error>>,
    /// Sends the request body. `None` after the first poll.
    sending: Option<Sending>,
    spawn: fn(BoxFuture<'static, ()>),
    open: Option<Open>,
}

/// Guards that are held until the response is complete or dropped.
struct Open {
    running: Running,
    /// Dropping this sender stops the task that sends the rest of the request body.
    _sending: Option<oneshot::Sender<()>>,
}

const DONE: &str = "a future is not polled after completion";

impl Answering {
    pub(super) fn new(
        begun: Result<(ResponseFuture, SendStream<Bytes>), h2::Error>,
        body: Body,
        running: Running,
        spawn: fn(BoxFuture<'static, ()>),
    ) -> Self {
        let (begun, sending) = match begun {
            Ok((response, stream)) => (Ok(response), Some(Sending::new(body, stream))),
            Err(error) => (Err(Some(error)), None),
        };
        Self { begun, sending, spawn, open: Some(Open { running, _sending: None }) }
    }
}

impl Future for Answering {
    type Output = Result<http::Response<ResponseBody>, RequestError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        if let Some(mut sending) = this.sending.take()
            && Pin::new(&mut sending).poll(task).is_pending()
        {
            let (guard, answer_over) = oneshot::channel();
            (this.spawn)(Box::pin(sending.until(answer_over)));
            if let Some(open) = &mut this.open {
                open._sending = Some(guard);
            }
        }
        let answered = match &mut this.begun {
            Ok(response) => ready!(Pin::new(response).poll(task)),
            Err(error) => Err(error.take().expect(DONE)),
        };
        let open = this.open.take().expect(DONE);
        Poll::Ready(match answered {
            Ok(response) => {
                Ok(response.map(|stream| ResponseBody { stream, open: Some(open), has_data: true }))
            }
            Err(error) => Err(open.running.error(error)),
        })
    }
}

/// The body of a response. Dropping it cancels the request, if the response is not complete.
pub struct ResponseBody {
    stream: RecvStream,
    open: Option<Open>,
    has_data: bool,
}

impl ResponseBody {
    fn ended(&mut self, error: h2::Error) -> Option<Result<Frame<Bytes>, RequestError>> {
        let open = self.open.take()?;
        Some(Err(open.running.error(error)))
    }
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = RequestError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, RequestError>>> {
        if self.open.is_none() {
            return Poll::Ready(None);
        }
        if self.has_data {
            match ready!(self.stream.poll_data(task)) {
                Some(Ok(data)) => {
                    // The error is ignored: it means that the stream was reset, which the next poll reports.
                    _ = self.stream.flow_control().release_capacity(data.len());
                    return Poll::Ready(Some(Ok(Frame::data(data))));
                }
                Some(Err(error)) => return Poll::Ready(self.ended(error)),
                None => self.has_data = false,
            }
        }
        let trailers = ready!(self.stream.poll_trailers(task));
        Poll::Ready(match trailers {
            Ok(trailers) => {
                self.open = None;
                trailers.map(|trailers| Ok(Frame::trailers(trailers)))
            }
            Err(error) => self.ended(error),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.open.is_none() || self.stream.is_end_stream()
    }
}
