use serde::{Deserialize, Serialize};

use super::{Blob, ClientId, KeyValue, MemberId, Micros, request::is_default};

/// Identifies a watch in the history. The id stays the same when the watch resumes on another
/// stream or member.
pub type WatchId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchLine {
    /// When the client received the response, or noticed that the stream was broken.
    pub time: Micros,
    pub watch: WatchId,
    pub client: ClientId,
    pub member: MemberId,
    pub record: WatchRecord,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchRecord {
    /// The store confirmed a new watch.
    Created {
        key: Blob,
        /// The end of the watched key range, as in [`RangeRequest`](super::RangeRequest).
        #[serde(default, skip_serializing_if = "is_default")]
        range_end: Blob,
        /// The first revision to deliver; 0 starts after the store's current revision.
        #[serde(default, skip_serializing_if = "is_default")]
        start_revision: i64,
        #[serde(default, skip_serializing_if = "is_default")]
        prev_kv: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        progress_notify: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        filters: Vec<WatchFilter>,
        /// Whether a large response may be split.
        #[serde(default, skip_serializing_if = "is_default")]
        fragment: bool,
        revision: i64,
    },
    /// The store confirmed the watch again after its stream broke.
    Resumed {
        /// The revision from which the watch continues: the last delivered revision plus one.
        start_revision: i64,
        revision: i64,
    },
    Events {
        /// The revision in the response header.
        revision: i64,
        /// Whether more fragments of the response follow.
        #[serde(default, skip_serializing_if = "is_default")]
        fragment: bool,
        events: Vec<KvEvent>,
    },
    /// A progress notification: all events up to this revision were delivered.
    Progress { revision: i64 },
    /// The store ended the watch.
    Canceled {
        /// The compacted revision if a compaction cancelled the watch; otherwise 0.
        #[serde(default, skip_serializing_if = "is_default")]
        compact_revision: i64,
        #[serde(default, skip_serializing_if = "is_default")]
        reason: String,
        /// Whether the client requested the cancellation.
        #[serde(default, skip_serializing_if = "is_default")]
        asked: bool,
    },
    /// The stream broke. The client may resume the watch.
    Broken {
        #[serde(default, skip_serializing_if = "is_default")]
        reason: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchFilter {
    NoPut,
    NoDelete,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KvEvent {
    pub kind: KvEventKind,
    /// The key after the change. For a deletion, only key and mod revision are set.
    pub kv: KeyValue,
    #[serde(default, skip_serializing_if = "is_default")]
    pub prev_kv: Option<KeyValue>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KvEventKind {
    Put,
    Delete,
}
