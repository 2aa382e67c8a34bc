//! Serves `/debug/prefixes`: this member's reads and watchers by key prefix, for `detcdctl top`.
//!
//! Like a profiler, the endpoint counts reads for the duration given in the `millis` parameter, and then responds.
//! Nothing is counted or kept between requests.

mod reads;
mod tally;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{Response, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, get};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use detcd_auth as auth;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_transport::CertificateUser;
use detcd_watch::{Hub, KeyRange};
use openraft_rt::Instant as _;
use serde_json::{Value, json};
use tonic::metadata::MetadataMap;

use self::reads::SAMPLES_MAX;
use self::tally::Tally;
use super::{http, identity};

pub use detcd_api::Grouping;

pub(super) use self::reads::Reads;

/// Maximum sampling time in milliseconds. It is short because shutdown waits for open requests.
const MILLIS_MAX: usize = 2000;
/// With more watchers than this, the response omits the watcher counts. Listing watchers blocks the applying of log
/// entries, so it must be quick.
const WATCHERS_MAX: usize = 50_000;

type Refusal = (StatusCode, String);

pub(super) fn page<R: Runtime>(replica: Replica<R>, hub: Hub, reads: Arc<Reads>) -> MethodRouter {
    get(move |request: Parts| async move { respond(count(&replica, &hub, &reads, request).await) })
}

fn respond(counted: Result<Value, Refusal>) -> Response<Body> {
    match counted {
        Ok(json) => {
            ([(header::CONTENT_TYPE, "application/json")], json.to_string()).into_response()
        }
        Err((status, text)) => http::refusal(status, text + "\n").into_response(),
    }
}

async fn count<R: Runtime>(
    replica: &Replica<R>,
    hub: &Hub,
    reads: &Reads,
    request: Parts,
) -> Result<Value, Refusal> {
    let (grouping, time) =
        parameters(&request.uri).map_err(|text| (StatusCode::BAD_REQUEST, text))?;
    admit(replica, request).await?;
    let mut sample = reads.sample(Tally::new(grouping.clone())).ok_or_else(|| {
        let text = format!("{SAMPLES_MAX} other requests are counting; try again later");
        (StatusCode::TOO_MANY_REQUESTS, text)
    })?;
    let begin = R::Instant::now();
    R::sleep(time).await;
    let watchers = watchers(hub, grouping);
    Ok(json!({
        "seconds": begin.elapsed().as_secs_f64(),
        "reads": sample.finish().as_ref().map(Tally::json),
        "watchers": watchers.as_ref().map(Tally::json),
    }))
}

/// Admits only root, because the response reveals which prefixes other users read.
async fn admit<R: Runtime>(replica: &Replica<R>, mut request: Parts) -> Result<(), Refusal> {
    let user = request.extensions.get::<CertificateUser>();
    auth::certify(&mut request.headers, user.map(|CertificateUser(user)| &**user));
    let by = identity::requester(replica, &MetadataMap::from_headers(request.headers)).await;
    let by = by.map_err(|error| (StatusCode::UNAUTHORIZED, error.to_string()))?;
    let checked = replica.auth().with_auth(|auth| auth.check_admin(&by));
    checked.map_err(|_| (StatusCode::FORBIDDEN, "the user needs the root role".to_owned()))
}

fn parameters(uri: &Uri) -> Result<(Grouping, Duration), String> {
    let (mut grouping, mut millis) = (Grouping { prefix: Vec::new(), depth: 2 }, 1000);
    for (name, value) in http::query(uri) {
        let number = |max: usize| {
            let number = value.parse::<usize>().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| format!("{name} must be a number from 1 to {max}"))
        };
        match name {
            "" => {}
            "depth" => grouping.depth = number(Grouping::DEPTH_MAX)?,
            "millis" => millis = number(MILLIS_MAX)?,
            "prefix" => {
                let max = Grouping::PREFIX_BYTES_MAX;
                let digits = value.trim_end_matches('=');
                let prefix =
                    URL_SAFE_NO_PAD.decode(digits).ok().filter(|prefix| prefix.len() <= max);
                grouping.prefix = prefix
                    .ok_or_else(|| format!("prefix must be at most {max} bytes in base64url"))?;
            }
            _ => return Err("unknown parameter; use prefix, depth and millis".to_owned()),
        }
    }
    Ok((grouping, Duration::from_millis(millis as u64)))
}

fn watchers(hub: &Hub, grouping: Grouping) -> Option<Tally> {
    let counts = hub.counts();
    if counts.synced + counts.unsynced > WATCHERS_MAX {
        return None;
    }
    let mut tally = Tally::new(grouping);
    for watching in hub.watchers() {
        match &watching.watcher.interest.range {
            KeyRange::Key(key) => tally.add(key),
            KeyRange::Span(span) => tally.add(&span.start),
        }
    }
    Some(tally)
}
