//! Users, roles and permissions, which are replicated state.
//!
//! Every command is replicated with its [`Requester`]. [`Machine::apply`](crate::Machine::apply) checks the requester's
//! permission, so all members make the same decision. This module stores only password hashes. Hashing passwords and
//! creating tokens need randomness, so both happen outside the state machine.

mod change;
mod command;
mod effective_permissions;
mod encoding;
mod permission;
mod permission_checks;
mod rejection;
mod requester;

use std::collections::BTreeMap;

use bytes::Bytes;

pub use self::command::AuthCommand;
use self::effective_permissions::Permits;
pub(crate) use self::encoding::{decode_auth, decode_role, decode_user};
pub(crate) use self::encoding::{encode_auth, encode_role, encode_user};
pub use self::permission::{Permission, PermissionKind};
pub use self::rejection::AuthRejection;
pub use self::requester::Requester;

/// This user must exist while authentication is enabled.
const ROOT_USER: &str = "root";
/// Users with this role may do anything.
const ROOT_ROLE: &str = "root";
/// The auth revision of a new store.
const REVISION_FIRST: u64 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct User {
    pub password: Bytes,
    /// If true, the user can log in only with a client certificate.
    pub no_password: bool,
    /// Sorted role names.
    pub roles: Vec<String>,
}

impl User {
    fn is_root(&self) -> bool {
        self.roles.binary_search_by(|role| role.as_str().cmp(ROOT_ROLE)).is_ok()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Role {
    /// The role's permissions, sorted by key.
    pub permissions: Vec<Permission>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Auth {
    enabled: bool,
    revision: u64,
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Role>,
    /// Each user's effective permissions. Derived from `users` and `roles`; not persisted.
    permits: BTreeMap<String, Permits>,
}

impl Default for Auth {
    fn default() -> Self {
        Self {
            enabled: false,
            revision: REVISION_FIRST,
            users: BTreeMap::new(),
            roles: BTreeMap::new(),
            permits: BTreeMap::new(),
        }
    }
}

impl Auth {
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// The auth revision, which every change of users, roles or permissions increments.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    #[must_use]
    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    #[must_use]
    pub fn roles(&self) -> &BTreeMap<String, Role> {
        &self.roles
    }

    pub(crate) fn restore_state(&mut self, enabled: bool, revision: u64) {
        (self.enabled, self.revision) = (enabled, revision);
    }

    pub(crate) fn restore_user(&mut self, name: String, user: User) {
        self.users.insert(name, user);
    }

    pub(crate) fn restore_role(&mut self, name: String, role: Role) {
        self.roles.insert(name, role);
    }

    /// Computes the combined permissions. Call this after all users and roles are restored.
    pub(crate) fn restored(mut self) -> Self {
        let names: Vec<String> = self.users.keys().cloned().collect();
        for name in names {
            self.combine(&name);
        }
        self
    }

    /// Recomputes the combined permissions of a user, or removes them if the user no longer exists.
    fn combine(&mut self, name: &str) {
        match self.users.get(name) {
            Some(user) => {
                let roles = user.roles.iter().filter_map(|role| self.roles.get(role));
                let permissions = roles.flat_map(|role| &role.permissions);
                self.permits.insert(name.to_owned(), Permits::of(permissions));
            }
            None => {
                self.permits.remove(name);
            }
        }
    }
}
