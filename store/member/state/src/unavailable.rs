//! The error of a request that the cluster could not serve.

/// Why a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    #[error("no leader")]
    NoLeader,
    /// The leader changed during the request. A write may have taken effect.
    #[error("leader changed")]
    LeaderChanged,
    /// The request took too long. A write may have taken effect.
    #[error("timed out")]
    Timeout,
    /// The request took too long, and there is no longer a leader. A write may have taken effect.
    #[error("timed out, connection lost")]
    ConnectionLost,
    #[error("stopped")]
    Stopped,
    #[error("too many requests")]
    TooManyRequests,
    /// The leader has not heard from a quorum for too long.
    #[error("no quorum answers the leader")]
    NoQuorum,
}
