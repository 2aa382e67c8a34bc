//! The error of a Raft record that cannot be decoded.

/// Why data from a peer or from the log is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("malformed message: {0}")]
    Malformed(#[from] prost::DecodeError),
    #[error("{0} is missing")]
    Missing(&'static str),
    /// The membership is invalid, for example because it has no voters.
    #[error("impossible membership: {0}")]
    Membership(String),
    /// This version does not know the command.
    #[error("command: {0}")]
    Command(#[from] crate::DecodeError),
}
