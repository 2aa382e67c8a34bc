//! The errors that a valid request can get because of the state of the cluster.

use detcd_api::Error;
use http::HeaderMap;
use scenario_language::named;
use tonic::Status;

use crate::call::Call;

named! {
    pub enum CallError {
        Timeout = "timeout",
        LeaderFailed = "leader-failed",
        ConnectionLost = "connection-lost",
        Stopped = "stopped",
        TooManyRequests = "too-many-requests",
        ProposalDropped = "proposal-dropped",
        NoSpace = "no-space",
        Corrupt = "corrupt",
        NoLeader = "no-leader",
        LeaderChanged = "leader-changed",
        InvalidToken = "invalid-token",
        OldAuthRevision = "old-auth-revision",
        PermissionDenied = "permission-denied",
    }
}

impl CallError {
    pub(crate) fn status(self) -> Status {
        Status::from(match self {
            Self::Timeout => Error::Timeout,
            Self::LeaderFailed => Error::TimeoutDueToLeaderFail,
            Self::ConnectionLost => Error::TimeoutDueToConnectionLost,
            Self::Stopped => Error::Stopped,
            Self::TooManyRequests => Error::RequestTooManyRequests,
            Self::ProposalDropped => return Status::unknown("raft proposal dropped"),
            Self::NoSpace => Error::NoSpace,
            Self::Corrupt => Error::Corrupt,
            Self::NoLeader => Error::NoLeader,
            Self::LeaderChanged => Error::LeaderChanged,
            Self::InvalidToken => Error::InvalidAuthToken,
            Self::OldAuthRevision => Error::AuthOldRevision,
            Self::PermissionDenied => Error::PermissionDenied,
        })
    }

    /// Whether etcd can answer this call with this error.
    pub(crate) fn fits(self, call: &Call, headers: &HeaderMap) -> bool {
        let needs_read_index = call.is_read() && !call.is_serializable();
        let has_token = headers.contains_key("token") || headers.contains_key("authorization");
        match self {
            Self::Timeout | Self::Stopped => call.is_write() || needs_read_index,
            Self::LeaderFailed
            | Self::ConnectionLost
            | Self::TooManyRequests
            | Self::ProposalDropped
            | Self::Corrupt => call.is_write(),
            Self::NoSpace => {
                matches!(call, Call::Grant | Call::Lock { .. }) || call.puts().next().is_some()
            }
            Self::NoLeader => Self::requires_leader(headers),
            Self::LeaderChanged => needs_read_index,
            Self::InvalidToken | Self::OldAuthRevision | Self::PermissionDenied => {
                has_token && !call.ranges().is_empty()
            }
        }
    }

    pub(crate) fn requires_leader(headers: &HeaderMap) -> bool {
        headers.get("hasleader").is_some_and(|value| value == "true")
    }
}
