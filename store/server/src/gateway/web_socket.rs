//! Serves the gateway over a web socket, for browsers.
//!
//! The client's messages become the body of an ordinary gateway request. Each line of the response becomes a message.

use std::pin::Pin;

use axum::http::header::{self, HeaderValue};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method as Verb, Request, Response, StatusCode};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use detcd_transport::AfterUpgrade;
use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use sha1::{Digest as _, Sha1};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::Frame as SocketFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tonic::Status;
use tonic::body::Body;

use super::methods;

/// The fixed GUID that the handshake appends to the client's key (RFC 6455).
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Size of each socket's read buffer. tungstenite's default of 128 KiB is too much for thousands of idle watches.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// Maximum size of a client's message. It must be small, because tungstenite buffers each whole message, and that
/// buffer does not count against the gateway's memory budget.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// tungstenite also keeps a buffer for the largest frame that it has sent.
const FRAME_BYTES_MAX: usize = 16 << 10;

type Socket = WebSocketStream<TokioIo<Upgraded>>;
/// Answers an ordinary gateway request.
pub(crate) type Answer =
    Box<dyn FnOnce(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send>;

pub(crate) fn is_requested(request: &Request<Body>) -> bool {
    let protocol = request.headers().get(header::UPGRADE).map(HeaderValue::as_bytes);
    request.method() == Verb::GET
        && protocol.is_some_and(|protocol| protocol.eq_ignore_ascii_case(b"websocket"))
        && request.headers().contains_key(header::SEC_WEBSOCKET_KEY)
        && request.extensions().get::<AfterUpgrade>().is_some()
}

/// Accepts a request for which [`is_requested`] is true.
pub(crate) fn accept(mut request: Request<Body>, answer: Answer) -> Response<Body> {
    let upgrade = hyper::upgrade::on(&mut request);
    let (mut head, _) = request.into_parts();
    let mut response = switching_protocols(&head.headers);
    if let Some(token) = token(&head.headers) {
        head.headers.insert(header::AUTHORIZATION, token);
        let protocol = HeaderValue::from_static("Bearer");
        response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, protocol);
    } else if let Some(token) = cookie_token(&head.headers) {
        head.headers.entry(header::AUTHORIZATION).or_insert(token);
    }
    head.method = Verb::POST;
    let bytes_max = Some(REQUEST_BYTES_MAX);
    let limits = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_frame_size(bytes_max)
        .max_message_size(bytes_max);
    if let Some(after_upgrade) = head.extensions.remove::<AfterUpgrade>() {
        after_upgrade.run(Box::pin(async move {
            let Ok(stream) = upgrade.await else { return };
            let socket = Socket::from_raw_socket(TokioIo::new(stream), Role::Server, Some(limits));
            serve(socket.await, head, answer).await;
        }));
    }
    response
}

fn switching_protocols(request: &HeaderMap) -> Response<Body> {
    let key =
        Sha1::new().chain_update(&request[header::SEC_WEBSOCKET_KEY]).chain_update(KEY_SUFFIX);
    Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, BASE64_STANDARD.encode(key.finalize()))
        .body(Body::empty())
        .expect("the headers are valid")
}

/// Extracts the auth token. A browser cannot set the `Authorization` header for a web socket, so it sends the
/// subprotocols `Bearer, TOKEN` instead.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let protocols = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    protocols.strip_prefix("Bearer,")?.trim().parse().ok()
}

fn cookie_token(headers: &HeaderMap) -> Option<HeaderValue> {
    let mut cookies = headers.get(header::COOKIE)?.to_str().ok()?.split(';');
    cookies.find_map(|it| it.trim().strip_prefix("token="))?.trim_matches('"').parse().ok()
}

/// Runs until the response ends or the client closes the socket.
async fn serve(socket: Socket, head: Parts, answer: Answer) {
    let (mut sink, stream) = socket.split();
    let (sender, messages) = mpsc::channel(1);
    let takes_stream = methods::find(head.uri.path()).is_some_and(|method| method.takes_stream());
    let messages = ReceiverStream::new(messages).take(if takes_stream { usize::MAX } else { 1 });
    let body = StreamBody::new(messages.map(|data| Ok::<_, Status>(Frame::data(data))));
    let response = answer(Request::from_parts(head, Body::new(body)));
    let sending = async { send(response.await.into_body(), &mut sink).await };
    let is_too_large = matches!(
        select(Box::pin(sending), Box::pin(receive(stream, &sender))).await,
        Either::Right((Err(Error::Capacity(_)), _))
    );
    let reason = is_too_large.then(|| CloseFrame {
        code: CloseCode::Size,
        reason: format!("send requests above {REQUEST_BYTES_MAX} bytes with POST").into(),
    });
    // Ignore errors, because the client may already have disconnected.
    let _ = sink.send(Message::Close(reason)).await;
    let _ = sink.close().await;
}

async fn receive(
    mut stream: SplitStream<Socket>,
    messages: &mpsc::Sender<Bytes>,
) -> Result<(), Error> {
    while let Some(message) = stream.next().await.transpose()? {
        if message.is_text() || message.is_binary() {
            // Sending fails if the method takes only one request and has received it. Later messages are then dropped.
            let _ = messages.send(message.into_data()).await;
        }
    }
    Ok(())
}

async fn send(body: Body, sink: &mut SplitSink<Socket, Message>) -> Option<()> {
    let (mut parts, mut kind) = (body.into_data_stream().peekable(), Data::Text);
    while let Some(Ok(mut part)) = parts.next().await {
        // Each message of a stream is a line. Any other response is one message, which may come in parts.
        let is_line = part.ends_with(b"\n");
        part.truncate(part.len() - usize::from(is_line));
        while part.len() > FRAME_BYTES_MAX {
            let frame =
                SocketFrame::message(part.split_to(FRAME_BYTES_MAX), OpCode::Data(kind), false);
            sink.send(Message::Frame(frame)).await.ok()?;
            kind = Data::Continue;
        }
        // This frees the part's charge, for which the producer of the next part may be waiting.
        part = Bytes::copy_from_slice(&part);
        let is_last = is_line || Pin::new(&mut parts).peek().await.is_none();
        let frame = SocketFrame::message(part, OpCode::Data(kind), is_last);
        sink.send(Message::Frame(frame)).await.ok()?;
        kind = if is_last { Data::Text } else { Data::Continue };
    }
    Some(())
}
