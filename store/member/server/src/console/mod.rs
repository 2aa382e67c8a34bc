//! Serves the web console.
//!
//! The console calls the JSON gateway from the browser, so it has only the permissions of the logged-in user. Its
//! static files contain no cluster data, so they are served without authentication.

mod assets;
mod history;
mod members;

use axum::http::header::{self, HeaderName};
use axum::http::request::Parts;
use axum::http::{Method, Response, StatusCode};
use axum::response::{IntoResponse, Redirect};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use tonic::body::Body;

use super::http;
use super::monitor::Monitor;

pub(super) use self::history::History;

const HEADERS: [(HeaderName, &str); 3] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    // With caching, a browser could mix old and new JavaScript modules after detcd is upgraded.
    (header::CACHE_CONTROL, "no-store"),
];

pub(super) fn serves(path: &str) -> bool {
    path == "/console" || path.starts_with("/console/")
}

pub(super) async fn answer<R: Runtime>(
    replica: &Replica<R>,
    sources: (&Monitor, &History<R>),
    request: Parts,
) -> Response<Body> {
    if !replica.config().enable_console {
        let text = "the console is off; start the member with --enable-console\n";
        return http::refusal(StatusCode::NOT_FOUND, text.to_owned());
    }
    let response = match request.uri.path().strip_prefix("/console/") {
        _ if request.method != Method::GET => http::only_get(),
        // A relative location also works behind a reverse proxy that adds a path prefix.
        None => Redirect::temporary("console/").into_response(),
        Some("members") => members::answer(replica, sources, &request.headers).await,
        Some(name) => match assets::find(name) {
            Some((kind, content)) => ([(header::CONTENT_TYPE, kind)], content).into_response(),
            None => http::not_found().await.into_response(),
        },
    };
    (HEADERS, response).into_response().map(Body::new)
}
