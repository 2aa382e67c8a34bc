//! Makes gRPC calls through the JSON gateway, so that the same clients and checkers test both.
//!
//! The JSON mapping is that of `prost-reflect`, which the members do not use.

use bytes::{Bytes, BytesMut};
use detcd_node::grpc::{Channel, RequestError, ResponseBody, Verbatim};
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor, SerializeOptions};
use serde_json::Value;
use tonic::body::Body;
use tonic::codec::EncodeBody;
use tonic::{Code, Status, Streaming};
use tower_service::Service;

/// Receives the description of a response that is not valid JSON of its type.
pub(crate) type Complain = std::sync::Arc<dyn Fn(String) + Send + Sync>;

/// Spells a request in one of the valid ways. The bits of `style` choose the way.
fn write(message: &DynamicMessage, style: u64) -> Bytes {
    let options = SerializeOptions::new()
        .use_proto_field_name(style & 1 == 0)
        .stringify_64_bit_integers(style & 2 == 0)
        .use_enum_numbers(style & 4 != 0)
        .skip_default_fields(style & 8 == 0);
    let json = message.serialize_with_options(serde_json::value::Serializer, &options);
    let json = json.expect("a message has a JSON form");
    if style & 16 == 0 { json.to_string() } else { format!("{json:#}\n") }.into()
}

pub(super) fn call(
    channel: &mut Channel,
    (method, path): (&'static MethodDescriptor, String),
    request: http::Request<Body>,
    complain: Complain,
    style: u64,
) -> impl Future<Output = Result<http::Response<Body>, RequestError>> + use<> {
    let (mut head, body) = request.into_parts();
    head.uri = format!("http://member{path}").parse().expect("the path is valid");
    head.headers.remove("content-type");
    if let Some(token) = head.headers.remove("token") {
        head.headers.insert("authorization", token);
    }
    let frames = Streaming::new_request(Verbatim, body, None, None).map_ok(move |message| {
        let message =
            DynamicMessage::decode(method.input(), message).expect("the request is valid");
        Frame::data(write(&message, style))
    });
    let answering =
        channel.call(http::Request::from_parts(head, Body::new(StreamBody::new(frames))));
    async move {
        let (head, body) = answering.await?.into_parts();
        let reader = Reader {
            method,
            is_ok: head.status.is_success(),
            body: Some(body),
            buffer: BytesMut::new(),
            complain,
        };
        let messages = stream::try_unfold(reader, Reader::next).boxed();
        Ok(http::Response::new(Body::new(EncodeBody::new_server(
            Verbatim,
            messages,
            None,
            Default::default(),
            None,
        ))))
    }
}

struct Reader {
    method: &'static MethodDescriptor,
    /// Whether the HTTP status reports success.
    is_ok: bool,
    /// `None` after its end.
    body: Option<ResponseBody>,
    buffer: BytesMut,
    complain: Complain,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Status> {
        let Some(line) = self.line().await? else { return Ok(None) };
        let message = self.read(&line).unwrap_or_else(|problem| {
            let (name, line) = (self.method.name(), String::from_utf8_lossy(&line));
            (self.complain)(format!("{name} answers {line:.300}: {problem}"));
            Err(Status::data_loss(problem))
        });
        Ok(Some((message?, self)))
    }

    async fn line(&mut self) -> Result<Option<BytesMut>, Status> {
        let mut searched = 0;
        while let Some(body) = &mut self.body {
            if let Some(end) = self.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                return Ok(Some(self.buffer.split_to(searched + end + 1)));
            }
            searched = self.buffer.len();
            match body
                .frame()
                .await
                .transpose()
                .map_err(|error| Status::unknown(error.to_string()))?
            {
                Some(frame) => {
                    self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                None => self.body = None,
            }
        }
        Ok(Some(self.buffer.split()).filter(|rest| !rest.is_empty()))
    }

    fn read(&self, line: &[u8]) -> Result<Result<Bytes, Status>, String> {
        let mut json: Value = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        let is_stream = self.method.is_server_streaming();
        if is_stream && json["error"].is_object() {
            return status(&json["error"]).map(Err);
        }
        if !self.is_ok {
            return status(&json).map(Err);
        }
        let json = if is_stream { json["result"].take() } else { json };
        let message = DynamicMessage::deserialize(self.method.output(), json);
        Ok(Ok(message.map_err(|error| error.to_string())?.encode_to_vec().into()))
    }
}

fn status(error: &Value) -> Result<Status, String> {
    let code = error["code"].as_i64().and_then(|code| i32::try_from(code).ok());
    let (code, message) = code.zip(error["message"].as_str()).ok_or("the error lacks a field")?;
    Ok(Status::new(Code::from(code), message))
}
