//! Tests the spans that a collector receives (K40).

use detcd_api::etcdserverpb::PutRequest;
use prost::Message as _;
use tokio::net::TcpListener;

use self::otlp::{ExportTraceServiceRequest, KeyValue};
use super::connections::{connected, started};
use super::daemon::PATIENCE;

#[expect(dead_code, reason = "shared with the daemon")]
#[path = "../../src/traces/otlp.rs"]
mod otlp;

async fn first_export(collector: TcpListener) -> ExportTraceServiceRequest {
    let mut connection = h2::server::handshake(collector.accept().await.unwrap().0).await.unwrap();
    let (mut request, _response) = connection.accept().await.unwrap().unwrap();
    assert_eq!(request.uri().path(), "/opentelemetry.proto.collector.trace.v1.TraceService/Export");
    tokio::spawn(async move { connection.accept().await });
    let mut body = Vec::new();
    while let Some(data) = request.body_mut().data().await {
        body.extend(data.unwrap());
    }
    // Skip gRPC's five-byte message prefix.
    ExportTraceServiceRequest::decode(&body[5..]).unwrap()
}

#[tokio::test]
async fn a_call_continues_the_trace_of_its_client() {
    let collector = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let flags = [
        "--enable-distributed-tracing",
        &format!("--distributed-tracing-address={}", collector.local_addr().unwrap()),
        "--distributed-tracing-service-name=store",
        "--distributed-tracing-instance-id=one",
    ];
    let member = started(&flags);
    let mut without_key = tonic::Request::new(PutRequest::default());
    let parent = format!("00-{}-{}-01", "ab".repeat(16), "cd".repeat(8));
    without_key.metadata_mut().insert("traceparent", parent.parse().unwrap());
    connected(&member).await.kv().put(without_key).await.unwrap_err();

    let export = tokio::time::timeout(PATIENCE, first_export(collector)).await.unwrap();
    let exported = &export.resource_spans[0];
    assert_eq!(
        exported.resource.as_ref().unwrap().attributes,
        [KeyValue::text("service.name", "store"), KeyValue::text("service.instance.id", "one")]
    );
    let [span] = exported.scope_spans[0].spans.as_slice() else { panic!("{export:?}") };
    assert_eq!(span.name, "etcdserverpb.KV/Put");
    assert_eq!((&span.trace_id, &span.parent_span_id), (&vec![0xab; 16], &vec![0xcd; 8]));
    assert!(span.attributes.contains(&KeyValue::number("rpc.grpc.status_code", 3)), "{span:?}");
}

/// The expected bytes were generated with the official Python package `opentelemetry-proto`.
#[test]
fn messages_have_the_official_encoding() {
    let span = otlp::Span {
        trace_id: vec![1],
        span_id: vec![2],
        parent_span_id: vec![3],
        name: "n".to_owned(),
        kind: otlp::SPAN_KIND_SERVER,
        start_time_unix_nano: 4,
        end_time_unix_nano: 5,
        attributes: vec![KeyValue::number("c", 0)],
        status: Some(otlp::Status { code: otlp::STATUS_CODE_ERROR }),
    };
    let resource_spans = vec![otlp::ResourceSpans {
        resource: Some(otlp::Resource { attributes: vec![KeyValue::text("a", "b")] }),
        scope_spans: vec![otlp::ScopeSpans { spans: vec![span] }],
    }];
    let bytes = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
    assert_eq!(
        bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
        "0a3d0a0a0a080a016112030a0162122f122d0a01011201022201032a016e300239040000000000000041\
         05000000000000004a070a0163120218007a021802"
    );
}
