//! The pages below `/debug/pprof/`.

mod cpu;
mod format;

use std::time::Duration;

use axum::Router;
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::{any, get};
use detcd_node::config::without_passwords;
use http::{HeaderName, StatusCode, Uri, header};

const SECONDS_DEFAULT: u64 = 30;
const SECONDS_MAX: u64 = 600;

const GO_ONLY: [&str; 8] =
    ["allocs", "block", "goroutine", "heap", "mutex", "symbol", "threadcreate", "trace"];

const TEXT: [(HeaderName, &str); 3] = [
    (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    // `go tool pprof` prints the text of an error only if the response has this header.
    (HeaderName::from_static("x-go-pprof"), "1"),
];

pub(crate) fn pages() -> Router {
    let served = Router::new()
        .route("/debug/pprof", get(Redirect::permanent("/debug/pprof/")))
        .route("/debug/pprof/", get(index))
        .route("/debug/pprof/cmdline", get(command_line))
        .route("/debug/pprof/profile", get(profile));
    GO_ONLY.iter().fold(served, |pages, name| {
        let text = format!(
            "{name} needs Go's runtime, and detcd is written in Rust; use /debug/pprof/profile \
             for CPU time and /metrics for memory\n"
        );
        pages.route(&format!("/debug/pprof/{name}"), any((StatusCode::NOT_IMPLEMENTED, TEXT, text)))
    })
}

async fn index() -> Html<String> {
    Html(format!(
        r#"<!doctype html>
<html lang="en">
<title>/debug/pprof/</title>
<h1>/debug/pprof/</h1>
<p><a href="profile?seconds={SECONDS_DEFAULT}">profile</a>: a CPU profile for <code>go tool pprof</code>.
It takes {SECONDS_DEFAULT} seconds; the parameter <code>seconds</code> allows 1 to {SECONDS_MAX}.
<p><a href="cmdline">cmdline</a>: the command line of this member.
<p>These pages of etcd need Go's runtime and are not available: {}.
"#,
        GO_ONLY.join(", ")
    ))
}

async fn command_line() -> Response {
    let arguments = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    (TEXT, without_passwords(arguments).join("\0")).into_response()
}

async fn profile(uri: Uri) -> Response {
    let Some(duration) = duration(uri.query().unwrap_or_default()) else {
        let text = format!("seconds must be a whole number from 1 to {SECONDS_MAX}\n");
        return (StatusCode::BAD_REQUEST, TEXT, text).into_response();
    };
    match cpu::record(duration).await {
        Ok(file) => ([(header::CONTENT_DISPOSITION, r#"attachment; filename="profile""#)], file)
            .into_response(),
        Err(cpu::Error::Busy) => {
            let text = "another CPU profile is running; try again when it has ended\n";
            (StatusCode::CONFLICT, TEXT, text).into_response()
        }
        Err(cpu::Error::Failed(problem)) => {
            let text = format!("cannot record a CPU profile: {problem}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, TEXT, text).into_response()
        }
    }
}

fn duration(query: &str) -> Option<Duration> {
    let given = query.split('&').find_map(|pair| pair.strip_prefix("seconds="));
    let seconds = given.map_or(Ok(SECONDS_DEFAULT), str::parse).ok()?;
    (1..=SECONDS_MAX).contains(&seconds).then(|| Duration::from_secs(seconds))
}
