//! Durations in Go's format: `5s`, `1m30s`, `250ms`.

use std::time::Duration;

use detcd_config::parse_duration;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

/// A time on the monotonic clock.
pub(crate) type Moment = <TokioRuntime as AsyncRuntime>::Instant;

/// Parses a duration with the units h, m, s, ms, us and ns. A unit is required, except for `0`.
pub fn parse(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|_| format!("invalid duration \"{text}\""))
}

/// Like [`parse`], for limits where a negative value means the same as zero.
pub(crate) fn parse_limit(text: &str) -> Result<Duration, String> {
    text.strip_prefix('-').map_or_else(|| parse(text), |rest| parse(rest).map(|_| Duration::ZERO))
}

/// Formats a duration like `1.5ms`, using the largest fitting unit from ns to s.
pub fn text(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    match nanos {
        0 => "0s".to_owned(),
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => format!("{}µs", nanos as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{}ms", nanos as f64 / 1e6),
        _ => format!("{}s", duration.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_writes_them() {
        assert_eq!(parse("5s"), Ok(Duration::from_secs(5)));
        assert_eq!(parse("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse("1.5ms"), Ok(Duration::from_micros(1500)));
        for wrong in ["", "5", "s", "1x", "-1s", "1..5s"] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
        assert_eq!(text(Duration::from_nanos(4_282_650)), "4.28265ms");
        assert_eq!(text(Duration::from_nanos(427_908)), "427.908µs");
        assert_eq!(parse("427.908µs"), Ok(Duration::from_nanos(427_908)));
    }
}
