//! Fetches plain HTTP pages, such as `/metrics`, from a client URL.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use detcd_runtime::tokio::TokioRuntime;
use http::{Request, Response, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use openraft_rt::AsyncRuntime as _;

use crate::endpoint::Endpoint;
use crate::transport::{Protocol, Transport};

/// The size limit for a response body. It is far above the size of any page that etcd serves.
const BYTES_MAX: usize = 64 << 20;

pub(crate) struct HttpClient<'a> {
    pub(crate) endpoint: &'a str,
    pub(crate) transport: &'a Transport,
    pub(crate) token: Option<String>,
    pub(crate) limit: Duration,
}

impl HttpClient<'_> {
    pub(crate) async fn get(&self, path: &str) -> Result<Response<Bytes>, String> {
        match TokioRuntime::timeout(self.limit, self.exchange(path)).await {
            Ok(page) => page.map_err(|error| error.to_string()),
            Err(_) => Err("the server does not answer".to_owned()),
        }
    }

    async fn exchange(&self, path: &str) -> Result<Response<Bytes>, Box<dyn Error + Send + Sync>> {
        let mut request = Request::get(path)
            .header(header::HOST, Endpoint::parse(self.endpoint)?.authority())
            .header(header::CONNECTION, "close");
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, token);
        }
        let request = request.body(Empty::<Bytes>::new())?;
        let stream = self.transport.stream(self.endpoint, Protocol::Http1).await?;
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The task ends when the sender and the response are dropped. Its errors also reach the response.
        drop(TokioRuntime::spawn(connection));
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok(Response::from_parts(head, Limited::new(body, BYTES_MAX).collect().await?.to_bytes()))
    }
}
