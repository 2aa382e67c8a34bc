//! Commands that change users, roles and permissions.

use bytes::Bytes;

use super::Permission;

/// A replicated auth command. `Authenticate` changes no machine state; it is replicated only so that every member
/// learns the token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthCommand {
    Enable,
    Disable,
    Authenticate {
        user: String,
        /// The auth revision at which the password was checked.
        auth_revision: u64,
        /// The random part of a simple token; empty for JWT.
        token: String,
    },
    UserAdd {
        user: String,
        /// The hash of the password.
        password: Bytes,
        /// If true, the user can log in only with a client certificate.
        no_password: bool,
    },
    UserDelete {
        user: String,
    },
    UserChangePassword {
        user: String,
        /// The hash of the new password.
        password: Bytes,
    },
    UserGrantRole {
        user: String,
        role: String,
    },
    UserRevokeRole {
        user: String,
        role: String,
    },
    RoleAdd {
        role: String,
    },
    /// Deletes a role and revokes it from all users.
    RoleDelete {
        role: String,
    },
    /// Grants a permission. If the role already has a permission on exactly this range, only its kind (read, write or
    /// both) changes.
    RoleGrantPermission {
        role: String,
        /// `None` if the request had no permission; the command then fails with `PermissionNotGiven`.
        permission: Option<Permission>,
    },
    /// Revokes the permission on exactly this range.
    RoleRevokePermission {
        role: String,
        key: Bytes,
        /// The `range_end` that the permission was granted with.
        range_end: Bytes,
    },
}
