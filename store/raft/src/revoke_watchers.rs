//! Cancels the watchers that an applied entry or a snapshot has left without permission.

use detcd_api::Error;
use detcd_machine::{Auth, AuthCommand, Requester};
use detcd_watch::{Hub, KeyRange};

pub(super) fn after_command(hub: &Hub, auth: &Auth, command: &AuthCommand) {
    let may_take_away = match command {
        // A grant can replace the permission to read with that to write.
        AuthCommand::RoleGrantPermission { .. }
        | AuthCommand::Enable
        | AuthCommand::UserDelete { .. }
        | AuthCommand::UserRevokeRole { .. }
        | AuthCommand::RoleDelete { .. }
        | AuthCommand::RoleRevokePermission { .. } => true,
        AuthCommand::Disable
        | AuthCommand::Authenticate { .. }
        | AuthCommand::UserAdd { .. }
        | AuthCommand::UserChangePassword { .. }
        | AuthCommand::UserGrantRole { .. }
        | AuthCommand::RoleAdd { .. } => false,
    };
    if may_take_away && auth.is_enabled() {
        hub.revoke(|user, range| check(auth, user, range));
    }
}

/// A snapshot hides the single changes. A user with another password hash may have been deleted and added again, so
/// its watchers end, too.
pub(super) fn after_snapshot(hub: &Hub, before: &Auth, auth: &Auth) {
    if !auth.is_enabled() {
        return;
    }
    hub.revoke(|user, range| {
        check(auth, user, range)?;
        let hash = |auth: &Auth| Some(auth.users().get(user?)?.password.clone());
        if hash(before) == hash(auth) { Ok(()) } else { Err(Error::InvalidAuthToken) }
    });
}

fn check(auth: &Auth, user: Option<&str>, range: &KeyRange) -> Result<(), Error> {
    let name = user.ok_or(Error::UserEmpty)?.to_owned();
    let by = Requester::User { name, auth_revision: auth.revision() };
    let (key, range_end) = range.to_wire();
    auth.check_read(&by, &key, &range_end).map_err(|_| Error::PermissionDenied)
}
