//! Parses `--auto-compaction-retention` and `--auto-compaction-mode`.

use std::time::Duration;

const HOUR: Duration = Duration::from_secs(60 * 60);

/// The history that automatic compaction keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retention {
    /// There is no automatic compaction.
    Everything,
    Period(Duration),
    /// Keeps this many of the newest revisions.
    Revisions(i64),
}

impl Retention {
    /// Parses etcd's two flags. In the mode `periodic`, a number without a unit means hours.
    pub fn parse(mode: &str, retention: &str) -> Result<Self, String> {
        let number = retention.parse::<u32>();
        match mode {
            _ if matches!(mode, "periodic" | "revision") && number == Ok(0) => Ok(Self::Everything),
            "periodic" => {
                let period = match number {
                    Ok(hours) => HOUR * hours,
                    Err(_) => super::parse_duration(retention)?,
                };
                Ok(if period.is_zero() { Self::Everything } else { Self::Period(period) })
            }
            "revision" => match retention.parse() {
                Ok(revisions) if revisions > 0 => Ok(Self::Revisions(revisions)),
                _ => Err(format!("{retention:?} is not a number of revisions")),
            },
            _ => Err(format!("unknown auto-compaction-mode {mode:?}: use periodic or revision")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_modes_are_parsed_like_etcd_parses_them() {
        let minutes = |minutes: u64| Retention::Period(Duration::from_secs(60 * minutes));
        for (mode, retention, expected) in [
            ("periodic", "0", Retention::Everything),
            ("periodic", "0s", Retention::Everything),
            ("periodic", "8", minutes(480)),
            ("periodic", "1h30m", minutes(90)),
            ("revision", "0", Retention::Everything),
            ("revision", "1000", Retention::Revisions(1000)),
        ] {
            assert_eq!(Retention::parse(mode, retention), Ok(expected), "{mode} {retention}");
        }
        for (mode, retention) in
            [("periodic", "-1"), ("revision", "1h"), ("revision", "-5"), ("x", "0")]
        {
            assert!(Retention::parse(mode, retention).is_err(), "{mode} {retention}");
        }
    }
}
