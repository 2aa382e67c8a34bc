//! Decodes the model's commands.

use jepsen_like::calls::methods::METHODS;
use jepsen_like::model::Command;

use crate::auth::Call;
use crate::request::Request;

pub(super) fn account_methods() -> Vec<&'static str> {
    METHODS.iter().filter(|it| it.parent_service().name() == "Auth").map(|it| it.name()).collect()
}

pub(super) fn request(command: &Command) -> Request {
    match command.method {
        "Range" => Request::Range(command.request()),
        "Put" => Request::Put(command.request()),
        "DeleteRange" => Request::DeleteRange(command.request()),
        "Txn" => Request::Txn(command.request()),
        "Compact" => Request::Compact(command.request()),
        "LeaseGrant" => Request::LeaseGrant(command.request()),
        "LeaseRevoke" => Request::LeaseRevoke(command.request()),
        "LeaseTimeToLive" => Request::LeaseTimeToLive(command.request()),
        "LeaseKeepAlive" => Request::LeaseKeepAlive(command.request()),
        "LeaseLeases" => Request::LeaseLeases,
        "Alarm" => Request::Alarm(command.request()),
        "HashKV" => Request::HashKv(command.request()),
        "MemberList" => Request::MemberList(command.request()),
        "Status" => Request::Status,
        _ => Request::Auth(account_call(command)),
    }
}

fn account_call(command: &Command) -> Call {
    match command.method {
        "AuthEnable" => Call::Enable,
        "AuthDisable" => Call::Disable,
        "AuthStatus" => Call::Status,
        "Authenticate" => Call::Authenticate(command.request()),
        "UserAdd" => Call::UserAdd(command.request()),
        "UserGet" => Call::UserGet(command.request()),
        "UserList" => Call::UserList,
        "UserDelete" => Call::UserDelete(command.request()),
        "UserChangePassword" => Call::UserChangePassword(command.request()),
        "UserGrantRole" => Call::UserGrantRole(command.request()),
        "UserRevokeRole" => Call::UserRevokeRole(command.request()),
        "RoleAdd" => Call::RoleAdd(command.request()),
        "RoleGet" => Call::RoleGet(command.request()),
        "RoleList" => Call::RoleList,
        "RoleDelete" => Call::RoleDelete(command.request()),
        "RoleGrantPermission" => Call::RoleGrantPermission(command.request()),
        "RoleRevokePermission" => Call::RoleRevokePermission(command.request()),
        other => unreachable!("no program draws {other}"),
    }
}
