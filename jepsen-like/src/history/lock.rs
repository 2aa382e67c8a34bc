//! Locks: requests and responses of the lock service.
//!
//! The lock service puts and deletes keys on behalf of the client, so one request may create several revisions. The
//! response does not show which revisions these are.

use serde::{Deserialize, Serialize};

use super::{Blob, Header, LeaseId};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockRequest {
    Lock {
        name: Blob,
        /// The lease of the lock's key. The workload uses each lease for only one lock request.
        lease: LeaseId,
    },
    Unlock {
        key: Blob,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockResponse {
    Lock {
        /// The client owns the lock at the revision in this header.
        header: Header,
        /// The owner's key, which exists while the lock is owned.
        key: Blob,
    },
    Unlock {
        header: Header,
    },
}

impl LockResponse {
    pub fn header(&self) -> &Header {
        match self {
            Self::Lock { header, .. } | Self::Unlock { header } => header,
        }
    }
}

/// The prefix of all keys of a lock.
pub fn lock_prefix(name: &Blob) -> Blob {
    Blob::from([name.as_bytes(), b"/"].concat())
}

/// The key that represents a client in the lock `name`: the name, a slash, and the client's lease id in hexadecimal.
pub fn lock_key(name: &Blob, lease: LeaseId) -> Blob {
    let sign = if lease < 0 { "-" } else { "" };
    Blob::from([name.as_bytes(), format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat())
}
