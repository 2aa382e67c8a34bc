//! History entries for the notifications that observers of elections receive.

use serde::{Deserialize, Serialize};

use super::{Blob, MemberId, Micros, WatchId};

/// An observer was notified of a new leader, or of a new value that the leader proclaimed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaderLine {
    pub time: Micros,
    pub stream: WatchId,
    /// The member that served the stream.
    pub member: MemberId,
    pub election: Blob,
    pub key: Blob,
    /// The revision at which the leader joined the election.
    pub create_revision: i64,
    /// The revision of the proclaimed value.
    pub mod_revision: i64,
    pub value: Blob,
}
