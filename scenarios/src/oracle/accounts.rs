//! The rules of users, roles and permissions.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::Error;
use detcd_api::authpb::Permission;
use detcd_api::authpb::permission::Type;
use detcd_api::etcdserverpb::*;
use jepsen_like::history::Blob;
use jepsen_like::model::Span;

use super::exchange::{Exchange, Step, same, when};

const ROOT: &str = "root";

#[derive(Debug, Clone)]
pub(super) struct Accounts {
    pub(super) is_enabled: bool,
    pub(super) revision: u64,
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Role>,
}

#[derive(Debug, Clone)]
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

impl Accounts {
    pub(super) fn new(revision: u64) -> Self {
        Self { is_enabled: false, revision, users: BTreeMap::new(), roles: BTreeMap::new() }
    }

    pub(super) fn password(&self, user: &str) -> Option<&str> {
        match &self.users.get(user)?.password {
            Password::Known(password) if self.is_enabled => Some(password),
            _ => None,
        }
    }

    pub(super) fn tokens_valid_since(&self, user: &str) -> Option<u64> {
        self.users.get(user).filter(|_| self.is_enabled).map(|user| user.tokens_valid_since)
    }

    pub(super) fn user_names(&self) -> impl Iterator<Item = &String> {
        self.users.keys()
    }

    pub(super) fn role_names(&self) -> impl Iterator<Item = &String> {
        self.roles.keys()
    }

    pub(super) fn needs_user(&self, user: Option<&str>) -> Option<Error> {
        when(self.is_enabled && user.is_none(), Error::UserEmpty)
    }

    pub(super) fn needs_root(&self, user: Option<&str>) -> Option<Error> {
        let lacks_role = self.is_enabled && !self.has_role(user, ROOT);
        self.needs_user(user).or(when(lacks_role, Error::PermissionDenied))
    }

    /// `access` is `Read` or `Write`.
    pub(super) fn needs(
        &self,
        user: Option<&str>,
        access: Type,
        key: &Blob,
        end: &Blob,
    ) -> Option<Error> {
        let refusal = self.needs_root(user)?;
        let roles = user.and_then(|user| self.users.get(user)).into_iter().flat_map(|it| &it.roles);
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
        when(!starts.all(|start| is_granted(&start)), refusal)
    }

    fn has_role(&self, user: Option<&str>, role: &str) -> bool {
        user.and_then(|user| self.users.get(user)).is_some_and(|user| user.roles.contains(role))
    }

    /// Judges a request of an administrator. Other users may learn only that it is `invalid`.
    fn administer(
        &self,
        exchange: &Exchange<'_>,
        invalid: Option<Error>,
        reasons: &[Option<Error>],
    ) -> Step {
        exchange.refuse([self.needs_root(exchange.user), invalid])?;
        exchange.refuse(reasons.iter().copied())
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

    pub(super) fn enable(&mut self, exchange: &Exchange<'_>) -> Step {
        let reasons = [
            when(!self.users.contains_key(ROOT), Error::RootUserNotExist),
            when(!self.has_role(Some(ROOT), ROOT), Error::RootRoleNotExist),
        ];
        self.administer(exchange, None, &reasons)?;
        self.is_enabled = true;
        Ok(())
    }

    pub(super) fn disable(&mut self, exchange: &Exchange<'_>) -> Step {
        self.administer(exchange, None, &[])?;
        self.revision += u64::from(self.is_enabled);
        self.is_enabled = false;
        self.users.values_mut().for_each(|user| user.tokens_valid_since = self.revision);
        Ok(())
    }

    pub(super) fn status(&self, exchange: &Exchange<'_>) -> Step {
        let AuthStatusResponse { enabled, auth_revision, .. } = exchange.response()?;
        same("the status", (self.is_enabled, self.revision), (enabled, auth_revision))
    }

    pub(super) fn authenticate(&self, exchange: &Exchange<'_>) -> Step {
        let AuthenticateRequest { name, password } = exchange.request();
        let stored = self.users.get(&name).map(|user| &user.password);
        exchange.refuse([when(!self.is_enabled, Error::AuthNotEnabled)])?;
        exchange.refuse([when(stored == Some(&Password::Disabled), Error::NoPasswordUser)])?;
        exchange.refuse([when(stored != Some(&Password::Known(password)), Error::AuthFailed)])
    }

    pub(super) fn user_add(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthUserAddRequest { name, password, options, hashed_password } = exchange.request();
        let password = match options.is_some_and(|options| options.no_password) {
            true => Some(Password::Disabled),
            false if hashed_password.is_empty() => Some(Password::Known(password)),
            false => Password::new(password, &hashed_password),
        };
        let reasons = [
            when(name.is_empty(), Error::UserEmpty),
            when(self.users.contains_key(&name), Error::UserAlreadyExist),
        ];
        self.administer(exchange, when(password.is_none(), Error::NoPasswordUser), &reasons)?;
        self.revision += 1;
        let user =
            |password| User { password, roles: BTreeSet::new(), tokens_valid_since: self.revision };
        self.users.extend(password.map(|password| (name, user(password))));
        Ok(())
    }

    pub(super) fn user_get(&self, exchange: &Exchange<'_>) -> Step {
        let AuthUserGetRequest { name } = exchange.request();
        let is_own = exchange.user.unwrap_or_default() == name;
        exchange.refuse([self.needs_root(exchange.user).filter(|_| !is_own)])?;
        exchange.refuse([self.needs_existing_user(&name)])?;
        let roles = self.users[&name].roles.iter().cloned().collect();
        same("the list of roles", roles, exchange.response::<AuthUserGetResponse>()?.roles)
    }

    pub(super) fn user_list(&self, exchange: &Exchange<'_>) -> Step {
        self.administer(exchange, None, &[])?;
        let users = self.users.keys().cloned().collect();
        same("the list of users", users, exchange.response::<AuthUserListResponse>()?.users)
    }

    pub(super) fn user_delete(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthUserDeleteRequest { name } = exchange.request();
        self.administer(exchange, None, &[self.protects(&name), self.needs_existing_user(&name)])?;
        self.users.remove(&name);
        self.revision += 1;
        Ok(())
    }

    pub(super) fn user_change_password(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthUserChangePasswordRequest { name, password, hashed_password } = exchange.request();
        let password = Password::new(password, &hashed_password);
        let invalid = when(password.is_none(), Error::NoPasswordUser);
        self.administer(exchange, invalid, &[self.needs_existing_user(&name)])?;
        if let (Some(user), Some(password)) = (self.users.get_mut(&name), password)
            && user.password != Password::Disabled
        {
            (user.password, user.tokens_valid_since) = (password, self.revision + 1);
        }
        self.revision += 1;
        Ok(())
    }

    pub(super) fn user_grant_role(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthUserGrantRoleRequest { user, role } = exchange.request();
        let reasons = [
            self.needs_existing_user(&user),
            self.needs_existing_role(&role).filter(|_| role != ROOT),
        ];
        self.administer(exchange, None, &reasons)?;
        let is_new = self.users.get_mut(&user).is_some_and(|user| user.roles.insert(role));
        self.revision += u64::from(is_new);
        Ok(())
    }

    pub(super) fn user_revoke_role(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthUserRevokeRoleRequest { name, role } = exchange.request();
        let is_granted = self.has_role(Some(&name), &role);
        let reasons = [
            self.protects(&name).and(self.protects(&role)),
            self.needs_existing_user(&name).or(when(!is_granted, Error::RoleNotGranted)),
        ];
        self.administer(exchange, None, &reasons)?;
        self.users.entry(name).and_modify(|user| _ = user.roles.remove(&role));
        self.revision += 1;
        Ok(())
    }

    pub(super) fn role_add(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthRoleAddRequest { name } = exchange.request();
        let reasons = [
            when(name.is_empty(), Error::RoleEmpty),
            when(self.roles.contains_key(&name), Error::RoleAlreadyExist),
        ];
        self.administer(exchange, None, &reasons)?;
        self.roles.insert(name, Role::new());
        self.revision += 1;
        Ok(())
    }

    pub(super) fn role_get(&self, exchange: &Exchange<'_>) -> Step {
        let AuthRoleGetRequest { role } = exchange.request();
        let is_own = self.has_role(exchange.user, &role);
        exchange.refuse([self.needs_root(exchange.user).filter(|_| !is_own)])?;
        exchange.refuse([self.needs_existing_role(&role)])?;
        let listed = exchange.response::<AuthRoleGetResponse>()?.perm;
        let mut listed: Vec<_> = listed.iter().map(|it| (range_of(it), it.perm_type())).collect();
        listed.sort();
        let granted = match role == ROOT {
            true => vec![((Blob::default(), Blob::from("\0")), Type::Readwrite)],
            false => self.roles[&role].clone().into_iter().collect(),
        };
        same("the list of permissions", granted, listed)
    }

    pub(super) fn role_list(&self, exchange: &Exchange<'_>) -> Step {
        self.administer(exchange, None, &[])?;
        let roles = self.roles.keys().cloned().collect();
        same("the list of roles", roles, exchange.response::<AuthRoleListResponse>()?.roles)
    }

    pub(super) fn role_delete(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthRoleDeleteRequest { role } = exchange.request();
        self.administer(exchange, None, &[self.protects(&role), self.needs_existing_role(&role)])?;
        self.roles.remove(&role);
        self.users.values_mut().for_each(|user| _ = user.roles.remove(&role));
        self.revision += 1;
        Ok(())
    }

    pub(super) fn role_grant_permission(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthRoleGrantPermissionRequest { name, perm } = exchange.request();
        let is_given = perm.is_some();
        let permission = perm.unwrap_or_default();
        let (key, end) = range_of(&permission);
        let is_empty = key.is_empty() || !Span::new(&key, &end).contains(key.as_bytes());
        let invalid = when(Type::try_from(permission.perm_type).is_err(), Error::InvalidAuthMgmt);
        let reasons = [
            when(!is_given, Error::PermissionNotGiven).or(when(is_empty, Error::InvalidAuthMgmt)),
            self.needs_existing_role(&name),
        ];
        self.administer(exchange, invalid, &reasons)?;
        self.roles.entry(name).or_default().insert((key, end), permission.perm_type());
        self.revision += 1;
        Ok(())
    }

    pub(super) fn role_revoke_permission(&mut self, exchange: &Exchange<'_>) -> Step {
        let AuthRoleRevokePermissionRequest { role, key, range_end } = exchange.request();
        let range = (Blob::from(&key[..]), Blob::from(&range_end[..]));
        let is_granted = self.roles.get(&role).is_some_and(|role| role.contains_key(&range));
        let reason =
            self.needs_existing_role(&role).or(when(!is_granted, Error::PermissionNotGranted));
        self.administer(exchange, None, &[reason])?;
        self.roles.entry(role).or_default().remove(&range);
        self.revision += 1;
        Ok(())
    }
}

fn range_of(permission: &Permission) -> (Blob, Blob) {
    (Blob::from(&permission.key[..]), Blob::from(&permission.range_end[..]))
}
