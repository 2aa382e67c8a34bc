//! The rules of users, roles and permissions.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::Error;
use detcd_api::authpb::Permission;
use detcd_api::authpb::permission::Type;
use detcd_api::etcdserverpb::*;

use super::reply::{Answer, any, refuse, reply, same, sorted, when};
use super::{Command, Requester};
use crate::history::Blob;
use crate::model::Span;

const ROOT: &str = "root";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accounts {
    pub is_enabled: bool,
    pub revision: u64,
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Role>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct User {
    password: Password,
    roles: BTreeSet<String>,
    /// The auth revision at which the user's tokens last became invalid.
    tokens_valid_since: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Password {
    Known(String),
    /// The client sent a hash, which matches no password.
    Unknown,
    /// The user logs in only with a certificate.
    Disabled,
}

/// The type of the permission for each pair of a key and a range end.
type Role = BTreeMap<(Blob, Blob), Type>;

impl Password {
    /// `None` if the hash is used and is not base64.
    fn new(password: String, hash: &str) -> Option<Self> {
        let is_base64 =
            hash.len().is_multiple_of(4) && hash.bytes().all(|it| it.is_ascii_alphanumeric());
        if password.is_empty() {
            is_base64.then_some(Self::Unknown)
        } else {
            Some(Self::Known(password))
        }
    }
}

/// A role of a user, and a permission of that role. Each part may be missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grant {
    pub user: Option<String>,
    pub role: Option<String>,
    /// The key, the range end and the type.
    pub permission: Option<(Blob, Blob, Type)>,
}

impl Default for Accounts {
    fn default() -> Self {
        Self { is_enabled: false, revision: 1, users: BTreeMap::new(), roles: BTreeMap::new() }
    }
}

impl Accounts {
    pub fn password(&self, user: &str) -> Option<&str> {
        match &self.users.get(user)?.password {
            Password::Known(password) => Some(password),
            Password::Unknown | Password::Disabled => None,
        }
    }

    /// Whether a simple token that `user` got at this auth revision is still valid.
    pub(crate) fn accepts_token(&self, user: &str, auth_revision: u64) -> bool {
        self.users.get(user).is_some_and(|user| user.tokens_valid_since <= auth_revision)
    }

    /// The highest auth revision at which `user` can have had this password.
    pub(crate) fn last_revision_with(&self, user: &str, password: &str) -> u64 {
        let changed = self.users.get(user).filter(|_| self.password(user) != Some(password));
        changed.map_or(self.revision, |user| user.tokens_valid_since - 1)
    }

    /// Lists all users, roles and permissions.
    pub fn grants(&self) -> Vec<Grant> {
        let mut pairs: Vec<_> = self.roles.keys().map(|role| (None, Some(role))).collect();
        for (name, user) in &self.users {
            let roles = user.roles.iter().map(Some).chain([None]);
            pairs.extend(roles.map(|role| (Some(name), role)));
        }
        let grants = pairs.into_iter().flat_map(|(user, role)| {
            let permissions = role.and_then(|role| self.roles.get(role)).into_iter().flatten();
            let permissions =
                permissions.map(|((key, end), kind)| (key.clone(), end.clone(), *kind));
            permissions.map(Some).chain([None]).map(move |permission| Grant {
                user: user.cloned(),
                role: role.cloned(),
                permission,
            })
        });
        grants.collect()
    }

    pub(super) fn needs_user(&self, by: &Requester) -> Option<Error> {
        when(self.is_enabled && *by == Requester::Anonymous, Error::UserEmpty)
    }

    pub(super) fn needs_root(&self, by: &Requester) -> Option<Error> {
        let Some(name) = by.name().filter(|_| self.is_enabled) else { return self.needs_user(by) };
        self.needs_existing_user(name).or(when(!self.has_role(name, ROOT), Error::PermissionDenied))
    }

    /// `access` is `Read` or `Write`.
    pub fn needs(&self, by: &Requester, access: Type, key: &Blob, end: &Blob) -> Option<Error> {
        let (true, Requester::User { name, auth_revision }) = (self.is_enabled, by) else {
            return self.needs_user(by);
        };
        if *auth_revision < self.revision {
            return Some(Error::AuthOldRevision);
        }
        self.needs_root(by)?;
        let roles = self.users.get(name).into_iter().flat_map(|it| &it.roles);
        let granted = roles.filter_map(|role| self.roles.get(role)).flatten();
        let granted: Vec<&(Blob, Blob)> = granted
            .filter(|(_, kind)| [access, Type::Readwrite].contains(kind))
            .map(|(range, _)| range)
            .collect();
        // A gap in the permissions begins at the start of the range, or at the end of a permission.
        let ends = granted.iter().map(|(key, end)| match end.as_bytes() {
            [] => [key.as_bytes(), &[0]].concat(),
            end => end.to_vec(),
        });
        let mut starts = ends
            .filter(|start| Span::new(key, end).contains(start))
            .chain([key.as_bytes().to_vec()]);
        let is_granted =
            |start: &[u8]| granted.iter().any(|(key, end)| Span::new(key, end).contains(start));
        when(!starts.all(|start| is_granted(&start)), Error::PermissionDenied)
    }

    fn has_role(&self, user: &str, role: &str) -> bool {
        self.users.get(user).is_some_and(|user| user.roles.contains(role))
    }

    /// Judges a request of an administrator. Other users may learn only that it is `invalid`.
    fn administer(
        &self,
        command: &Command,
        invalid: Option<Error>,
        reasons: &[Option<Error>],
    ) -> Answer<()> {
        refuse([self.needs_root(&command.by), invalid])?;
        refuse(reasons.iter().copied())
    }

    fn needs_existing_user(&self, name: &str) -> Option<Error> {
        when(!self.users.contains_key(name), Error::UserNotFound)
    }

    fn needs_existing_role(&self, name: &str) -> Option<Error> {
        when(!self.roles.contains_key(name), Error::RoleNotFound)
    }

    /// Authentication must keep its administrator.
    fn protects(&self, name: &str) -> Option<Error> {
        when(self.is_enabled && name == ROOT, Error::InvalidAuthMgmt)
    }

    pub(super) fn change(&mut self, command: &Command) -> Answer<()> {
        match command.method {
            "AuthEnable" => self.enable(command),
            "AuthDisable" => self.disable(command),
            "UserAdd" => self.user_add(command),
            "UserDelete" => self.user_delete(command),
            "UserChangePassword" => self.user_change_password(command),
            "UserGrantRole" => self.user_grant_role(command),
            "UserRevokeRole" => self.user_revoke_role(command),
            "RoleAdd" => self.role_add(command),
            "RoleDelete" => self.role_delete(command),
            "RoleGrantPermission" => self.role_grant_permission(command),
            "RoleRevokePermission" => self.role_revoke_permission(command),
            other => unreachable!("{other} changes no account"),
        }
    }

    fn enable(&mut self, command: &Command) -> Answer<()> {
        let reasons = [
            when(!self.users.contains_key(ROOT), Error::RootUserNotExist),
            when(!self.has_role(ROOT, ROOT), Error::RootRoleNotExist),
        ];
        self.administer(command, None, &reasons)?;
        self.is_enabled = true;
        Ok(())
    }

    fn disable(&mut self, command: &Command) -> Answer<()> {
        self.administer(command, None, &[])?;
        if self.is_enabled {
            (self.is_enabled, self.revision) = (false, self.revision + 1);
            self.users.values_mut().for_each(|user| user.tokens_valid_since = self.revision);
        }
        Ok(())
    }

    pub(super) fn status(&self) -> Answer {
        let right = (self.is_enabled, self.revision);
        reply(move |it: AuthStatusResponse| {
            same("the status", &right, &(it.enabled, it.auth_revision))
        })
    }

    pub(super) fn authenticate(&self, command: &Command) -> Answer {
        let AuthenticateRequest { name, password } = command.request();
        let stored = self.users.get(&name).map(|user| &user.password);
        refuse([when(!self.is_enabled, Error::AuthNotEnabled)])?;
        refuse([when(stored == Some(&Password::Disabled), Error::NoPasswordUser)])?;
        refuse([when(stored != Some(&Password::Known(password)), Error::AuthFailed)])
            .map(|()| any())
    }

    fn user_add(&mut self, command: &Command) -> Answer<()> {
        let AuthUserAddRequest { name, password, options, hashed_password } = command.request();
        let password = match options.is_some_and(|options| options.no_password) {
            true => Some(Password::Disabled),
            false if hashed_password.is_empty() => Some(Password::Known(password)),
            false => Password::new(password, &hashed_password),
        };
        let reasons = [
            when(name.is_empty(), Error::UserEmpty),
            when(self.users.contains_key(&name), Error::UserAlreadyExist),
        ];
        self.administer(command, when(password.is_none(), Error::NoPasswordUser), &reasons)?;
        self.revision += 1;
        let user =
            |password| User { password, roles: BTreeSet::new(), tokens_valid_since: self.revision };
        self.users.extend(password.map(|password| (name, user(password))));
        Ok(())
    }

    pub(super) fn user_get(&self, command: &Command) -> Answer {
        let AuthUserGetRequest { name } = command.request();
        let is_own = command.by.name().unwrap_or_default() == name;
        refuse([self.needs_root(&command.by).filter(|_| !is_own)])?;
        refuse([self.needs_existing_user(&name)])?;
        let roles = self.users[&name].roles.iter().cloned().collect();
        reply(move |given: AuthUserGetResponse| same("the list of roles", &roles, &given.roles))
    }

    pub(super) fn user_list(&self, command: &Command) -> Answer {
        self.administer(command, None, &[])?;
        let users = self.users.keys().cloned().collect();
        reply(move |given: AuthUserListResponse| same("the list of users", &users, &given.users))
    }

    fn user_delete(&mut self, command: &Command) -> Answer<()> {
        let AuthUserDeleteRequest { name } = command.request();
        self.administer(command, None, &[self.protects(&name), self.needs_existing_user(&name)])?;
        self.users.remove(&name);
        self.revision += 1;
        Ok(())
    }

    fn user_change_password(&mut self, command: &Command) -> Answer<()> {
        let AuthUserChangePasswordRequest { name, password, hashed_password } = command.request();
        let password = Password::new(password, &hashed_password);
        let invalid = when(password.is_none(), Error::NoPasswordUser);
        self.administer(command, invalid, &[self.needs_existing_user(&name)])?;
        if let (Some(user), Some(password)) = (self.users.get_mut(&name), password)
            && user.password != Password::Disabled
        {
            (user.password, user.tokens_valid_since) = (password, self.revision + 1);
        }
        self.revision += 1;
        Ok(())
    }

    fn user_grant_role(&mut self, command: &Command) -> Answer<()> {
        let AuthUserGrantRoleRequest { user, role } = command.request();
        let reasons = [
            self.needs_existing_user(&user),
            self.needs_existing_role(&role).filter(|_| role != ROOT),
        ];
        self.administer(command, None, &reasons)?;
        let is_new = self.users.get_mut(&user).is_some_and(|user| user.roles.insert(role));
        self.revision += u64::from(is_new);
        Ok(())
    }

    fn user_revoke_role(&mut self, command: &Command) -> Answer<()> {
        let AuthUserRevokeRoleRequest { name, role } = command.request();
        let is_granted = self.has_role(&name, &role);
        let reasons = [
            self.protects(&name).and(self.protects(&role)),
            self.needs_existing_user(&name).or(when(!is_granted, Error::RoleNotGranted)),
        ];
        self.administer(command, None, &reasons)?;
        self.users.entry(name).and_modify(|user| _ = user.roles.remove(&role));
        self.revision += 1;
        Ok(())
    }

    fn role_add(&mut self, command: &Command) -> Answer<()> {
        let AuthRoleAddRequest { name } = command.request();
        let reasons = [
            when(name.is_empty(), Error::RoleEmpty),
            when(self.roles.contains_key(&name), Error::RoleAlreadyExist),
        ];
        self.administer(command, None, &reasons)?;
        self.roles.insert(name, Role::new());
        self.revision += 1;
        Ok(())
    }

    pub(super) fn role_get(&self, command: &Command) -> Answer {
        let AuthRoleGetRequest { role } = command.request();
        let is_own = command.by.name().is_some_and(|user| self.has_role(user, &role));
        refuse([self.needs_root(&command.by).filter(|_| !is_own)])?;
        refuse([self.needs_existing_role(&role)])?;
        let granted = match role == ROOT {
            true => vec![((Blob::default(), Blob::from("\0")), Type::Readwrite)],
            false => self.roles[&role].clone().into_iter().collect(),
        };
        reply(move |given: AuthRoleGetResponse| {
            let given = sorted(given.perm.iter().map(|it| (range_of(it), it.perm_type())));
            same("the list of permissions", &granted, &given)
        })
    }

    pub(super) fn role_list(&self, command: &Command) -> Answer {
        self.administer(command, None, &[])?;
        let roles = self.roles.keys().cloned().collect();
        reply(move |given: AuthRoleListResponse| same("the list of roles", &roles, &given.roles))
    }

    fn role_delete(&mut self, command: &Command) -> Answer<()> {
        let AuthRoleDeleteRequest { role } = command.request();
        self.administer(command, None, &[self.protects(&role), self.needs_existing_role(&role)])?;
        self.roles.remove(&role);
        self.users.values_mut().for_each(|user| _ = user.roles.remove(&role));
        self.revision += 1;
        Ok(())
    }

    fn role_grant_permission(&mut self, command: &Command) -> Answer<()> {
        let AuthRoleGrantPermissionRequest { name, perm } = command.request();
        let is_given = perm.is_some();
        let permission = perm.unwrap_or_default();
        let (key, end) = range_of(&permission);
        let is_empty = key.is_empty() || !Span::new(&key, &end).contains(key.as_bytes());
        let invalid = when(Type::try_from(permission.perm_type).is_err(), Error::InvalidAuthMgmt);
        let reasons = [
            when(!is_given, Error::PermissionNotGiven).or(when(is_empty, Error::InvalidAuthMgmt)),
            self.needs_existing_role(&name),
        ];
        self.administer(command, invalid, &reasons)?;
        self.roles.entry(name).or_default().insert((key, end), permission.perm_type());
        self.revision += 1;
        Ok(())
    }

    fn role_revoke_permission(&mut self, command: &Command) -> Answer<()> {
        let AuthRoleRevokePermissionRequest { role, key, range_end } = command.request();
        let range = (Blob::from(&key[..]), Blob::from(&range_end[..]));
        let is_granted = self.roles.get(&role).is_some_and(|role| role.contains_key(&range));
        let reason =
            self.needs_existing_role(&role).or(when(!is_granted, Error::PermissionNotGranted));
        self.administer(command, None, &[reason])?;
        self.roles.entry(role).or_default().remove(&range);
        self.revision += 1;
        Ok(())
    }
}

fn range_of(permission: &Permission) -> (Blob, Blob) {
    (Blob::from(&permission.key[..]), Blob::from(&permission.range_end[..]))
}
