//! Sends HTTP requests to a member, such as those of the gateway's clients.

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use http::{HeaderMap, Request, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use serde_json::Value as Json;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tower_service::Service;

use crate::member::Channel;

/// A response, whose body may still be arriving.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    body: Body,
    /// The text that has arrived, but has not been returned yet.
    rest: String,
}

pub(crate) async fn send(member: &Channel, request: Request<Body>) -> Answer {
    let Ok(response) = member.clone().call(request).await;
    let (head, body) = response.into_parts();
    Answer { status: head.status, headers: head.headers, body, rest: String::new() }
}

pub(crate) async fn get(member: &Channel, path: &str) -> Answer {
    send(member, Request::get(path).body(Body::empty()).unwrap()).await
}

pub(crate) async fn post<B>(member: &Channel, path: &str, token: Option<&str>, body: B) -> Answer
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError>,
{
    let mut request = Request::post(path);
    if let Some(token) = token {
        request = request.header("authorization", token);
    }
    send(member, request.body(Body::new(body)).unwrap()).await
}

/// A streaming request body with one frame for each string.
pub(crate) fn parts(parts: impl Stream<Item = String> + Send + 'static) -> Body {
    let frames = parts.map(|part| Ok::<_, Status>(Frame::data(Bytes::from(part))));
    Body::new(StreamBody::new(frames))
}

/// Removes the legacy field `error`, which etcd has omitted since 3.6, and asserts that it equals `message` (J17).
pub(crate) fn without_old_error(mut answer: Json) -> Json {
    if answer.get("code").is_some() {
        let error = answer.as_object_mut().and_then(|answer| answer.remove("error"));
        assert_eq!(error.as_ref(), answer.get("message"));
    }
    answer
}

impl Answer {
    pub(crate) async fn text(mut self) -> String {
        while self.receive().await {}
        self.rest
    }

    pub(crate) async fn json(self) -> Json {
        let text = self.text().await;
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    /// Returns the next line of a stream, or `None` after its end.
    pub(crate) async fn line(&mut self) -> Option<Json> {
        loop {
            if let Some((line, rest)) = self.rest.split_once('\n') {
                let line = serde_json::from_str(line).unwrap();
                self.rest = rest.to_owned();
                return Some(line);
            }
            if !self.receive().await {
                assert_eq!(self.rest, "", "every line is complete");
                return None;
            }
        }
    }

    /// Receives the next part of the body. Returns false at its end.
    async fn receive(&mut self) -> bool {
        let Some(frame) = self.body.frame().await else { return false };
        if let Ok(data) = frame.unwrap().into_data() {
            self.rest.push_str(std::str::from_utf8(&data).unwrap());
        }
        true
    }
}
