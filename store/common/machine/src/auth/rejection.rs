//! Auth errors: an invalid change of users or roles, a failed login, or a missing permission.

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum AuthRejection {
    /// Authentication cannot be enabled without a user `root`.
    #[error("root user does not exist")]
    RootUserNotExist,
    /// Authentication cannot be enabled while the user `root` lacks the role `root`.
    #[error("root user does not have root role")]
    RootRoleNotExist,
    #[error("user already exists")]
    UserAlreadyExist,
    /// The user name is empty, or the request has no credentials although authentication is enabled.
    #[error("user name is empty")]
    UserEmpty,
    #[error("user not found")]
    UserNotFound,
    #[error("role already exists")]
    RoleAlreadyExist,
    #[error("role not found")]
    RoleNotFound,
    #[error("role name is empty")]
    RoleEmpty,
    /// The user does not exist, the password is wrong, or the user can log in only with a certificate.
    #[error("authentication failed")]
    AuthFailed,
    /// The request to grant a permission contains no permission.
    #[error("permission not given")]
    PermissionNotGiven,
    #[error("permission denied")]
    PermissionDenied,
    #[error("role not granted")]
    RoleNotGranted,
    #[error("permission not granted")]
    PermissionNotGranted,
    /// Users can log in only while authentication is enabled.
    #[error("authentication not enabled")]
    AuthNotEnabled,
    /// The permission's range is invalid, or the command would remove the user or the role `root` while authentication
    /// is enabled.
    #[error("invalid auth management")]
    InvalidAuthMgmt,
    /// Users or roles have changed since the credentials were checked.
    #[error("auth revision is old")]
    AuthOldRevision,
}

impl AuthRejection {
    pub const ALL: [Self; 16] = [
        Self::RootUserNotExist,
        Self::RootRoleNotExist,
        Self::UserAlreadyExist,
        Self::UserEmpty,
        Self::UserNotFound,
        Self::RoleAlreadyExist,
        Self::RoleNotFound,
        Self::RoleEmpty,
        Self::AuthFailed,
        Self::PermissionNotGiven,
        Self::PermissionDenied,
        Self::RoleNotGranted,
        Self::PermissionNotGranted,
        Self::AuthNotEnabled,
        Self::InvalidAuthMgmt,
        Self::AuthOldRevision,
    ];
}
