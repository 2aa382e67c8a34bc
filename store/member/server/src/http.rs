//! The plain HTTP endpoints: health checks, metrics, version and debug variables.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Method, Response, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::routing::any;
use detcd_config::version;
use detcd_convert as convert;
use detcd_machine::{Range, Requester};
use detcd_replica::Replica;
use detcd_runtime::Runtime;

use super::health_checks::{self, Check};
use super::monitor::Monitor;
use super::{debug_vars, error_mapping, metrics};

const TEXT: [(header::HeaderName, &str); 2] = [
    (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// etcd's response to a gateway request whose client certificate has a common name.
pub(super) fn refuse_certificate_user() -> Response<tonic::body::Body> {
    let text = "CommonName of client sending a request against gateway will be ignored and not \
                used as expected\n";
    refusal(StatusCode::BAD_REQUEST, text.to_owned())
}

pub(super) fn refusal(status: StatusCode, text: String) -> Response<tonic::body::Body> {
    (status, TEXT, text).into_response().map(tonic::body::Body::new)
}

/// The state that all HTTP handlers share.
type Shared<R> = State<(Replica<R>, Arc<Monitor>)>;

pub(super) fn router<R: Runtime>(replica: Replica<R>, monitor: Arc<Monitor>) -> Router {
    let mut router = Router::new()
        .route("/health", any(health::<R>))
        .route("/metrics", any(measured::<R>))
        .route("/debug/vars", any(vars::<R>))
        .route("/version", any(versions::<R>))
        .route("/livez", any(livez::<R>))
        .route("/readyz", any(readyz::<R>));
    for check in Check::LIVE {
        router = router.route(&format!("/livez/{}", check.name()), any(single::<R>));
    }
    for check in Check::READY {
        router = router.route(&format!("/readyz/{}", check.name()), any(single::<R>));
    }
    router.fallback(not_found).with_state((replica, monitor))
}

/// The member is healthy if no alarm is active, a leader is known, and a read succeeds. With `serializable`, no
/// leader is needed.
async fn health<R: Runtime>(
    State((replica, monitor)): Shared<R>,
    method: Method,
    uri: Uri,
) -> Response<Body> {
    if method != Method::GET {
        return only_get();
    }
    let serializable = query(&uri).any(|pair| pair == ("serializable", "true"));
    let alarm = replica
        .maintenance()
        .alarms()
        .into_iter()
        .map(|alarm| convert::kind_name(alarm.kind))
        .find(|kind| !query(&uri).any(|pair| pair == ("exclude", *kind)));
    let reason = if let Some(kind) = alarm {
        Some(format!("ALARM {kind}"))
    } else if replica.fencing().is_fenced() {
        super::fence::reason(&replica)
    } else if !serializable && replica.leadership().present_leader().is_none() {
        Some("RAFT NO LEADER".to_owned())
    } else {
        let read = read(&replica, serializable).await;
        read.err().map(|error| format!("RANGE ERROR:{error}"))
    };
    match reason {
        None => {
            monitor.health.successes.inc();
            (TEXT, health_body(true, "")).into_response()
        }
        Some(reason) => {
            monitor.health.failures.inc();
            tracing::warn!(reason, "serving /health false");
            let body = health_body(false, &reason) + "\n";
            (StatusCode::SERVICE_UNAVAILABLE, TEXT, body).into_response()
        }
    }
}

pub(super) fn health_body(healthy: bool, reason: &str) -> String {
    serde_json::json!({ "health": healthy.to_string(), "reason": reason }).to_string()
}

/// Checks that the member can read a key, which need not exist. Unless `serializable`, its log must not hang either.
pub(super) async fn read<R: Runtime>(
    replica: &Replica<R>,
    serializable: bool,
) -> Result<(), detcd_api::Error> {
    if !serializable {
        replica.check_health().await.map_err(error_mapping::unavailable)?;
    }
    let range = Range { key: "a".into(), limit: 1, ..Default::default() };
    replica.range(&Requester::Member, range).await.map(|_| ()).map_err(error_mapping::range)
}

async fn measured<R: Runtime>(State((replica, monitor)): Shared<R>) -> Response<Body> {
    let families = metrics::all(&replica, &monitor);
    monitor.health.scrapes.with_label_values(&["200"]).inc();
    metrics::response(families)
}

async fn vars<R: Runtime>(State((replica, _)): Shared<R>) -> Response<Body> {
    let kind = [(header::CONTENT_TYPE, "application/json; charset=utf-8")];
    (kind, debug_vars::json(&replica).to_string()).into_response()
}

/// Serves `/version`. The cluster version is `not_decided` until the leader has set it.
async fn versions<R: Runtime>(State((replica, _)): Shared<R>, method: Method) -> Response<Body> {
    if method != Method::GET {
        return only_get();
    }
    let (cluster, storage) = match replica.versions().cluster_version() {
        None => ("not_decided".to_owned(), "unknown".to_owned()),
        Some(version) => (format!("{version}.0"), version::storage(Some(version))),
    };
    let body = serde_json::json!({
        "etcdserver": version::ETCD_COMPATIBLE_VERSION,
        "etcdcluster": cluster,
        "storage": storage,
    });
    ([(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

async fn livez<R: Runtime>(state: Shared<R>, method: Method, uri: Uri) -> Response<Body> {
    checks(state, &method, &uri, Check::LIVE).await
}

async fn readyz<R: Runtime>(state: Shared<R>, method: Method, uri: Uri) -> Response<Body> {
    checks(state, &method, &uri, Check::READY).await
}

/// Runs a single check. The last part of the path is the name of the check.
async fn single<R: Runtime>(state: Shared<R>, method: Method, uri: Uri) -> Response<Body> {
    let name = uri.path().rsplit('/').next();
    let check = Check::READY.iter().find(|check| Some(check.name()) == name);
    checks(state, &method, &uri, check.map_or(&[], std::slice::from_ref)).await
}

/// Runs the checks, except those that the query excludes. The response lists all checks if one fails or the
/// query contains `verbose`.
async fn checks<R: Runtime>(
    State((replica, monitor)): Shared<R>,
    method: &Method,
    uri: &Uri,
    checks: &[Check],
) -> Response<Body> {
    if method != Method::GET {
        return only_get();
    }
    let excluded: Vec<_> =
        query(uri).filter(|(name, _)| *name == "exclude").map(|(_, name)| name).collect();
    let verbose = query(uri).any(|(name, _)| name == "verbose");
    let checks = checks.iter().filter(|check| !excluded.contains(&check.name()));
    // The path is `/livez` or `/readyz`, and may name a single check.
    let page = uri.path().split('/').nth(1).unwrap_or_default();
    let note = |check: Check, passed| monitor.health.checked(page, check.name(), passed);
    let report = health_checks::run(&replica, checks, note).await;
    if !report.passed {
        tracing::error!(path = uri.path(), reason = report.lines, "Health check error");
    }
    match (report.passed, verbose) {
        (true, false) => (TEXT, "ok\n".to_owned()).into_response(),
        (true, true) => (TEXT, report.lines + "ok\n").into_response(),
        (false, _) => (StatusCode::SERVICE_UNAVAILABLE, TEXT, report.lines).into_response(),
    }
}

pub(super) async fn not_found() -> (StatusCode, &'static str) {
    (StatusCode::NOT_FOUND, "404 page not found\n")
}

pub(super) fn only_get() -> Response<Body> {
    let allow = [(header::ALLOW, "GET")];
    (StatusCode::METHOD_NOT_ALLOWED, allow, TEXT, "Method Not Allowed\n").into_response()
}

/// The parameters of a query. Percent-encoding is not decoded, because no valid parameter needs it.
pub(super) fn query(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    let pairs = uri.query().unwrap_or_default().split('&');
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}
