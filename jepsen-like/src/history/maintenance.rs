//! Maintenance requests and their results.

use serde::{Deserialize, Serialize};

use super::{KeyValue, MemberId, Micros};

/// An answered maintenance request. A request to disarm an alarm is recorded even without an
/// answer, because it may take effect later.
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
    /// The content of a member's audit log.
    Audit {
        /// The log must cover all revisions up to this one.
        revision: i64,
        /// `--audit-log-exclude-prefixes`.
        excluded: Vec<String>,
        text: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlarmKind {
    NoSpace,
    Corrupt,
}
