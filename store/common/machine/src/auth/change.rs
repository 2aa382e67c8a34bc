//! Applies changes to users, roles and permissions. The caller has already checked that the requester may make them.

use bytes::Bytes;

use super::encoding::{encode_auth, encode_role, encode_user};
use super::{Auth, AuthCommand, AuthRejection, Permission, ROOT_ROLE, ROOT_USER, Role, User};
use crate::outcome::{Change, MetaKey};

type Done = Result<Vec<Change>, AuthRejection>;

impl Auth {
    /// Applies an auth command and returns the changes to store. The list is empty if the command changed nothing.
    pub(crate) fn apply(&mut self, command: &AuthCommand) -> Done {
        match command {
            AuthCommand::Enable => self.enable(),
            AuthCommand::Disable => Ok(self.disable()),
            AuthCommand::Authenticate { user, auth_revision, .. } => {
                self.authenticate(user, *auth_revision).map(|()| Vec::new())
            }
            AuthCommand::UserAdd { user, password, no_password } => {
                self.user_add(user, password, *no_password)
            }
            AuthCommand::UserDelete { user } => self.user_delete(user),
            AuthCommand::UserChangePassword { user, password } => {
                self.user_change_password(user, password)
            }
            AuthCommand::UserGrantRole { user, role } => self.user_grant_role(user, role),
            AuthCommand::UserRevokeRole { user, role } => self.user_revoke_role(user, role),
            AuthCommand::RoleAdd { role } => self.role_add(role),
            AuthCommand::RoleDelete { role } => self.role_delete(role),
            AuthCommand::RoleGrantPermission { role, permission } => {
                let permission = permission.as_ref().ok_or(AuthRejection::PermissionNotGiven)?;
                self.role_grant_permission(role, permission)
            }
            AuthCommand::RoleRevokePermission { role, key, range_end } => {
                self.role_revoke_permission(role, key, range_end)
            }
        }
    }

    /// Enables authentication. Requires the user `root` with the role `root`. Does not increment the auth
    /// revision, because no user's permissions change.
    fn enable(&mut self) -> Done {
        if self.enabled {
            return Ok(Vec::new());
        }
        let root = self.users.get(ROOT_USER).ok_or(AuthRejection::RootUserNotExist)?;
        if !root.is_root() {
            return Err(AuthRejection::RootRoleNotExist);
        }
        self.enabled = true;
        Ok(vec![self.kept()])
    }

    fn disable(&mut self) -> Vec<Change> {
        if !self.enabled {
            return Vec::new();
        }
        self.enabled = false;
        self.changed(Vec::new())
    }

    /// Confirms a login whose password was verified at `auth_revision`. Fails if the auth revision has changed since,
    /// because the password may have changed too.
    fn authenticate(&self, user: &str, auth_revision: u64) -> Result<(), AuthRejection> {
        if !self.enabled {
            return Err(AuthRejection::AuthNotEnabled);
        }
        if auth_revision != self.revision {
            return Err(AuthRejection::AuthOldRevision);
        }
        match self.users.get(user) {
            Some(user) if !user.no_password => Ok(()),
            Some(_) | None => Err(AuthRejection::AuthFailed),
        }
    }

    fn user_add(&mut self, name: &str, password: &Bytes, no_password: bool) -> Done {
        if name.is_empty() {
            return Err(AuthRejection::UserEmpty);
        }
        if self.users.contains_key(name) {
            return Err(AuthRejection::UserAlreadyExist);
        }
        let password = if no_password { Bytes::new() } else { Bytes::copy_from_slice(password) };
        self.users.insert(name.to_owned(), User { password, no_password, roles: Vec::new() });
        Ok(self.user_changed(name))
    }

    fn user_delete(&mut self, name: &str) -> Done {
        if self.enabled && name == ROOT_USER {
            return Err(AuthRejection::InvalidAuthMgmt);
        }
        self.users.remove(name).ok_or(AuthRejection::UserNotFound)?;
        Ok(self.user_changed(name))
    }

    fn user_change_password(&mut self, name: &str, password: &Bytes) -> Done {
        let user = self.users.get_mut(name).ok_or(AuthRejection::UserNotFound)?;
        if !user.no_password {
            user.password = Bytes::copy_from_slice(password);
        }
        Ok(self.user_changed(name))
    }

    /// Grants a role to a user. The role must exist, except for `root`, which needs no `RoleAdd` first.
    fn user_grant_role(&mut self, name: &str, role: &str) -> Done {
        let user = self.users.get_mut(name).ok_or(AuthRejection::UserNotFound)?;
        if role != ROOT_ROLE && !self.roles.contains_key(role) {
            return Err(AuthRejection::RoleNotFound);
        }
        let Err(place) = user.roles.binary_search_by(|granted| granted.as_str().cmp(role)) else {
            return Ok(Vec::new());
        };
        user.roles.insert(place, role.to_owned());
        Ok(self.user_changed(name))
    }

    fn user_revoke_role(&mut self, name: &str, role: &str) -> Done {
        if self.enabled && name == ROOT_USER && role == ROOT_ROLE {
            return Err(AuthRejection::InvalidAuthMgmt);
        }
        let user = self.users.get_mut(name).ok_or(AuthRejection::UserNotFound)?;
        let place = user.roles.iter().position(|granted| granted == role);
        user.roles.remove(place.ok_or(AuthRejection::RoleNotGranted)?);
        Ok(self.user_changed(name))
    }

    fn role_add(&mut self, name: &str) -> Done {
        if name.is_empty() {
            return Err(AuthRejection::RoleEmpty);
        }
        if self.roles.contains_key(name) {
            return Err(AuthRejection::RoleAlreadyExist);
        }
        self.roles.insert(name.to_owned(), Role::default());
        Ok(self.role_changed(name))
    }

    fn role_delete(&mut self, name: &str) -> Done {
        if self.enabled && name == ROOT_ROLE {
            return Err(AuthRejection::InvalidAuthMgmt);
        }
        self.roles.remove(name).ok_or(AuthRejection::RoleNotFound)?;
        let mut changes = vec![Change::RemoveMeta { key: MetaKey::AuthRole(name.to_owned()) }];
        for user in self.having(name) {
            if let Some(user) = self.users.get_mut(&user) {
                user.roles.retain(|granted| granted != name);
            }
            self.combine(&user);
            changes.push(self.kept_user(&user));
        }
        Ok(self.changed(changes))
    }

    /// Grants a permission. If the role already has one on exactly this range, only its kind (read, write or both)
    /// changes.
    fn role_grant_permission(&mut self, name: &str, permission: &Permission) -> Done {
        if !permission.is_valid() {
            return Err(AuthRejection::InvalidAuthMgmt);
        }
        let role = self.roles.get_mut(name).ok_or(AuthRejection::RoleNotFound)?;
        let same = role
            .permissions
            .iter_mut()
            .find(|old| old.is_on(&permission.key, &permission.range_end));
        match same {
            Some(old) => old.kind = permission.kind,
            None => {
                let place = role.permissions.partition_point(|old| old.key <= permission.key);
                role.permissions.insert(place, permission.copied());
            }
        }
        Ok(self.role_changed(name))
    }

    fn role_revoke_permission(&mut self, name: &str, key: &Bytes, range_end: &Bytes) -> Done {
        let role = self.roles.get_mut(name).ok_or(AuthRejection::RoleNotFound)?;
        let before = role.permissions.len();
        role.permissions.retain(|permission| !permission.is_on(key, range_end));
        if role.permissions.len() == before {
            return Err(AuthRejection::PermissionNotGranted);
        }
        Ok(self.role_changed(name))
    }

    fn having(&self, role: &str) -> Vec<String> {
        let having = |user: &User| user.roles.iter().any(|granted| granted == role);
        self.users.iter().filter(|(_, user)| having(user)).map(|(name, _)| name.clone()).collect()
    }

    fn user_changed(&mut self, name: &str) -> Vec<Change> {
        self.combine(name);
        let change = self.kept_user(name);
        self.changed(vec![change])
    }

    fn role_changed(&mut self, name: &str) -> Vec<Change> {
        for user in self.having(name) {
            self.combine(&user);
        }
        let key = MetaKey::AuthRole(name.to_owned());
        let change = match self.roles.get(name) {
            Some(role) => Change::SetMeta { key, value: encode_role(role) },
            None => Change::RemoveMeta { key },
        };
        self.changed(vec![change])
    }

    fn kept_user(&self, name: &str) -> Change {
        let key = MetaKey::AuthUser(name.to_owned());
        match self.users.get(name) {
            Some(user) => Change::SetMeta { key, value: encode_user(user) },
            None => Change::RemoveMeta { key },
        }
    }

    /// Increments the auth revision. Key-value requests whose credentials were checked at an older auth revision then
    /// fail with `AuthOldRevision`.
    fn changed(&mut self, mut changes: Vec<Change>) -> Vec<Change> {
        assert_eq!(self.permits.len(), self.users.len(), "each user has its permissions");
        self.revision += 1;
        changes.push(self.kept());
        changes
    }

    fn kept(&self) -> Change {
        Change::SetMeta { key: MetaKey::Auth, value: encode_auth(self.enabled, self.revision) }
    }
}
