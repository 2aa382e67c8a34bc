//! Answers health probes while the member starts. A founder may wait long for the other founders, and a supervisor must
//! not kill it meanwhile.

use std::future::ready;
use std::sync::{Arc, OnceLock};

use axum::http::StatusCode;
use detcd_runtime::Runtime;
use detcd_transport::Handler;

use super::{ApiRouter, http};

/// Passes requests to `pages` once that is set.
pub fn until_started<R: Runtime>(pages: Arc<OnceLock<ApiRouter<R>>>) -> Handler {
    Handler::from_fn(move |request| {
        if let Some(pages) = pages.get().cloned() {
            return Box::pin(async move { Ok(pages.answer(request).await) });
        }
        let is_serializable =
            http::query(request.uri()).any(|pair| pair == ("serializable", "true"));
        let (status, text) = match request.uri().path() {
            "/livez" | "/livez/serializable_read" => (StatusCode::OK, "ok\n".to_owned()),
            // kubeadm's liveness probe before Kubernetes 1.31.
            "/health" if is_serializable => (StatusCode::OK, http::health_body(true, "")),
            "/health" => {
                (StatusCode::SERVICE_UNAVAILABLE, http::health_body(false, "RAFT NO LEADER") + "\n")
            }
            _ => (StatusCode::SERVICE_UNAVAILABLE, "the member is starting\n".to_owned()),
        };
        Box::pin(ready(Ok(http::refusal(status, text))))
    })
}
