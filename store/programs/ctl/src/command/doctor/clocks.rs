//! Compares clocks by the `Date` header of HTTP responses.

use std::time::UNIX_EPOCH;

use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;

use super::facts::Facts;
use super::report::Check;
use crate::survey::Link;

const SKEW_SECONDS_MAX: f64 = 1.0;

/// Lower and upper bound, in seconds, on how far a member's clock is ahead of the local clock. A slow response only
/// widens the interval, so it cannot cause a false warning about skew.
#[derive(Debug, Clone, Copy)]
pub(super) struct Offset {
    pub(super) least: f64,
    pub(super) most: f64,
}

pub(super) async fn measure(link: &Link) -> Result<Offset, String> {
    let before = TokioRuntime::wall_clock().as_secs_f64();
    let page = link.http_client().get("/version").await?;
    let after = TokioRuntime::wall_clock().as_secs_f64();
    let date = page.headers().get(http::header::DATE).and_then(|date| {
        httpdate::parse_http_date(date.to_str().ok()?).ok()?.duration_since(UNIX_EPOCH).ok()
    });
    let date = date.ok_or("the response has no Date header")?.as_secs_f64();
    // The header is rounded down to a second.
    Ok(Offset { least: date - after, most: date + 1.0 - before })
}

pub(super) fn check(facts: &Facts) -> Check {
    let mut check = facts.check("clocks");
    let (mut fastest, mut slowest) = (("this machine", 0.0), ("this machine", 0.0));
    for (name, offset) in &facts.clocks {
        match offset {
            Ok(offset) if offset.least > fastest.1 => fastest = (name, offset.least),
            Ok(offset) if offset.most < slowest.1 => slowest = (name, offset.most),
            Ok(_) => {}
            Err(reason) => check.skip(format!("no time from {name}: {reason}")),
        }
    }
    let skew = fastest.1 - slowest.1;
    if skew > SKEW_SECONDS_MAX {
        let text = format!("{} is at least {skew:.1} s ahead of {}", fastest.0, slowest.0);
        check.warn(
            text,
            "Run NTP on all machines. Certificates and signed tokens depend on the time.",
        );
    }
    check.or_ok("no skew found, at a resolution of one second")
}
