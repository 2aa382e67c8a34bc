//! A model of one user and two roles, by etcd's rules.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::Error;
use detcd_api::authpb::permission::Type;

use crate::dice::Dice;

pub(super) const ROLES: usize = 2;
const KEYS: u64 = 4;

/// The key `first`, or the keys from `first` up to `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    first: u64,
    end: Option<u64>,
}

impl Span {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        let first = dice.below(KEYS);
        Self { first, end: dice.percent(60).then(|| dice.between(first + 1..=KEYS)) }
    }

    /// No client writes these keys, so a deletion changes nothing.
    pub(super) fn to_wire(self) -> (String, String) {
        let key = |number| format!("account-{number}");
        (key(self.first), self.end.map(key).unwrap_or_default())
    }

    /// A bit for each key, and one for the keys between it and the next.
    fn bits(self) -> u64 {
        let end = self.end.map_or(2 * self.first + 1, |end| 2 * end);
        (1 << end) - (1 << (2 * self.first))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    AddUser,
    DeleteUser,
    SetPassword,
    AddRole(usize),
    DeleteRole(usize),
    GrantRole(usize),
    RevokeRole(usize),
    GrantPermission(usize, Span, Type),
    RevokePermission(usize, Span),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Account {
    /// The user's roles. `None` if the user does not exist.
    pub(super) user: Option<BTreeSet<usize>>,
    pub(super) roles: BTreeMap<usize, BTreeMap<Span, Type>>,
    /// Counts the passwords that the user has had.
    pub(super) password: u64,
}

impl Account {
    /// Prefers changes that give the user permissions, because most checks need some.
    pub(super) fn draw_change(&self, dice: &mut Dice) -> Change {
        let role = dice.index(ROLES);
        let granted: Vec<Span> =
            self.roles.get(&role).into_iter().flat_map(BTreeMap::keys).copied().collect();
        let known = granted.get(dice.index(granted.len() + 1)).copied();
        let kind = *dice.pick(&[Type::Read, Type::Write, Type::Readwrite]);
        let has_role = self.user.as_ref().is_some_and(|roles| roles.contains(&role));
        let unless = |is_there: bool| if is_there { 1 } else { 60 };
        let choices = [
            (unless(self.user.is_some()), Change::AddUser),
            (unless(self.roles.contains_key(&role)), Change::AddRole(role)),
            (unless(has_role) / 2 + 1, Change::GrantRole(role)),
            (24, Change::GrantPermission(role, Span::draw(dice), kind)),
            (6, Change::RevokePermission(role, known.unwrap_or_else(|| Span::draw(dice)))),
            (4, Change::SetPassword),
            (3, Change::RevokeRole(role)),
            (3, Change::DeleteRole(role)),
            (3, Change::DeleteUser),
        ];
        choices[dice.weighted(&choices.map(|(weight, _)| weight))].1
    }

    /// A refused change has no effect.
    pub(super) fn apply(&mut self, change: Change) -> Result<(), Error> {
        let Self { user, roles, password } = self;
        match change {
            Change::AddUser if user.is_some() => return Err(Error::UserAlreadyExist),
            Change::AddUser => (*user, *password) = (Some(BTreeSet::new()), *password + 1),
            Change::DeleteUser => _ = user.take().ok_or(Error::UserNotFound)?,
            Change::SetPassword => {
                *password += user.as_ref().map(|_| 1).ok_or(Error::UserNotFound)?
            }
            Change::AddRole(role) if roles.contains_key(&role) => {
                return Err(Error::RoleAlreadyExist);
            }
            Change::AddRole(role) => _ = roles.insert(role, BTreeMap::new()),
            Change::DeleteRole(role) => {
                roles.remove(&role).ok_or(Error::RoleNotFound)?;
                user.iter_mut().for_each(|granted| _ = granted.remove(&role));
            }
            Change::GrantRole(role) => {
                let granted = user.as_mut().ok_or(Error::UserNotFound)?;
                roles.get(&role).ok_or(Error::RoleNotFound)?;
                granted.insert(role);
            }
            Change::RevokeRole(role) => {
                let granted = user.as_mut().ok_or(Error::UserNotFound)?;
                granted.take(&role).ok_or(Error::RoleNotGranted)?;
            }
            Change::GrantPermission(role, span, kind) => {
                roles.get_mut(&role).ok_or(Error::RoleNotFound)?.insert(span, kind);
            }
            Change::RevokePermission(role, span) => {
                let permissions = roles.get_mut(&role).ok_or(Error::RoleNotFound)?;
                permissions.remove(&span).ok_or(Error::PermissionNotGranted)?;
            }
        }
        Ok(())
    }

    /// Whether the user's permissions together cover `span`. `wanted` is `Read` or `Write`.
    pub(super) fn permits(&self, wanted: Type, span: Span) -> bool {
        let permissions = self.user.iter().flatten().flat_map(|role| &self.roles[role]);
        let fitting = permissions.filter(|(_, kind)| [wanted, Type::Readwrite].contains(kind));
        let covered = fitting.fold(0, |bits, (span, _)| bits | span.bits());
        span.bits() & !covered == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_several_roles_join_but_single_keys_leave_gaps() {
        let span = |first, end| Span { first, end };
        let mut account = Account::default();
        for change in [
            Change::AddUser,
            Change::AddRole(0),
            Change::AddRole(1),
            Change::GrantRole(0),
            Change::GrantRole(1),
            Change::GrantPermission(0, span(0, Some(1)), Type::Read),
            Change::GrantPermission(1, span(1, Some(2)), Type::Readwrite),
            Change::GrantPermission(1, span(2, None), Type::Read),
        ] {
            account.apply(change).unwrap();
        }
        assert!(account.permits(Type::Read, span(0, Some(2))));
        assert!(!account.permits(Type::Write, span(0, Some(2))));
        assert!(account.permits(Type::Read, span(2, None)));
        assert!(!account.permits(Type::Read, span(2, Some(3))));
        account.apply(Change::DeleteRole(0)).unwrap();
        assert!(!account.permits(Type::Read, span(0, None)));
    }
}
