//! Maintenance requests and their results.

use serde::{Deserialize, Serialize};

use super::{KeyValue, MemberId, Micros};

/// An answered maintenance request. A request to disarm an alarm is recorded even without an
/// answer, because it may take effect later. Simulations also record the disarm that is part of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceLine {
    pub time: Micros,
    pub called: Micros,
    pub member: MemberId,
    pub record: MaintenanceRecord,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaintenanceRecord {
    Hash {
        /// The newest revision covered by the hash.
        revision: i64,
        /// The compacted revision at the time of the hash.
        compacted: i64,
        hash: u32,
    },
    /// The content of a saved snapshot after it was restored.
    Snapshot {
        revision: i64,
        kvs: Vec<KeyValue>,
    },
    Alarms {
        active: Vec<AlarmKind>,
    },
    Disarmed {
        kind: AlarmKind,
        /// Whether the request was acknowledged. A request that failed or timed out may still take
        /// effect later.
        done: bool,
    },
    Defragmented,
    Audit(AuditLog),
}

/// A member's audit log, and the events that may have harmed it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditLog {
    /// The log must cover all revisions up to this one.
    pub revision: i64,
    /// `--audit-log-exclude-prefixes`.
    pub excluded: Vec<String>,
    /// Whether the member has crashed, or has lost applied entries with its disk.
    pub has_crashed: bool,
    /// The revisions at which the member has started.
    pub starts: Vec<i64>,
    /// The revisions of the snapshots that the member has installed.
    pub snapshots: Vec<i64>,
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlarmKind {
    NoSpace,
    Corrupt,
}
