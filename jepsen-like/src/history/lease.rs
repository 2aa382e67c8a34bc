//! Leases: requests, responses, and changes in the log.

use serde::{Deserialize, Serialize};

use super::{Blob, Header, Micros, request::is_default};

pub type LeaseId = i64;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseRequest {
    Grant {
        /// The requested lease id; 0 lets the store choose one.
        id: LeaseId,
        /// The requested TTL in seconds.
        ttl: i64,
    },
    Revoke {
        id: LeaseId,
    },
    KeepAlive {
        id: LeaseId,
    },
    TimeToLive {
        id: LeaseId,
        #[serde(default, skip_serializing_if = "is_default")]
        keys: bool,
    },
    List,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseResponse {
    Grant {
        header: Header,
        id: LeaseId,
        /// The granted TTL in seconds, which may be longer than requested.
        ttl: i64,
    },
    Revoke {
        header: Header,
    },
    KeepAlive {
        /// The store creates this header before it renews the lease.
        header: Header,
        id: LeaseId,
        /// The new TTL in seconds; 0 if the lease does not exist.
        ttl: i64,
    },
    TimeToLive {
        header: Header,
        id: LeaseId,
        /// Remaining seconds; -1 if the lease does not exist.
        ttl: i64,
        granted_ttl: i64,
        #[serde(default, skip_serializing_if = "is_default")]
        keys: Vec<Blob>,
    },
    List {
        header: Header,
        leases: Vec<LeaseId>,
    },
}

impl LeaseResponse {
    pub fn header(&self) -> &Header {
        match self {
            Self::Grant { header, .. }
            | Self::Revoke { header }
            | Self::KeepAlive { header, .. }
            | Self::TimeToLive { header, .. }
            | Self::List { header, .. } => header,
        }
    }
}

/// A log entry that changes a lease. Only simulated members report it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseLine {
    /// When the first member applied the entry.
    pub time: Micros,
    pub index: u64,
    /// The store's revision after the entry.
    pub revision: i64,
    pub lease: LeaseId,
    pub change: LeaseChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseChange {
    Granted,
    /// A client revoked the lease.
    Revoked,
    Expired,
}
