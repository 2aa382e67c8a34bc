//! Answers health probes and serves metrics while the member starts or repairs itself. A founder may wait long for the
//! other founders, and a supervisor must not kill it meanwhile.

use std::future::ready;
use std::sync::{Arc, OnceLock};

use axum::http::{Response, StatusCode, Uri};
use detcd_runtime::Runtime;
use detcd_telemetry::meter::Meter;
use detcd_transport::Handler;
use prometheus::Registry;
use tonic::body::Body;

use super::peer_metrics::{self, Samples};
use super::{ApiRouter, http, metrics, monitor};

/// The pages for `--listen-metrics-urls`, and the metrics for peers. Clones share them.
#[derive(Clone)]
pub struct MonitorPages<R: Runtime> {
    pages: Arc<OnceLock<ApiRouter<R>>>,
    early: Registry,
}

impl<R: Runtime> MonitorPages<R> {
    /// Until [`Self::serve`], the metrics come from `meters` and from the process.
    pub fn new(meters: &[&dyn Meter]) -> Self {
        Self { pages: Arc::default(), early: monitor::registry(meters) }
    }

    /// Passes all later requests to the result of [`pages`](crate::pages). Only the first call has an effect.
    pub fn serve(&self, pages: ApiRouter<R>) {
        self.pages.get_or_init(|| pages);
    }

    pub fn handler(&self) -> Handler {
        let Self { pages, early } = self.clone();
        Handler::from_fn(move |request| match pages.get().cloned() {
            Some(pages) => Box::pin(async move { Ok(pages.answer(request).await) }),
            None => Box::pin(ready(Ok(early_page::<R>(request.uri(), &early)))),
        })
    }

    /// Serves the metrics to other members, and passes all other requests to `others`. `ids` is
    /// `(cluster_id, member_id)`.
    pub fn for_peers(&self, ids: (u64, u64), others: Handler) -> Handler {
        let Self { pages, early } = self.clone();
        let samples = move || match pages.get() {
            Some(pages) => pages.samples(),
            None => Samples::of(&metrics::while_starting::<R>(&early)),
        };
        peer_metrics::beside(ids, samples, others)
    }
}

/// Passes requests to `pages` once that is set.
pub fn until_started<R: Runtime>(pages: Arc<OnceLock<ApiRouter<R>>>) -> Handler {
    MonitorPages { pages, early: Registry::new() }.handler()
}

fn early_page<R: Runtime>(uri: &Uri, early: &Registry) -> Response<Body> {
    let is_serializable = http::query(uri).any(|pair| pair == ("serializable", "true"));
    let (status, text) = match uri.path() {
        "/metrics" => return metrics::response(metrics::while_starting::<R>(early)).map(Body::new),
        "/livez" | "/livez/serializable_read" => (StatusCode::OK, "ok\n".to_owned()),
        // kubeadm's liveness probe before Kubernetes 1.31.
        "/health" if is_serializable => (StatusCode::OK, http::health_body(true, "")),
        "/health" => {
            (StatusCode::SERVICE_UNAVAILABLE, http::health_body(false, "RAFT NO LEADER") + "\n")
        }
        _ => (StatusCode::SERVICE_UNAVAILABLE, "the member is starting\n".to_owned()),
    };
    http::refusal(status, text)
}
