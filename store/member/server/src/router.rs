//! Answers client requests, independently of how they are transported.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use axum::Router;
use axum::http::{Method, Request, Response};
use axum::routing::MethodRouter;
use bytes::Bytes;
use detcd_machine::Auth;
use detcd_raft::observer::Observer;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_transport::{self as transport, Handler, Methods};
use futures_util::future::BoxFuture;
use tonic::body::Body;
use tower_service::Service;

use super::call::Call;
use super::cors::CorsPolicy;
use super::monitor::Monitor;
use super::peer_metrics::Samples;
use super::services::Services;
use super::{console, error_texts, guard, http, metrics, paths};
use crate::gateway::{Gateway, web_socket};

/// Routes gRPC calls to their service, and other requests to the JSON gateway or to HTTP endpoints such as `/health`.
/// Clones share the services.
#[derive(Clone)]
pub struct ApiRouter<R: Runtime> {
    replica: Replica<R>,
    services: Arc<Services>,
    pub(super) monitor: Arc<Monitor>,
    observer: Arc<dyn Observer>,
    http: Router,
    pub(super) history: Arc<console::History<R>>,
    /// The CORS policy and the JSON gateway; `None` on `--listen-metrics-urls`.
    front: Option<Arc<Frontend>>,
    relay: Option<Arc<Relay>>,
}

type Relay = dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync;

/// The CORS policy and the JSON gateway. They apply on the client URLs, but not on `--listen-metrics-urls`.
pub(super) struct Frontend {
    pub(super) access: CorsPolicy,
    /// `None` if `--enable-grpc-gateway` is false.
    pub(super) gateway: Option<Gateway>,
    /// The built-in HTTP endpoints merged with those from `ApiRouter::add_pages`. Unset until that method is called.
    pub(super) extended: OnceLock<Router>,
}

impl Frontend {
    /// Checks the host name against the whitelist. As in etcd, TLS requests are exempt, because the browser has already
    /// matched the name against the certificate.
    fn refuse_host<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let is_secured = request.extensions().get::<transport::Secured>().is_some();
        if is_secured { None } else { self.access.refuse_host(request) }
    }
}

impl<R: Runtime> ApiRouter<R> {
    /// Creates a handler that serves only the HTTP endpoints, and no gRPC calls.
    pub(super) fn new(replica: Replica<R>, monitor: Monitor, observer: Arc<dyn Observer>) -> Self {
        let (monitor, (services, history)) = (Arc::new(monitor), Default::default());
        let http = http::router(replica.clone(), Arc::clone(&monitor));
        Self { replica, services, monitor, observer, http, history, front: None, relay: None }
    }

    pub(super) fn samples(&self) -> Samples {
        Samples::of(&metrics::of_state(&self.replica, &self.monitor))
    }

    pub(super) fn with_page(self, path: &str, page: MethodRouter) -> Self {
        Self { http: self.http.route(path, page), ..self }
    }

    pub(super) fn with(self, services: Services, front: Frontend) -> Self {
        Self { services: Arc::new(services), front: Some(Arc::new(front)), ..self }
    }

    /// Adds the HTTP routes in `pages` to the client URLs. The paths must differ from those of the built-in routes.
    /// Only the first call has an effect.
    pub fn add_pages(&self, pages: Router) {
        if let Some(front) = &self.front {
            front.extended.get_or_init(|| self.http.clone().merge(pages));
        }
    }

    /// Returns a router that passes gRPC calls to `relay`, including the calls of the JSON gateway. A program that
    /// embeds a member can thus wrap the calls: `relay` passes them on to this router.
    #[must_use]
    pub fn with_relay(
        &self,
        relay: impl Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync + 'static,
    ) -> Self {
        Self { relay: Some(Arc::new(relay)), ..self.clone() }
    }

    pub fn handler(&self) -> Handler {
        let shared = Arc::new(self.clone());
        Handler::from_fn(move |request| {
            let answers = Arc::clone(&shared);
            Box::pin(async move { Ok(answers.answer(request).await) })
        })
    }

    pub(super) async fn answer(&self, request: Request<Body>) -> Response<Body> {
        let path = request.uri().path();
        match (self.services.of(path), transport::is_call(&request)) {
            (Some(service), true) => match &self.relay {
                Some(relay) => relay(request).await,
                None => self.serve(request, service).await,
            },
            (Some(_), false) => transport::refuse(&request),
            (None, true) => error_texts::unknown_service(path).into_http(),
            // These futures are large. Boxing them keeps the future of every gRPC call small.
            (None, false) => match &self.front {
                Some(front) => Box::pin(self.clone().over_http(request, front)).await,
                None => Box::pin(self.clone().page(request)).await,
            },
        }
    }

    async fn serve(&self, request: Request<Body>, service: &Methods) -> Response<Body> {
        let Some(mut call) = Call::<R>::begin(&self.monitor.calls, &*self.observer, &request)
        else {
            return guard::guard(&self.replica, request, service).await;
        };
        if call.admit(request.uri().path()).is_err() {
            return call.follow(transport::lacks_memory().into_http());
        }
        let request = call.receive(request);
        call.follow(guard::guard(&self.replica, request, service).await)
    }

    async fn over_http(self, mut request: Request<Body>, front: &Frontend) -> Response<Body> {
        if let Some(refusal) = front.refuse_host(&request) {
            return refusal;
        }
        let cors = front.access.cors(request.headers());
        paths::decode(&mut request);
        let gateway = front.gateway.as_ref().filter(|_| Gateway::serves(request.uri().path()));
        let mut response = match gateway {
            // A browser's CORS preflight request.
            _ if request.method() == Method::OPTIONS => Response::new(Body::empty()),
            // `page` redirects the request.
            Some(_) if paths::redirect(request.uri()).is_some() => self.page(request).await,
            Some(_) if self.names_user(&request) => http::refuse_certificate_user(),
            Some(_) if web_socket::is_requested(&request) => {
                let mut request = request;
                if !front.access.trusts_cookies(&request) {
                    request.headers_mut().remove(axum::http::header::COOKIE);
                }
                match front.access.refuse_origin(request.headers()) {
                    Some(refusal) => refusal,
                    None => self.over_web_socket(request),
                }
            }
            Some(gateway) => {
                let config = self.replica.config();
                gateway.answer::<R>(request, &config, Local(self)).await
            }
            None if console::serves(request.uri().path()) => {
                console::answer(
                    &self.replica,
                    (&self.monitor, &self.history),
                    request.into_parts().0,
                )
                .await
            }
            None => self.page(request).await,
        };
        response.headers_mut().extend(cors);
        response
    }

    fn over_web_socket(self, request: Request<Body>) -> Response<Body> {
        web_socket::accept(
            request,
            Box::new(|request| Box::pin(async move { self.answer(request).await })),
        )
    }

    /// Whether auth is enabled and the client's certificate has a common name. Such a client expects to act as the user
    /// with that name, but the gateway ignores certificates. So the gateway refuses the request, as in etcd.
    fn names_user(&self, request: &Request<Body>) -> bool {
        let user = request.extensions().get::<transport::CertificateUser>();
        user.is_some() && self.replica.auth().with_auth(Auth::is_enabled)
    }

    async fn page(self, mut request: Request<Body>) -> Response<Body> {
        paths::decode(&mut request);
        if let Some(redirect) = paths::redirect(request.uri()) {
            return redirect;
        }
        let extended = self.front.and_then(|front| front.extended.get().cloned());
        let Ok(response) = extended.unwrap_or(self.http).call(request).await;
        response.map(Body::new)
    }
}

impl<R, B> Service<Request<B>> for ApiRouter<R>
where
    R: Runtime,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<tonic::codegen::StdError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let answers = self.clone();
        Box::pin(async move { Ok(answers.answer(request.map(Body::new)).await) })
    }
}

/// Serves the gateway's in-process gRPC calls and enforces their deadlines. For remote gRPC clients, the connection
/// enforces the deadline.
struct Local<R: Runtime>(ApiRouter<R>);

impl<R: Runtime> Service<Request<Body>> for Local<R> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        transport::within_deadline::<R, _>(request, |request| self.0.call(request))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_are_checked_only_without_tls() {
        let access = CorsPolicy::new(&[], &["a.example".to_owned()]);
        let front = Frontend { access, gateway: None, extended: OnceLock::new() };
        let mut request = Request::builder().header("host", "b.example").body(()).unwrap();
        assert!(front.refuse_host(&request).is_some());
        request.extensions_mut().insert(transport::Secured);
        assert!(front.refuse_host(&request).is_none());
    }
}
