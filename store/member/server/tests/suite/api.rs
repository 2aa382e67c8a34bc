//! Tests size limits, health checks, compression and plain HTTP.

use axum::body::Body;
use axum::http::{Request, StatusCode, Version, header};
use detcd_api::etcdserverpb::kv_client::KvClient;
use detcd_api::etcdserverpb::*;
use detcd_api::health::health_check_response::ServingStatus;
use detcd_api::health::{HealthCheckRequest, HealthListRequest};
use http_body_util::BodyExt;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tower_service::Service;

use crate::http_json;
use crate::member;

/// Returns status, content type and body.
async fn ask(member: &member::Member, uri: &str) -> (StatusCode, String, String) {
    let answer = http_json::get(&member.answers(), uri).await;
    let kind = answer.headers[header::CONTENT_TYPE].to_str().unwrap().to_owned();
    (answer.status, kind, answer.text().await)
}

#[tokio::test]
async fn oversized_requests_hit_the_request_limit_or_the_grpc_limit() {
    let put = |len| PutRequest::new("k", vec![0; len]);
    let (_member, client) = member::with_client().await;
    let refused = client.kv().put(put(1_572_864)).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(refused.message(), "etcdserver: request is too large");
    let refused = client.kv().put(put(3_000_000)).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert_eq!(refused.message(), "grpc: received message larger than max (3000008 vs. 2097152)");
    client.kv().put(put(1_500_000)).await.unwrap();
}

#[tokio::test]
async fn the_server_is_healthy_and_other_services_are_unknown() {
    let ask = |service: &str| HealthCheckRequest { service: service.to_owned() };
    let (_member, client) = member::with_client().await;
    let mut health = client.health();
    let answer = health.check(ask("")).await.unwrap().into_inner();
    assert_eq!(answer.status(), ServingStatus::Serving);
    assert_eq!(health.check(ask("other")).await.unwrap_err().code(), Code::NotFound);
    for (service, status) in
        [("", ServingStatus::Serving), ("other", ServingStatus::ServiceUnknown)]
    {
        let mut stream = health.watch(ask(service)).await.unwrap().into_inner();
        assert_eq!(stream.message().await.unwrap().unwrap().status(), status);
    }
    let statuses = health.list(HealthListRequest {}).await.unwrap().into_inner().statuses;
    let statuses: Vec<_> = statuses.iter().map(|(name, of)| (name.as_str(), of.status())).collect();
    assert_eq!(statuses, [("", ServingStatus::Serving)]);
}

#[tokio::test]
async fn unknown_services_and_methods_are_unimplemented() {
    let member = member::start().await;
    for (path, text) in [
        ("/no.Service/Call", "unknown service no.Service"),
        ("/nothing", "malformed method name: \"/nothing\""),
        ("/etcdserverpb.KV/Call", "unknown method Call for service etcdserverpb.KV"),
        ("/etcdserverpb.Watch/Call", "unknown method Call for service etcdserverpb.Watch"),
    ] {
        let status = raw(&member, path, &[0, 0, 0, 0, 0]).await;
        assert_eq!((status.code(), status.message()), (Code::Unimplemented, text));
    }
}

/// Sends raw bytes as the body of a gRPC request, and returns the gRPC status.
async fn raw(member: &member::Member, path: &str, body: &'static [u8]) -> tonic::Status {
    let request = Request::post(path).version(Version::HTTP_2);
    let request = request.header("content-type", "application/grpc");
    let request = request.body(Body::from(body)).unwrap();
    let response = member.answers().call(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK, "{path}");
    tonic::Status::from_header_map(response.headers()).unwrap()
}

#[tokio::test]
async fn a_malformed_message_fails_only_its_own_call() {
    let (member, client) = member::with_client().await;
    // Field 1 announces five bytes, but only two follow.
    let status =
        raw(&member, "/etcdserverpb.KV/Range", &[0, 0, 0, 0, 4, 0x0a, 5, b'a', b'b']).await;
    assert_eq!(status.code(), Code::Internal);
    assert!(status.message().starts_with("grpc: error unmarshalling request: "), "{status:?}");
    client.kv().put(PutRequest::new("k", "")).await.unwrap();
}

#[tokio::test]
async fn the_health_endpoint_returns_json() {
    let member = member::start().await;
    let healthy = (StatusCode::OK, r#"{"health":"true","reason":""}"#.to_owned());
    assert_eq!(member.get("/health").await, healthy);
    assert_eq!(member.get("/health?serializable=true&exclude=NOSPACE").await, healthy);
}

#[tokio::test]
async fn the_version_endpoint_returns_json() {
    let member = member::start().await;
    let body = loop {
        let (status, kind, body) = ask(&member, "/version").await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(kind, "application/json");
        let body: serde_json::Value = serde_json::from_str(&body).unwrap();
        // A new cluster has no version until its leader has set one.
        if body["etcdcluster"] != "not_decided" {
            break body;
        }
        tokio::task::yield_now().await;
    };
    let expected = serde_json::json!({
        "etcdserver": "3.7.1", "etcdcluster": "3.7.0", "storage": "3.7.0",
    });
    assert_eq!(body, expected);
}

#[tokio::test]
async fn metrics_show_the_state_of_the_member_with_etcds_names() {
    let (member, client) = member::with_client().await;
    client.kv().put(PutRequest::new("k", "")).await.unwrap();
    client.kv().put(PutRequest::default()).await.unwrap_err();
    let (status, kind, body) = ask(&member, "/metrics").await;
    assert_eq!((status, kind.as_str()), (StatusCode::OK, "text/plain; version=0.0.4"));
    for line in [
        "# TYPE etcd_server_has_leader gauge",
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 1",
        "etcd_server_is_learner 0",
        "# TYPE etcd_server_leader_changes_seen_total counter",
        "etcd_server_id{server_id=\"8e9e05c52164694d\"} 1",
        "etcd_server_quota_backend_bytes 2147483648",
        "etcd_debugging_mvcc_current_revision 2",
        "etcd_debugging_mvcc_keys_total 1",
        "grpc_server_started_total{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 2",
        "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
        "grpc_server_handled_total{grpc_code=\"InvalidArgument\",grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
    ] {
        assert!(body.lines().any(|found| found == line), "{line}\n{body}");
    }
}

#[tokio::test]
async fn probes_list_their_checks_when_asked_to() {
    let (member, ok) = (member::start().await, (StatusCode::OK, "ok\n".to_owned()));
    for uri in ["/livez", "/readyz", "/livez/serializable_read", "/readyz/data_corruption"] {
        assert_eq!(member.get(uri).await, ok, "{uri}");
    }
    let (_, body) = member.get("/readyz?verbose&exclude=non_learner&exclude=nothing").await;
    assert_eq!(
        body,
        "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\nok\n"
    );
    let (_, body) = member.get("/livez?verbose").await;
    assert_eq!(body, "[+]serializable_read ok\nok\n");
}

#[tokio::test]
async fn plain_http_answers_only_get_and_only_known_paths() {
    let member = member::start().await;
    for uri in ["/health", "/version", "/livez", "/readyz", "/readyz/non_learner"] {
        let request = Request::post(uri).body(Body::empty()).unwrap();
        let response = member.answers().call(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::METHOD_NOT_ALLOWED, "{uri}");
        assert_eq!(response.headers()[header::ALLOW], "GET", "{uri}");
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body, "Method Not Allowed\n", "{uri}");
    }
    for uri in ["/", "/nothing", "/livez/linearizable_read", "/health/more"] {
        let (status, body) = member.get(uri).await;
        assert_eq!((status, &*body), (StatusCode::NOT_FOUND, "404 page not found\n"));
    }
}

/// The member compresses a response only if the request was compressed, even if the client accepts compressed
/// responses.
#[tokio::test]
async fn only_compressed_requests_get_compressed_responses() {
    let (member, client) = member::with_client().await;
    let value = vec![b'v'; 100_000];
    client.kv().put(PutRequest::new("k", value.clone())).await.unwrap();
    let range = || RangeRequest::key("k");
    let kv = || {
        KvClient::with_origin(member.answers(), "http://member".parse().unwrap())
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(200_000)
    };
    let plain = kv().range(range()).await.unwrap();
    assert_eq!(plain.metadata().get("grpc-encoding"), None);
    let compressed = kv().send_compressed(CompressionEncoding::Gzip).range(range()).await.unwrap();
    assert_eq!(compressed.metadata().get("grpc-encoding").unwrap(), "gzip");
    for answer in [plain, compressed] {
        assert_eq!(answer.into_inner().kvs[0].value, value);
    }
    // A small compressed request must not expand to a message above the size limit.
    let bomb = PutRequest::new("k", vec![0; 3_000_000]);
    let refused = kv().send_compressed(CompressionEncoding::Gzip).put(bomb).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    let text = "grpc: received message after decompression larger than max 2097152";
    assert_eq!(refused.message(), text);
}

/// Any user may call `UserGet` on itself (G85). An anonymous client has the empty name, so asking for that name passes
/// the permission check and fails with "not found".
#[tokio::test]
async fn anonymous_user_get_is_permitted_only_for_the_empty_name() {
    let (_member, client) = member::with_client().await;
    let mut auth = client.auth();
    auth.user_add(AuthUserAddRequest::new("root", "x")).await.unwrap();
    let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    auth.user_grant_role(grant).await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    for (name, text) in
        [("", "etcdserver: user name not found"), ("root", "etcdserver: user name is empty")]
    {
        let refused = auth.user_get(AuthUserGetRequest { name: name.into() }).await.unwrap_err();
        assert_eq!(refused.message(), text);
    }
}
