//! Serves the gateway over a web socket, for browsers.
//!
//! The client's messages become the body of an ordinary gateway request. Each line of the response becomes a message.
//! Only the frames come from tungstenite. Its sockets would buffer whole messages, outside of the memory budget.

use std::io::{self, Cursor};
use std::pin::Pin;

use axum::http::header::{self, HeaderValue};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method as Verb, Request, Response, StatusCode};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use detcd_transport::AfterUpgrade;
use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, select};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{Frame as SocketFrame, FrameHeader};
use tonic::Status;
use tonic::body::Body;

use super::methods;

/// The fixed GUID that the handshake appends to the client's key (RFC 6455).
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Thousands of idle watches may each have this buffer.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// A frame is copied before it is sent.
const FRAME_BYTES_MAX: usize = 16 << 10;
/// The limit of RFC 6455 for a ping, a pong or a close.
const CONTROL_BYTES_MAX: u64 = 125;

type Socket = TokioIo<Upgraded>;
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
    if let Some(after_upgrade) = head.extensions.remove::<AfterUpgrade>() {
        after_upgrade.run(Box::pin(async move {
            let Ok(stream) = upgrade.await else { return };
            serve(TokioIo::new(stream), head, answer).await;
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
    let (reader, writer) = tokio::io::split(socket);
    let sink = Sink(Mutex::new((writer, BytesMut::new())));
    let (sender, parts) = mpsc::channel(1);
    let takes_stream = methods::find(head.uri.path()).is_some_and(|method| method.takes_stream());
    let body =
        StreamBody::new(ReceiverStream::new(parts).map(|it| Ok::<_, Status>(Frame::data(it))));
    let response = answer(Request::from_parts(head, Body::new(body)));
    let sending = async {
        send(response.await.into_body(), &sink).await;
        None
    };
    let source = Source { reader, buffer: BytesMut::new() };
    let receiving = receive(source, (sender, takes_stream), &sink);
    let reason = select(Box::pin(sending), Box::pin(receiving)).await.factor_first().0;
    let header = FrameHeader { opcode: OpCode::Control(Control::Close), ..FrameHeader::default() };
    // The client may already have disconnected.
    _ = sink.send(SocketFrame::from_payload(header, reason.unwrap_or_default())).await;
    _ = sink.0.into_inner().0.shutdown().await;
}

/// The writer, and the bytes that a cancelled write has left.
struct Sink(Mutex<(WriteHalf<Socket>, BytesMut)>);

impl Sink {
    async fn send(&self, frame: SocketFrame) -> io::Result<()> {
        let (writer, unsent) = &mut *self.0.lock().await;
        frame.format(&mut unsent.writer()).map_err(io::Error::other)?;
        writer.write_all_buf(unsent).await?;
        *unsent = BytesMut::new();
        writer.flush().await
    }
}

struct Source {
    reader: ReadHalf<Socket>,
    buffer: BytesMut,
}

impl Source {
    async fn fill(&mut self) -> Option<()> {
        self.buffer.reserve(READ_BUFFER_BYTES);
        (self.reader.read_buf(&mut self.buffer).await.ok()? > 0).then_some(())
    }

    /// The next header, and the length of its payload.
    async fn header(&mut self) -> Option<(FrameHeader, u64)> {
        loop {
            let mut cursor = Cursor::new(&self.buffer);
            if let Some(header) = FrameHeader::parse(&mut cursor).ok()? {
                self.buffer.advance(cursor.position() as usize);
                return Some(header);
            }
            self.fill().await?;
        }
    }

    /// The next part of a payload. Only the last part has a length that is no multiple of the mask's.
    async fn part(&mut self, unread: &mut u64, mask: [u8; 4]) -> Option<Bytes> {
        let len = (*unread).min(READ_BUFFER_BYTES as u64) as usize;
        while self.buffer.len() < len {
            self.fill().await?;
        }
        *unread -= len as u64;
        let masked = self.buffer.split_to(len);
        Some(masked.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect())
    }
}

/// Returns the payload of the client's close, or `None` if the client leaves or breaks the protocol.
async fn receive(
    mut source: Source,
    (body, takes_stream): (mpsc::Sender<Bytes>, bool),
    sink: &Sink,
) -> Option<Bytes> {
    let mut body = Some(body);
    loop {
        let (FrameHeader { opcode, is_final, mask, .. }, mut unread) = source.header().await?;
        match opcode {
            OpCode::Data(_) => {
                while unread > 0 {
                    let part = source.part(&mut unread, mask?).await?;
                    if let Some(body) = &body {
                        // A call that has stopped reading may still answer.
                        _ = body.send(part).await;
                    }
                }
                body.take_if(|_| is_final && !takes_stream);
            }
            OpCode::Control(_) if unread > CONTROL_BYTES_MAX => return None,
            OpCode::Control(control) => match (control, source.part(&mut unread, mask?).await?) {
                (Control::Ping, payload) => sink.send(SocketFrame::pong(payload)).await.ok()?,
                (Control::Close, payload) => return Some(payload),
                (Control::Pong | Control::Reserved(_), _) => {}
            },
        }
    }
}

async fn send(body: Body, sink: &Sink) -> Option<()> {
    let (mut parts, mut kind) = (body.into_data_stream().peekable(), Data::Text);
    while let Some(Ok(mut part)) = parts.next().await {
        // Each message of a stream is a line. Any other response is one message, which may come in parts.
        let is_line = part.ends_with(b"\n");
        part.truncate(part.len() - usize::from(is_line));
        while part.len() > FRAME_BYTES_MAX {
            let frame =
                SocketFrame::message(part.split_to(FRAME_BYTES_MAX), OpCode::Data(kind), false);
            sink.send(frame).await.ok()?;
            kind = Data::Continue;
        }
        // This frees the part's charge, for which the producer of the next part may be waiting.
        part = Bytes::copy_from_slice(&part);
        let is_last = is_line || Pin::new(&mut parts).peek().await.is_none();
        let frame = SocketFrame::message(part, OpCode::Data(kind), is_last);
        sink.send(frame).await.ok()?;
        kind = if is_last { Data::Text } else { Data::Continue };
    }
    Some(())
}
