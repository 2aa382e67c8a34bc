//! A backup and its file name, such as `etcd_2026-01-31_12-00-00.bak`.

use std::fmt;
use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, SubsecRound as _, Utc};
use detcd_runtime::Runtime;

const SUFFIX_FORMAT: &str = "_%F_%H-%M-%S.bak";
const SUFFIX_BYTES: usize = "_2026-01-31_12-00-00.bak".len();
const LABEL_BYTES_MAX: usize = 200;

/// Displays as its file name, and sorts by time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Backup {
    /// The time at which the snapshot was received, rounded up to a second. The snapshot contains no later change.
    pub time: DateTime<Utc>,
    pub label: String,
}

impl Backup {
    /// Names a snapshot that was just received. Waits for the next whole second, so that consecutive backups get
    /// different names.
    pub(crate) async fn next<R: Runtime>(label: &str) -> Self {
        let now = now::<R>();
        let time = now.trunc_subsecs(0) + Duration::from_secs(1);
        R::sleep((time - now).to_std().unwrap_or_default()).await;
        Self { time, label: label.to_owned() }
    }

    /// Returns `None` unless `name` is exactly a backup's file name, so that retention never removes unrelated files.
    pub fn parse(name: &str) -> Option<Self> {
        let (label, suffix) = name.split_at_checked(name.len().checked_sub(SUFFIX_BYTES)?)?;
        let time = NaiveDateTime::parse_from_str(suffix, SUFFIX_FORMAT).ok()?.and_utc();
        let backup = Self { time, label: parse_label(label).ok()? };
        (backup.to_string() == name).then_some(backup)
    }

    /// Returns `None` if the backup is later than `now`.
    pub fn age(&self, now: DateTime<Utc>) -> Option<Duration> {
        (now - self.time).to_std().ok()
    }
}

impl fmt::Display for Backup {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.label, self.time.format(SUFFIX_FORMAT))
    }
}

pub(crate) fn now<R: Runtime>() -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + R::wall_clock()
}

pub fn parse_label(text: &str) -> Result<String, String> {
    if !is_plain(text) || text.len() > LABEL_BYTES_MAX {
        return Err(format!(
            "use 1 to {LABEL_BYTES_MAX} letters, digits, dots, dashes or underscores"
        ));
    }
    Ok(text.to_owned())
}

/// Whether the text needs no escaping in a file name or a URL.
pub fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_backups() {
        let backup = Backup::parse("my_etcd-1_2022-07-08_00-53-58.bak").unwrap();
        assert_eq!(backup.label, "my_etcd-1");
        assert_eq!(backup.time.to_rfc3339(), "2022-07-08T00:53:58+00:00");
        for other in [
            "etcd.bak",
            "_2022-07-08_00-53-58.bak",
            "etcd_2022-07-08_00-53-58.bak.part",
            "etcd_2022-13-08_00-53-58.bak",
            "etcd_2022-07- 8_00-53-58.bak",
            "é2022-07-08_00-53-58.bak",
        ] {
            assert_eq!(Backup::parse(other), None, "{other}");
        }
    }
}
