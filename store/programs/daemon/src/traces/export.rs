//! Sends spans to an OpenTelemetry collector over gRPC. As in etcd, the connection has no TLS.

use std::time::Duration;

use detcd_node::grpc::{self, Channel, KeepAlive};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use http::uri::PathAndQuery;
use tokio::sync::mpsc::Receiver;
use tokio::time::{sleep, timeout};
use tonic::client::Grpc;
use tonic::codegen::StdError;
use tonic_prost::ProstCodec;

use super::otlp::{
    EXPORT_PATH, ExportTraceServiceRequest, KeyValue, Resource, ResourceSpans, ScopeSpans, Span,
};
use super::{Tracing, WAITING_SPANS_MAX};

/// Pause after each export request, so that spans accumulate into a batch.
const PAUSE: Duration = Duration::from_millis(200);
const REQUEST_LIMIT: Duration = Duration::from_secs(10);
const KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: REQUEST_LIMIT, timeout: REQUEST_LIMIT, while_idle: false };

pub(super) async fn run(settings: Tracing, mut waiting: Receiver<Span>) {
    let (mut spans, mut channel, mut is_failing) = (Vec::new(), None, false);
    let address = &settings.address;
    while waiting.recv_many(&mut spans, WAITING_SPANS_MAX).await > 0 {
        let request = request(&settings, std::mem::take(&mut spans));
        let sent = timeout(REQUEST_LIMIT, send(channel.take(), address, request)).await;
        match sent.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(working) => channel = Some(working),
            Err(_) if is_failing => {}
            Err(error) => {
                tracing::warn!(address, %error, "dropping spans until the collector answers")
            }
        }
        is_failing = channel.is_none();
        sleep(PAUSE).await;
    }
}

fn request(settings: &Tracing, spans: Vec<Span>) -> ExportTraceServiceRequest {
    let mut attributes = vec![KeyValue::text("service.name", &settings.service_name)];
    if !settings.instance_id.is_empty() {
        attributes.push(KeyValue::text("service.instance.id", &settings.instance_id));
    }
    let (resource, scope_spans) = (Some(Resource { attributes }), vec![ScopeSpans { spans }]);
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }
}

/// Sends one batch, and connects first if necessary. Returns the channel for reuse.
async fn send(
    channel: Option<Channel>,
    address: &str,
    request: ExportTraceServiceRequest,
) -> Result<Channel, StdError> {
    let channel = match channel.filter(|channel| !channel.is_closed()) {
        Some(channel) => channel,
        None => grpc::connect::<TokioRuntime>(&TcpNetwork, address, KEEP_ALIVE).await?,
    };
    let mut client = Grpc::with_origin(channel.clone(), format!("http://{address}").parse()?);
    client.ready().await?;
    let (path, codec) = (PathAndQuery::from_static(EXPORT_PATH), ProstCodec::<_, ()>::default());
    client.unary(tonic::Request::new(request), path, codec).await?;
    Ok(channel)
}
