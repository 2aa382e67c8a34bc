//! The records of the audit log and their JSON lines.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use chrono::{DateTime, SecondsFormat};
use detcd_machine::{Applied, Command, EventKind, LeaseCommand, Requester};
use detcd_telemetry::printable;
use serde_json::json;

use crate::filter::Filter;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Changes(Changes),
    Gap(Gap),
}

impl Record {
    /// A gap gets the time `now`.
    pub(crate) fn lines(&self, now: Duration) -> Box<dyn Iterator<Item = String> + Send + '_> {
        match self {
            Self::Changes(changes) => Box::new(changes.lines()),
            Self::Gap(gap) => Box::new(std::iter::once(gap.line(now))),
        }
    }
}

/// The audited changes of one revision.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// The time since the Unix epoch.
    time: Duration,
    revision: i64,
    user: Option<String>,
    request: &'static str,
    keys: Vec<ChangedKey>,
}

#[derive(Debug, PartialEq, Eq)]
struct ChangedKey {
    kind: EventKind,
    /// A copy of the key. The event's key shares an allocation with the value, and would keep the value in memory.
    key: Vec<u8>,
    lease: i64,
}

impl Changes {
    /// Returns `None` if the filter selects none of the command's changes.
    pub(crate) fn select(
        filter: &Filter,
        time: Duration,
        by: &Requester,
        command: &Command,
        applied: &Applied,
    ) -> Option<Self> {
        let user = match by {
            Requester::User { name, .. } => Some(name.as_str()),
            Requester::Anonymous | Requester::Member => None,
        };
        if !filter.selects_user(user) {
            return None;
        }
        let (request, revoked) = match command {
            Command::Put(_) => ("put", None),
            Command::DeleteRange(_) => ("delete", None),
            Command::Txn(_) => ("txn", None),
            Command::Lease(LeaseCommand::Revoke { id }) => match by {
                Requester::Member => ("lease-expiry", Some(*id)),
                _ => ("lease-revoke", Some(*id)),
            },
            // These commands change no keys.
            Command::Lease(LeaseCommand::Grant(_) | LeaseCommand::Checkpoint(_))
            | Command::Compact(_)
            | Command::SetMember(_)
            | Command::Auth(_)
            | Command::Alarm(_)
            | Command::Cluster(_) => return None,
        };
        let events = applied.events.iter().filter(|event| filter.selects_key(&event.kv.key));
        let keys = events.map(|event| ChangedKey {
            kind: event.kind,
            key: event.kv.key.to_vec(),
            lease: revoked.unwrap_or(event.kv.lease),
        });
        let keys: Vec<ChangedKey> = keys.collect();
        (!keys.is_empty()).then(|| Self {
            time,
            revision: applied.revision,
            user: user.map(str::to_owned),
            request,
            keys,
        })
    }

    pub(crate) fn bytes_in_memory(&self) -> usize {
        size_of::<Record>()
            + self.user.as_ref().map_or(0, String::len)
            + self.keys.capacity() * size_of::<ChangedKey>()
            + self.keys.iter().map(|changed| changed.key.len()).sum::<usize>()
    }

    /// One line for each key.
    fn lines(&self) -> impl Iterator<Item = String> {
        let Self { revision, request, .. } = self;
        let (time, user) = (timestamp(self.time), json!(self.user));
        let head =
            format!(r#""ts":"{time}","revision":{revision},"user":{user},"request":"{request}""#);
        self.keys.iter().map(move |changed| {
            let event = match changed.kind {
                EventKind::Put => "put",
                EventKind::Delete => "delete",
            };
            let key = match str::from_utf8(&changed.key) {
                Ok(text) => format!(r#""key":{}"#, json!(text)),
                Err(_) => format!(r#""key_base64":"{}""#, BASE64_STANDARD.encode(&changed.key)),
            };
            let lease = match changed.lease {
                0 => String::new(),
                id => format!(r#","lease":"{id:016x}""#),
            };
            printable::json(&format!(r#"{{{head},"event":"{event}",{key}{lease}}}"#))
        })
    }
}

/// Revisions whose changes may be missing from the log. Both ends are included.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) reason: GapReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GapReason {
    /// At startup, the database contained revisions that the audit log had not recorded.
    Start,
    /// The member installed a snapshot from the leader, so it never applied the commands of these revisions.
    Snapshot,
    /// The queue was full.
    Overflow,
}

impl Gap {
    fn line(&self, time: Duration) -> String {
        let (Self { first, last, .. }, time) = (self, timestamp(time));
        let reason = match self.reason {
            GapReason::Start => "start",
            GapReason::Snapshot => "snapshot",
            GapReason::Overflow => "overflow",
        };
        format!(
            r#"{{"ts":"{time}","event":"gap","first":{first},"last":{last},"reason":"{reason}"}}"#
        )
    }
}

fn timestamp(time: Duration) -> String {
    (DateTime::UNIX_EPOCH + time).to_rfc3339_opts(SecondsFormat::Micros, true)
}
