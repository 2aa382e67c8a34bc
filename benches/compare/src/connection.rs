//! A minimal gRPC client on h2.
//!
//! The load generator shares its cores with the servers, so it must use little CPU time. Unlike tonic, this client
//! allocates no 8 KiB buffers per call, and needs no task per stream.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use detcd_api::etcdserverpb::{
    PutRequest, PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, TE};
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Request, Uri};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::{Code, Status};

use crate::certificates::{ClientTls, HOST};
use crate::failure::{Result, ensure};
use crate::process::Servers;

/// Every gRPC message begins with a compression flag of one byte and a length of four bytes.
const PREFIX_BYTES: usize = 5;
/// The HTTP/2 flow-control window. The Go client of etcd grows its window up to the same size.
const WINDOW_BYTES: u32 = 16 << 20;
pub(crate) const CLIENTS_PER_CONNECTION: usize = 10;

/// The URI of a gRPC method of etcd, such as `"KV/Put"`.
macro_rules! method {
    ($name:literal) => {
        method!("etcdserverpb", $name)
    };
    ($package:literal, $name:literal) => {
        http::Uri::from_static(concat!("http://etcd/", $package, ".", $name))
    };
}
pub(crate) use method;

/// Clones share one HTTP/2 connection.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    sender: SendRequest<Bytes>,
    has_tls: bool,
    token: Option<HeaderValue>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &str) -> Result<Self> {
        Self::open_with(endpoint, None).await
    }

    /// Connects to the first member, with TLS if the cluster needs it.
    pub(crate) async fn to_first(servers: &Servers) -> Result<Self> {
        Self::open_with(&servers.endpoints()[0], servers.tls()).await
    }

    pub(crate) async fn open_with(endpoint: &str, tls: Option<&ClientTls>) -> Result<Self> {
        let socket =
            TcpStream::connect(endpoint).await.map_err(|error| format!("{endpoint}: {error}"))?;
        socket.set_nodelay(true)?;
        let Some(tls) = tls else { return Self::handshake(socket, false).await };
        // The state of TLS would add kilobytes to every future that opens a connection.
        let connecting =
            Box::pin(TlsConnector::from(tls.clone()).connect(HOST.try_into()?, socket));
        Self::handshake(Box::new(connecting.await?), true).await
    }

    async fn handshake(
        socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        has_tls: bool,
    ) -> Result<Self> {
        let (sender, connection) = h2::client::Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(socket)
            .await?;
        tokio::spawn(connection);
        Ok(Self { sender, has_tls, token: None })
    }

    pub(crate) fn with_token(self, token: &str) -> Result<Self> {
        Ok(Self { token: Some(token.parse()?), ..self })
    }

    pub(crate) fn with_token_of(self, other: &Self) -> Self {
        Self { token: other.token.clone(), ..self }
    }

    /// Returns a connection for each client. Ten clients share a connection, and the connections are spread over the
    /// endpoints.
    pub(crate) async fn for_clients(endpoints: &[String], clients: usize) -> Result<Vec<Self>> {
        let mut connections = Vec::new();
        for endpoint in endpoints.iter().cycle().take(clients.div_ceil(CLIENTS_PER_CONNECTION)) {
            connections.push(Self::open(endpoint).await?);
        }
        Ok(connections.into_iter().cycle().take(clients).collect())
    }

    /// Starts a call with streams in both directions.
    pub(crate) async fn stream(&self, mut method: Uri) -> Result<Call> {
        if self.has_tls {
            let mut parts = method.into_parts();
            parts.scheme = Some(Scheme::HTTPS);
            method = Uri::from_parts(parts)?;
        }
        let mut request = Request::post(method)
            .header(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .header(TE, HeaderValue::from_static("trailers"))
            .body(())?;
        if let Some(token) = &self.token {
            request.headers_mut().insert("token", token.clone());
        }
        let (head, requests) = self.sender.clone().ready().await?.send_request(request, false)?;
        Ok(Call { requests, head, body: None, unread: Bytes::new() })
    }

    /// Starts a call with one request and a stream of responses.
    pub(crate) async fn request(&self, method: Uri, request: &impl Message) -> Result<Call> {
        let mut call = self.stream(method).await?;
        call.requests.send_data(encode(request)?, true)?;
        Ok(call)
    }

    pub(crate) async fn unary<T: Message + Default>(
        &self,
        method: Uri,
        request: &impl Message,
    ) -> Result<T> {
        Ok(T::decode(self.unary_encoded(method, request).await?)?)
    }

    async fn unary_encoded(&self, method: Uri, request: &impl Message) -> Result<Bytes> {
        let mut call = self.request(method, request).await?;
        let response = call.receive_encoded().await?;
        ensure!(call.next_encoded().await?.is_none(), "a unary call had two responses");
        Ok(response)
    }

    /// Returns the revision of the put.
    pub(crate) async fn put(&self, key: Bytes, value: Bytes) -> Result<i64> {
        let request = PutRequest::new(key, value);
        let response: PutResponse = self.unary(method!("KV/Put"), &request).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    pub(crate) async fn get(&self, key: Bytes) -> Result<RangeResponse> {
        self.range(&RangeRequest::key(key)).await
    }

    pub(crate) async fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.unary(method!("KV/Range"), request).await
    }

    pub(crate) async fn range_encoded(&self, request: &RangeRequest) -> Result<Bytes> {
        self.unary_encoded(method!("KV/Range"), request).await
    }

    pub(crate) async fn txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        self.unary(method!("KV/Txn"), request).await
    }

    pub(crate) async fn revision(&self) -> Result<i64> {
        Ok(self.get("any".into()).await?.header.unwrap_or_default().revision)
    }
}

pub(crate) struct Call {
    requests: SendStream<Bytes>,
    head: ResponseFuture,
    /// `None` until the response headers have arrived.
    body: Option<RecvStream>,
    /// The part of the last DATA frame that is not decoded yet.
    unread: Bytes,
}

impl Call {
    pub(crate) fn send(&mut self, request: &impl Message) -> Result<()> {
        Ok(self.requests.send_data(encode(request)?, false)?)
    }

    pub(crate) async fn receive<T: Message + Default>(&mut self) -> Result<T> {
        Ok(T::decode(self.receive_encoded().await?)?)
    }

    pub(crate) async fn receive_encoded(&mut self) -> Result<Bytes> {
        Ok(self
            .next_encoded()
            .await?
            .ok_or("the server ended a call before the expected response")?)
    }

    /// The next response; `None` if the call has ended with the status OK.
    pub(crate) async fn next_encoded(&mut self) -> Result<Option<Bytes>> {
        if !self.fill().await? {
            return Ok(None);
        }
        let mut prefix = self.take(PREFIX_BYTES).await?;
        ensure!(prefix.get_u8() == 0, "the server compressed a response");
        Ok(Some(self.take(prefix.get_u32() as usize).await?))
    }

    /// The next `length` bytes of the response body. They are copied only if they span several DATA frames.
    async fn take(&mut self, length: usize) -> Result<Bytes> {
        if length <= self.unread.len() {
            return Ok(self.unread.split_to(length));
        }
        let mut joined = BytesMut::with_capacity(length);
        while joined.len() < length {
            ensure!(self.fill().await?, "a call ended in the middle of a response");
            joined.put(self.unread.split_to(self.unread.len().min(length - joined.len())));
        }
        Ok(joined.freeze())
    }

    /// Waits until `unread` has data. Returns false at the end of the response body.
    async fn fill(&mut self) -> Result<bool> {
        while self.unread.is_empty() {
            let Some(body) = &mut self.body else {
                let response = (&mut self.head).await?;
                check_status(response.headers())?;
                self.body = Some(response.into_body());
                continue;
            };
            let Some(data) = body.data().await else {
                check_status(&body.trailers().await?.ok_or("a call ended without a status")?)?;
                return Ok(false);
            };
            self.unread = data?;
            body.flow_control().release_capacity(self.unread.len())?;
        }
        Ok(true)
    }
}

fn encode(message: &impl Message) -> Result<Bytes> {
    let length = message.encoded_len();
    let mut buffer = Vec::with_capacity(PREFIX_BYTES + length);
    buffer.put_u8(0);
    buffer.put_u32(length.try_into()?);
    message.encode(&mut buffer)?;
    Ok(buffer.into())
}

fn check_status(headers: &HeaderMap) -> Result<()> {
    if headers.get(Status::GRPC_STATUS).is_none_or(|code| code == "0") {
        return Ok(());
    }
    let status = Status::from_header_map(headers).unwrap_or_else(|| Status::new(Code::Unknown, ""));
    Err(format!("a request failed with {:?}: {}", status.code(), status.message()).into())
}
