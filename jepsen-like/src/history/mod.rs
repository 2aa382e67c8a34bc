//! The events of a run as plain data: one [`Event`] per line of a JSON-lines file.
//!
//! Operations follow Jepsen's vocabulary: an operation is invoked and ends with `ok` (answered), `fail` (certainly
//! without effect) or `info` (unknown: it may take effect later or never). An operation without an end counts as
//! `info`.
//!
//! This module only defines the data. `workload` sends the operations, and `checker` verifies the
//! results.

mod access;
mod blob;
mod display;
mod event;
mod file;
mod leader;
mod lease;
mod lock;
mod maintenance;
mod operation;
mod request;
mod response;
mod seconds;
mod watch;

use std::collections::HashMap;

pub use access::{AccessLine, AccessRecord, ChangeId, UserId};
pub use blob::Blob;
pub use event::{
    Applied, ClientId, Event, Info, InfoKind, MemberId, Micros, OpId, Refusal, RefusalKind,
};
pub use file::{ReadError, Writer, read, read_file};
pub use leader::LeaderLine;
pub use lease::{LeaseChange, LeaseId, LeaseLine, LeaseRequest, LeaseResponse};
pub use lock::{LockRequest, LockResponse, lock_key, lock_prefix};
pub use maintenance::{
    AlarmKind, AuditLog, MaintenanceLine, MaintenanceLine as UpkeepLine, MaintenanceRecord,
    MaintenanceRecord as UpkeepRecord,
};
pub use operation::{Operation, Operations, Outcome};
pub use request::{
    CompactRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest,
    RangeRequest, Request, RequestOp, SortOrder, SortTarget, TxnRequest,
};
pub use response::{
    CompactResponse, DeleteRangeResponse, Header, KeyValue, PutResponse, RangeResponse, Response,
    ResponseOp, TxnResponse,
};
pub use seconds::Seconds;
pub use watch::{KvEvent, KvEventKind, WatchFilter, WatchId, WatchLine, WatchRecord};

/// All events of one run in the order of their recording.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct History {
    pub events: Vec<Event>,
}

impl History {
    /// The revision at which the history begins, with an empty key space; 1 for a new store.
    pub fn first_revision(&self) -> i64 {
        let began = self.events.iter().find_map(|event| match event {
            Event::Began { revision, .. } => Some((*revision).max(1)),
            _ => None,
        });
        began.unwrap_or(1)
    }

    /// When all faults ended for the last time.
    pub(crate) fn healed(&self) -> Option<Micros> {
        self.events.iter().rfind(|event| matches!(event, Event::Healed { .. })).map(Event::time)
    }

    /// The user of each operation that ran as a restricted user.
    pub(crate) fn users(&self) -> HashMap<OpId, UserId> {
        let user = |event: &Event| match event {
            Event::Access(AccessLine { record: AccessRecord::As { op, user }, .. }) => {
                Some((*op, *user))
            }
            _ => None,
        };
        self.events.iter().filter_map(user).collect()
    }

    pub fn push(&mut self, event: Event) {
        self.events.push(event);
    }
}

impl From<Vec<Event>> for History {
    fn from(events: Vec<Event>) -> Self {
        Self { events }
    }
}
