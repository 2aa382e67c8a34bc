//! The HTTP pages for health checks and metrics.

use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::FutureExt as _;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tonic::body::Body;
use tonic::codegen::StdError;
use tower_service::Service as _;

use super::memory::WINDOW_BYTES;
use super::router::Router;
use super::upstream::Upstream;
use super::{endpoint_health, link};

const METRICS_LIMIT: Duration = Duration::from_secs(10);
const METRICS_BYTES_MAX: usize = 16 << 20;
const TEXT: &str = "text/plain; charset=utf-8";

pub(super) async fn answer<R: Runtime>(
    router: &Router<R>,
    method: &Method,
    path: &str,
) -> Response<Body> {
    match path {
        _ if method != Method::GET && method != Method::HEAD => {
            page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Method Not Allowed\n".to_owned())
        }
        "/health" | "/proxy/health" => health(&router.upstream).await,
        "/proxy/metrics" => page(StatusCode::OK, prometheus::TEXT_FORMAT, router.metrics()),
        "/metrics" => {
            let fetched = R::timeout(METRICS_LIMIT, member_metrics(&router.upstream).boxed()).await;
            match fetched.unwrap_or_else(|_| Err("the member does not answer".into())) {
                Ok(text) => page(StatusCode::OK, prometheus::TEXT_FORMAT, text),
                Err(error) => page(StatusCode::BAD_GATEWAY, TEXT, format!("{error}\n")),
            }
        }
        _ => page(StatusCode::NOT_FOUND, TEXT, "404 page not found\n".to_owned()),
    }
}

fn page(status: StatusCode, content_type: &'static str, text: String) -> Response<Body> {
    let mut response = Response::new(Body::new(text));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

async fn health<R: Runtime>(upstream: &Upstream<R>) -> Response<Body> {
    let (status, reason) = match upstream.attempt(true, endpoint_health::probe::<R>).await {
        Ok(()) => (StatusCode::OK, String::new()),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("GET ERROR:{}", error.message())),
    };
    let text = json!({ "health": status.is_success().to_string(), "reason": reason });
    page(status, "application/json", text.to_string())
}

async fn member_metrics<R: Runtime>(upstream: &Upstream<R>) -> Result<String, StdError> {
    let url = &upstream.link().await?.url;
    let origin = link::origin(url);
    // With TLS, the dialer offers only HTTP/2. Without TLS, HTTP/1 is needed, because etcd treats HTTP/2 as gRPC.
    if url.is_secure() {
        let mut channel = upstream.connector.connect::<R>(url, WINDOW_BYTES).await?.channel;
        let request = Request::get(format!("{origin}metrics")).body(Body::empty())?;
        std::future::poll_fn(|task| channel.poll_ready(task)).await?;
        let response = channel.call(request).await?.map(Body::new);
        return text(response).await;
    }
    let stream = upstream.connector.dialer.connect::<R>(url).await?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The task ends when the sender and the response are dropped.
    drop(R::spawn(connection));
    let request = Request::get("/metrics")
        .header(header::HOST, origin.host().unwrap_or_default())
        .body(Body::empty())?;
    let response = sender.send_request(request).await?.map(Body::new);
    text(response).await
}

async fn text(response: Response<Body>) -> Result<String, StdError> {
    if !response.status().is_success() {
        return Err(format!("the member has answered {}", response.status()).into());
    }
    let body = Body::new(Limited::new(response.into_body(), METRICS_BYTES_MAX)).collect().await?;
    Ok(String::from_utf8(body.to_bytes().into())?)
}
