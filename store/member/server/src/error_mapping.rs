//! Turns internal errors into API errors.

use detcd_api::Error;
use detcd_membership::reconfigure::Refusal;
use detcd_replica::{MembershipError, RangeError, Unavailable};
use tonic::Status;

pub(crate) use detcd_convert::{auth_rejection as auth, rejection};

pub(crate) fn membership(error: MembershipError) -> Error {
    match error {
        MembershipError::Unavailable(reason) => unavailable(reason),
        MembershipError::Refused(refusal) => match refusal {
            Refusal::MemberExists => Error::MemberExist,
            Refusal::PeerUrlExists => Error::PeerURLExist,
            Refusal::NotEnoughStarted => Error::MemberNotEnoughStarted,
            Refusal::NotFound => Error::MemberNotFound,
            Refusal::NotLearner => Error::MemberNotLearner,
            Refusal::LearnerNotReady => Error::LearnerNotReady,
            Refusal::TooManyLearners => Error::TooManyLearners,
            Refusal::Unhealthy => Error::Unhealthy,
        },
    }
}

pub(crate) fn unavailable(reason: Unavailable) -> Error {
    match reason {
        Unavailable::LeaderChanged => Error::TimeoutDueToLeaderFail,
        Unavailable::NoLeader | Unavailable::NoQuorum | Unavailable::Timeout => Error::Timeout,
        Unavailable::ConnectionLost => Error::TimeoutDueToConnectionLost,
        Unavailable::Stopped => Error::Stopped,
        Unavailable::TooManyRequests => Error::RequestTooManyRequests,
    }
}

/// For the requests that etcd sends through its log. Its Go client repeats even a write after `DeadlineExceeded`, so
/// only a request that has certainly had no effect gets this code.
pub(crate) fn proposal(reason: Unavailable) -> Status {
    match reason {
        Unavailable::NoLeader => Status::deadline_exceeded("context deadline exceeded"),
        other => unavailable(other).into(),
    }
}

pub(crate) fn range(error: RangeError) -> Error {
    match error {
        RangeError::Rejected(reason) => rejection(reason),
        RangeError::NotPermitted(reason) => auth(reason),
        RangeError::Unavailable(reason) => unavailable(reason),
    }
}

#[cfg(test)]
mod tests {
    use detcd_machine::Rejection;

    use super::*;

    #[test]
    fn refusals_of_the_machine_have_etcds_texts() {
        for (reason, text) in [
            (Rejection::KeyNotFound, "etcdserver: key not found"),
            (Rejection::LeaseNotFound, "etcdserver: requested lease not found"),
            (Rejection::Compacted, "etcdserver: mvcc: required revision has been compacted"),
            (Rejection::FutureRevision, "etcdserver: mvcc: required revision is a future revision"),
            (Rejection::NoSpace, "etcdserver: mvcc: database space exceeded"),
            (Rejection::Corrupt, "etcdserver: corrupt cluster"),
            (Rejection::LeaseExists, "etcdserver: lease already exists"),
        ] {
            assert_eq!(rejection(reason).message(), text);
            assert_eq!(range(reason.into()).message(), text);
        }
    }

    #[test]
    fn unavailable_errors_have_etcds_texts() {
        for (reason, text) in [
            (Unavailable::NoLeader, "etcdserver: request timed out"),
            (
                Unavailable::LeaderChanged,
                "etcdserver: request timed out, possibly due to previous leader failure",
            ),
            (Unavailable::Timeout, "etcdserver: request timed out"),
            (
                Unavailable::ConnectionLost,
                "etcdserver: request timed out, possibly due to connection lost",
            ),
            (Unavailable::Stopped, "etcdserver: server stopped"),
            (Unavailable::TooManyRequests, "etcdserver: too many requests"),
            (Unavailable::NoQuorum, "etcdserver: request timed out"),
        ] {
            assert_eq!(unavailable(reason).message(), text);
            assert_eq!(range(reason.into()).message(), text);
        }
    }
}
