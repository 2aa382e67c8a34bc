//! Derives the outcome of a call from its error.

use detcd_api::Error;
use tonic::{Code, Status};

use crate::history::{Info, InfoKind, Refusal, RefusalKind};

/// The outcome of a failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The request certainly has no effect.
    Fail(Refusal),
    /// The outcome is unknown.
    Info(Info),
}

/// Classifies an error. Returns `Fail` only if the error proves that the store did not execute the request. After any
/// other error, the request may have taken effect.
pub fn end_of(status: &Status) -> End {
    let text = status.message().to_owned();
    let limited = is_beyond_limit(&text).then_some(RefusalKind::NotServed);
    match Error::from_status(status).and_then(refusal).or(limited) {
        Some(kind) => End::Fail(Refusal { kind, text }),
        None => End::Info(Info { kind: silence(status), text }),
    }
}

/// Whether an error says that the write has more keys or bytes than `--client-limits` allows.
pub fn is_beyond_limit(message: &str) -> bool {
    message.contains("delete keys, or raise --client-limits")
}

/// The outcome of a failed multi-step request, such as `Lock`. Always unknown, because earlier steps may have taken
/// effect.
pub(super) fn unsettled(status: &Status) -> End {
    End::Info(Info { kind: silence(status), text: status.message().to_owned() })
}

fn refusal(error: Error) -> Option<RefusalKind> {
    Some(match error {
        Error::Compacted => RefusalKind::Compacted,
        Error::FutureRev => RefusalKind::FutureRevision,
        Error::KeyNotFound => RefusalKind::KeyNotFound,
        Error::LeaseNotFound => RefusalKind::LeaseNotFound,
        Error::LeaseExist => RefusalKind::LeaseExists,
        Error::EmptyKey
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::TooManyOps
        | Error::DuplicateKey
        | Error::InvalidSortOption
        | Error::LeaseTTLTooLarge
        | Error::RequestTooLarge => RefusalKind::Invalid,
        Error::NoSpace => RefusalKind::NoSpace,
        Error::Corrupt => RefusalKind::Corrupt,
        Error::RequestTooManyRequests
        | Error::PermissionDenied
        | Error::UserEmpty
        | Error::InvalidAuthToken
        | Error::AuthOldRevision
        | Error::RoleNotGranted
        | Error::PermissionNotGranted
        | Error::NotCapable
        | Error::NotSupportedForLearner => RefusalKind::NotServed,
        _ => return None,
    })
}

fn silence(status: &Status) -> InfoKind {
    match Error::from_status(status) {
        Some(
            Error::Timeout
            | Error::TimeoutDueToLeaderFail
            | Error::TimeoutDueToConnectionLost
            | Error::TimeoutWaitAppliedIndex
            | Error::DeadlineExceeded,
        ) => InfoKind::Timeout,
        Some(_) => InfoKind::Unavailable,
        None => match status.code() {
            Code::DeadlineExceeded => InfoKind::Timeout,
            Code::Unavailable => InfoKind::Unavailable,
            Code::Cancelled | Code::Unknown | Code::Internal => InfoKind::ConnectionLost,
            _ => InfoKind::Unknown,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_definite() {
        let end = end_of(&Error::Compacted.into());
        let text = Error::Compacted.message().to_owned();
        assert_eq!(end, End::Fail(Refusal { kind: RefusalKind::Compacted, text }));
    }

    #[test]
    fn a_time_out_says_nothing_about_the_outcome() {
        for error in [Error::Timeout, Error::LeaderChanged, Error::NoLeader, Error::Stopped] {
            assert!(matches!(end_of(&error.into()), End::Info(_)), "{error}");
        }
        let broken = Status::unknown("transport error");
        assert!(matches!(end_of(&broken), End::Info(Info { kind: InfoKind::ConnectionLost, .. })));
    }
}
