//! The events that a history consists of. Each is one line of a history file.

use serde::{Deserialize, Serialize};

use super::{
    AccessLine, LeaderLine, LeaseLine, MaintenanceLine, Request, Response, WatchLine,
    request::is_default,
};
use crate::observation::Observation;

/// Microseconds of simulated time since the start of the script. In tests of real processes, microseconds of a
/// monotonic clock since the start of the run.
pub type Micros = u64;
/// The id of an operation, unique within a history.
pub type OpId = u64;
/// Identifies a client, which runs one operation at a time. Jepsen calls a client a process.
pub type ClientId = u64;
/// A member's number in the run, not its etcd member id.
pub type MemberId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Event {
    /// The history begins with an empty key space at this revision, and all earlier revisions are compacted. A history
    /// without this event begins with a new store at revision 1.
    Began {
        time: Micros,
        revision: i64,
    },
    Invoke {
        time: Micros,
        op: OpId,
        client: ClientId,
        member: MemberId,
        request: Request,
    },
    Ok {
        time: Micros,
        op: OpId,
        response: Response,
    },
    /// The operation was refused and certainly has no effect.
    Fail {
        time: Micros,
        op: OpId,
        error: Refusal,
    },
    /// The outcome is unknown. The operation may still take effect later.
    Info {
        /// When the client gave up.
        time: Micros,
        op: OpId,
        /// The error that the client got.
        error: Info,
    },
    Watch(WatchLine),
    /// A client that observes an election was notified of the leader.
    Leader(LeaderLine),
    /// Names the user of an operation, or records a change of permissions.
    Access(AccessLine),
    /// The result of a maintenance request.
    Upkeep(MaintenanceLine),
    /// A member applied a log entry, or a snapshot that ends with this entry. Only simulated members report it.
    Applied(Applied),
    /// A log entry granted or ended a lease. Only simulated members report it.
    Lease(LeaseLine),
    /// A member compacted its MVCC history up to `revision`. Only simulated members report it.
    CompactedAt {
        time: Micros,
        member: MemberId,
        /// The member's new compacted revision.
        revision: i64,
    },
    /// A member reported its state. Only simulated members do so.
    Observed(Observation),
    /// All faults have ended. From now on, members must agree and watches must receive all events.
    Healed {
        time: Micros,
    },
}

impl Event {
    pub fn time(&self) -> Micros {
        match self {
            Self::Began { time, .. }
            | Self::Invoke { time, .. }
            | Self::Ok { time, .. }
            | Self::Fail { time, .. }
            | Self::Info { time, .. }
            | Self::CompactedAt { time, .. }
            | Self::Healed { time } => *time,
            Self::Watch(line) => line.time,
            Self::Leader(line) => line.time,
            Self::Access(line) => line.time,
            Self::Upkeep(line) => line.time,
            Self::Applied(applied) => applied.time,
            Self::Lease(line) => line.time,
            Self::Observed(observation) => observation.time,
        }
    }

    /// Makes the event's times count from `origin`. Earlier times become zero.
    pub fn count_from(&mut self, origin: Micros) {
        let time = match self {
            Self::Began { time, .. }
            | Self::Invoke { time, .. }
            | Self::Ok { time, .. }
            | Self::Fail { time, .. }
            | Self::Info { time, .. }
            | Self::CompactedAt { time, .. }
            | Self::Healed { time } => time,
            Self::Watch(line) => &mut line.time,
            Self::Leader(line) => &mut line.time,
            Self::Access(line) => &mut line.time,
            Self::Upkeep(line) => {
                line.called = line.called.saturating_sub(origin);
                &mut line.time
            }
            Self::Applied(applied) => &mut applied.time,
            Self::Lease(line) => &mut line.time,
            Self::Observed(observation) => &mut observation.time,
        };
        *time = time.saturating_sub(origin);
    }
}

/// The state of a member after it applied a log entry, or a snapshot that ends with this entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Applied {
    pub time: Micros,
    pub member: MemberId,
    pub index: u64,
    pub term: u64,
    /// The store's revision after the entry.
    pub revision: i64,
    /// A hash of the member's whole replicated state after the entry.
    pub digest: u64,
    /// The client operation that proposed the entry, if known.
    #[serde(default, skip_serializing_if = "is_default")]
    pub op: Option<OpId>,
}

/// Why an operation certainly has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refusal {
    pub kind: RefusalKind,
    /// The error message from the store.
    #[serde(default, skip_serializing_if = "is_default")]
    pub text: String,
}

impl From<RefusalKind> for Refusal {
    fn from(kind: RefusalKind) -> Self {
        Self { kind, text: String::new() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalKind {
    Compacted,
    FutureRevision,
    /// `ignore_value` or `ignore_lease` was set for a missing key.
    KeyNotFound,
    LeaseNotFound,
    LeaseExists,
    /// The request is invalid in every state.
    Invalid,
    /// The database has reached its quota.
    NoSpace,
    /// The `CORRUPT` alarm is active, because the members' data differs.
    Corrupt,
    /// The request failed for a reason unrelated to the stored keys: a missing permission, an
    /// overload, or no connection.
    NotServed,
}

/// Why an outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Info {
    pub kind: InfoKind,
    /// The error message that the client received.
    #[serde(default, skip_serializing_if = "is_default")]
    pub text: String,
}

impl From<InfoKind> for Info {
    fn from(kind: InfoKind) -> Self {
        Self { kind, text: String::new() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InfoKind {
    /// The client or the store reported a timeout.
    Timeout,
    /// The store received the request but answered that it is unavailable.
    Unavailable,
    /// The connection broke before the response.
    ConnectionLost,
    /// Any other error that leaves the outcome unknown.
    Unknown,
}
