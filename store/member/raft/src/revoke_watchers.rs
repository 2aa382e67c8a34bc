//! Suspends and resumes watchers when an applied entry or a snapshot changes their permissions.

use detcd_api::Error;
use detcd_machine::{Auth, AuthCommand, Requester};
use detcd_watch::{Hub, KeyRange};

pub(super) fn after_command(hub: &Hub, auth: &Auth, command: &AuthCommand) {
    match command {
        AuthCommand::Authenticate { .. }
        | AuthCommand::UserAdd { .. }
        | AuthCommand::UserChangePassword { .. }
        | AuthCommand::RoleAdd { .. } => return,
        AuthCommand::UserDelete { user } => hub.log_out(|name| name == user),
        _ => {}
    }
    hub.revoke(|user, range| check(auth, user, range));
}

/// A snapshot hides the single changes. A user with another password hash may have been deleted and added again.
pub(super) fn after_snapshot(hub: &Hub, before: &Auth, auth: &Auth) {
    hub.log_out(|user| {
        let [old, new] = [before, auth].map(|auth| Some(&auth.users().get(user)?.password));
        old != new
    });
    hub.revoke(|user, range| check(auth, user, range));
}

fn check(auth: &Auth, user: Option<&str>, range: &KeyRange) -> Result<(), Error> {
    if !auth.is_enabled() {
        return Ok(());
    }
    let name = user.ok_or(Error::UserEmpty)?.to_owned();
    let by = Requester::User { name, auth_revision: auth.revision() };
    let (key, range_end) = range.to_wire();
    auth.check_read(&by, &key, &range_end).map_err(|_| Error::PermissionDenied)
}
