//! Gets reads and watchers by prefix from `/debug/prefixes`, which only detcd serves.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use detcd_api::Grouping;
use futures_util::future::join_all;
use http::StatusCode;
use serde::Deserialize;

use super::usage::Group;
use crate::print::readable;
use crate::survey::{Link, Survey};

/// The longest sampling period that the server accepts.
const TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    pub(super) reads: Counts,
    /// `None` if the member has too many watchers to list.
    pub(super) watchers: Option<Counts>,
}

#[derive(Deserialize)]
pub(super) struct Counts {
    /// The prefixes are in base64.
    prefixes: BTreeMap<String, u32>,
    other: u32,
}

impl Counts {
    pub(super) fn groups(&self) -> impl Iterator<Item = (Group, u32)> {
        let named =
            self.prefixes.iter().map(|(prefix, count)| (STANDARD.decode(prefix).ok(), *count));
        named.chain((self.other > 0).then_some((None, self.other)))
    }
}

/// Samples all reachable members. Fails if one fails, because a partial sum would mislead.
pub(super) async fn all(
    survey: &Survey,
    grouping: &Grouping,
    interval: Duration,
) -> Result<Vec<Sample>, String> {
    if survey.links.is_empty() {
        return Err("no member answers".to_owned());
    }
    let (prefix, depth) = (URL_SAFE.encode(&grouping.prefix), grouping.depth);
    let millis = interval.min(TIME_MAX).as_millis();
    let path = format!("/debug/prefixes?prefix={prefix}&depth={depth}&millis={millis}");
    join_all(survey.links.values().map(|link| one(link, &path))).await.into_iter().collect()
}

async fn one(link: &Link, path: &str) -> Result<Sample, String> {
    let mut http_client = link.http_client();
    http_client.limit = http_client.limit.saturating_add(TIME_MAX);
    let page = http_client.get(path).await?;
    match page.status() {
        StatusCode::OK => serde_json::from_slice(page.body()).map_err(|error| error.to_string()),
        StatusCode::NOT_FOUND => Err("this server does not report them".to_owned()),
        _ => Err(readable::clipped(&readable::text(page.body().trim_ascii()), 100)),
    }
}
