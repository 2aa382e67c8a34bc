//! Turns the state machine's rejections into API errors.

use detcd_api::Error;
use detcd_machine::{AuthRejection, Rejection};

pub fn rejection(rejection: Rejection) -> Error {
    match rejection {
        Rejection::KeyNotFound => Error::KeyNotFound,
        Rejection::LeaseNotFound => Error::LeaseNotFound,
        Rejection::Compacted => Error::Compacted,
        Rejection::FutureRevision => Error::FutureRev,
        Rejection::LeaseExists => Error::LeaseExist,
        Rejection::Auth(reason) => auth_rejection(reason),
        Rejection::NoSpace => Error::NoSpace,
        Rejection::Corrupt => Error::Corrupt,
        Rejection::ClusterVersionUnavailable => Error::ClusterVersionUnavailable,
        Rejection::InvalidDowngradeTarget => Error::InvalidDowngradeTargetVersion,
        Rejection::DowngradeInProcess => Error::DowngradeInProcess,
    }
}

pub fn auth_rejection(rejection: AuthRejection) -> Error {
    match rejection {
        AuthRejection::RootUserNotExist => Error::RootUserNotExist,
        AuthRejection::RootRoleNotExist => Error::RootRoleNotExist,
        AuthRejection::UserAlreadyExist => Error::UserAlreadyExist,
        AuthRejection::UserEmpty => Error::UserEmpty,
        AuthRejection::UserNotFound => Error::UserNotFound,
        AuthRejection::RoleAlreadyExist => Error::RoleAlreadyExist,
        AuthRejection::RoleNotFound => Error::RoleNotFound,
        AuthRejection::RoleEmpty => Error::RoleEmpty,
        AuthRejection::AuthFailed => Error::AuthFailed,
        AuthRejection::PermissionNotGiven => Error::PermissionNotGiven,
        AuthRejection::PermissionDenied => Error::PermissionDenied,
        AuthRejection::RoleNotGranted => Error::RoleNotGranted,
        AuthRejection::PermissionNotGranted => Error::PermissionNotGranted,
        AuthRejection::AuthNotEnabled => Error::AuthNotEnabled,
        AuthRejection::InvalidAuthMgmt => Error::InvalidAuthMgmt,
        AuthRejection::AuthOldRevision => Error::AuthOldRevision,
    }
}
