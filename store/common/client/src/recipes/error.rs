//! The errors of all recipes.

use tonic::Status;

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the lease or its key is lost: stop the work and acquire it again")]
    Lost,
    #[error("the write may or may not take effect: {}", .0.message())]
    UnknownOutcome(Status),
    /// A permanent error. Sending the request again would not help.
    #[error("the cluster refused the request: {}", .0.message())]
    Refused(Status),
    #[error("{0}")]
    Invalid(String),
}
