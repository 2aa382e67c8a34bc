//! Access control: operations by users, and permission changes.

use serde::{Deserialize, Serialize};

use super::{Micros, OpId};

/// A user's number in the run.
pub type UserId = u64;
/// The number of a permission change, unique in its history.
pub type ChangeId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessLine {
    pub time: Micros,
    pub record: AccessRecord,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessRecord {
    /// The operation `op` runs as this user. Each user has a single permission, which all its
    /// operations need. The user starts without the permission, and `Change` records grant and
    /// revoke it.
    As { op: OpId, user: UserId },
    Change {
        change: ChangeId,
        user: UserId,
        /// Whether the change grants the permission.
        permits: bool,
    },
    /// The change was acknowledged.
    Done { change: ChangeId },
    /// The change was refused and has no effect.
    Refused { change: ChangeId },
}
