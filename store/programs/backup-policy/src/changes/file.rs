//! The name and the content of a file of changes.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat, Utc};
use detcd_api::leasepb::Lease;
use detcd_api::mvccpb::KeyValue;
use detcd_runtime::Runtime;
use prost::Message;

use crate::Backup;

/// Names the format. Another format needs another suffix.
const SUFFIX: &str = ".v1";

/// Milliseconds since 1970, by the clock of the machine that stores the changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(pub i64);

impl Time {
    /// Rounds up, so that everything that has happened is not later than the result.
    pub fn now<R: Runtime>() -> Self {
        Self(R::wall_clock().as_nanos().div_ceil(1_000_000) as i64)
    }

    /// Zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).try_into().unwrap_or(0))
    }
}

impl From<DateTime<Utc>> for Time {
    fn from(time: DateTime<Utc>) -> Self {
        Self(time.timestamp_millis())
    }
}

impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = DateTime::from_timestamp_millis(self.0).unwrap_or(DateTime::<Utc>::MAX_UTC);
        out.write_str(&time.to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

/// The names alone tell which moments can be restored, so no index is needed. A file sorts after its predecessor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    /// The time of the last mark up to this file. Before the first mark, the time at which the snapshot was requested.
    pub time: Time,
    /// The revision at the end of the file.
    pub revision: i64,
    /// The last time at which the cluster still had the state of the previous mark. `None` unless this file is a mark.
    pub(super) unchanged_until: Option<Time>,
    /// The checksum of the previous file; 0 in the first one.
    pub(super) previous: u32,
    pub(super) checksum: u32,
}

impl FileName {
    /// Returns `None` unless `text` is the name of a change file, so that unrelated files are never removed.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_suffix(SUFFIX)?.split('_');
        let mut next = |radix| {
            i64::from_str_radix(parts.next()?, radix).ok().filter(|it| (0..i64::MAX).contains(it))
        };
        let name = Self {
            time: Time(next(10)?),
            revision: next(10)?,
            unchanged_until: Some(Time(next(10)?)).filter(|time| time.0 > 0),
            previous: next(16)?.try_into().ok()?,
            checksum: next(16)?.try_into().ok()?,
        };
        (name.to_string() == text).then_some(name)
    }

    pub fn is_mark(&self) -> bool {
        self.unchanged_until.is_some()
    }

    pub(super) fn is_first(&self) -> bool {
        self.previous == 0
    }

    pub(super) fn misfit(self, backup: &Backup) -> String {
        format!("the file {self} does not continue {backup}")
    }

    /// Sets the checksum. It also covers the names, so a file cannot pass for another one.
    pub(super) fn sealed(self, backup: &Backup, content: &[u8]) -> Self {
        let names = format!("{backup}/{}", Self { checksum: 0, ..self });
        let checksum = crc32c::crc32c_append(crc32c::crc32c(content), names.as_bytes());
        Self { checksum: checksum.max(1), ..self }
    }

    /// Fails if `content` is not what was stored under this name.
    pub fn verify(self, backup: &Backup, content: Bytes) -> Result<(), String> {
        self.decode(backup, content).map(drop)
    }

    pub(super) fn decode(self, backup: &Backup, content: Bytes) -> Result<Changes, String> {
        let damaged = |reason: &str| format!("the file {self} of {backup} is damaged: {reason}");
        if self.sealed(backup, &content) != self {
            return Err(damaged("its checksum is wrong"));
        }
        Changes::decode(content).map_err(|error| damaged(&error.to_string()))
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time: Time(time), revision, previous, checksum, .. } = self;
        let Time(unchanged) = self.unchanged_until.unwrap_or_default();
        write!(out, "{time}_{revision}_{unchanged}_{previous:08x}_{checksum:08x}{SUFFIX}")
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Changes {
    /// Whole, consecutive revisions. A deletion has version 0.
    #[prost(message, repeated, tag = 1)]
    pub(super) events: Vec<KeyValue>,
    /// The leases of `events` that no mark has listed yet.
    #[prost(message, repeated, tag = 2)]
    pub(super) used: Vec<Lease>,
    /// Whether `granted` replaces all earlier leases.
    #[prost(bool, tag = 3)]
    pub(super) has_all_leases: bool,
    #[prost(message, repeated, tag = 4)]
    pub(super) granted: Vec<Lease>,
    #[prost(int64, repeated, tag = 5)]
    pub(super) revoked: Vec<i64>,
    /// Present if they have changed.
    #[prost(message, optional, tag = 6)]
    pub(super) users: Option<Users>,
    #[prost(message, required, tag = 7)]
    pub(super) state: State,
}

impl Changes {
    /// Whether the events are exactly the revisions after `revision`, up to that of `name`.
    pub(super) fn lead(&self, revision: i64, name: FileName) -> bool {
        let mut last = revision;
        for event in self.events.chunk_by(|one, next| one.mod_revision == next.mod_revision) {
            if event[0].mod_revision.checked_sub(last) != Some(1) {
                return false;
            }
            last += 1;
        }
        last == name.revision
    }
}

/// The entries of a snapshot's buckets for authentication.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Users {
    #[prost(message, repeated, tag = 1)]
    pub(super) entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Entry {
    #[prost(bytes = "vec", tag = 1)]
    pub(super) bucket: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 3)]
    pub(super) value: Vec<u8>,
}

/// Describes the state at the end of a file, so that a restarted recorder needs no other file.
#[derive(Clone, PartialEq, Message)]
pub(super) struct State {
    #[prost(message, required, tag = 1)]
    pub(super) last_change: LastChange,
    #[prost(bool, tag = 2)]
    pub(super) auth_enabled: bool,
    #[prost(uint64, tag = 3)]
    pub(super) auth_revision: u64,
    /// The checksum of the leases' ids.
    #[prost(uint32, tag = 4)]
    pub(super) leases: u32,
}

/// The last change of a key. A cluster that was restored or replaced may reuse its revision for another change.
#[derive(Clone, PartialEq, Message)]
pub(super) struct LastChange {
    /// Empty if no change is known.
    #[prost(bytes = "vec", tag = 1)]
    pub(super) key: Vec<u8>,
    /// `None` for a deletion.
    #[prost(uint32, optional, tag = 2)]
    pub(super) checksum: Option<u32>,
}

impl LastChange {
    pub(super) fn of(event: &KeyValue) -> Self {
        let checksum = (event.version > 0).then(|| crc32c::crc32c(&event.encode_to_vec()));
        Self { key: event.key.to_vec(), checksum }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_files_of_changes() {
        let name = FileName::parse("2000_7_1000_0000000a_0000000b.v1").unwrap();
        assert_eq!((name.time, name.revision, name.previous), (Time(2000), 7, 10));
        for other in
            ["", "2_7_1_a_b.v1", "2_-7_1_0000000a_0000000b.v1", "2_7_1_0000000a_0000000b_1.v1"]
        {
            assert_eq!(FileName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn the_checksum_covers_the_content_and_both_names() {
        let [own, other] =
            ["a", "b"].map(|label| Backup { time: DateTime::UNIX_EPOCH, label: label.into() });
        let content =
            Bytes::from(Changes { revoked: vec![1], ..Changes::default() }.encode_to_vec());
        let name = FileName::default().sealed(&own, &content);
        assert_eq!(name.verify(&own, content.clone()), Ok(()));
        assert!(name.verify(&own, Bytes::new()).is_err());
        assert!(name.verify(&other, content.clone()).is_err());
        assert!(FileName { revision: 1, ..name }.verify(&own, content).is_err());
    }
}
