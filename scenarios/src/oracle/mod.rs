//! Knows the right answer to each request of a single client.
//!
//! The reference model in `jepsen-like` predicts the keys. The oracle adds leases, alarms, accounts and permissions.
//! It shares no code with the store, but its rules follow the store's and have not run against a real etcd.

mod accounts;
mod alarms;
mod exchange;
mod hashes;
mod key_requests;
mod keys;
mod leases;
mod lost_answers;
#[cfg(test)]
mod tests;
mod watches;

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::Error;
use detcd_api::etcdserverpb::{AlarmRequest, AuthEnableResponse, TxnRequest};
use jepsen_like::model::State;
use prost::Message;
use tonic::Code;

use self::accounts::Accounts;
pub(crate) use self::exchange::Exchange;
use self::exchange::{End, Step, same};
pub(crate) use self::watches::{Due, Watcher};

type Rule = fn(&mut Oracle, &Exchange<'_>) -> Step;

/// The oracle knows only that these methods need the role root.
const FOR_ROOT: [&str; 9] = [
    "MemberAdd",
    "MemberRemove",
    "MemberUpdate",
    "MemberPromote",
    "Defragment",
    "HashKV",
    "Snapshot",
    "MoveLeader",
    "Downgrade",
];
/// The oracle knows only that these methods need a user.
const FOR_USERS: [&str; 7] =
    ["MemberList", "Status", "Lock", "Unlock", "Campaign", "Leader", "Observe"];

#[derive(Debug, Clone)]
pub(crate) struct Oracle {
    keys: State,
    /// The granted TTL of each lease. No lease may expire while the oracle is used.
    leases: BTreeMap<i64, i64>,
    accounts: Accounts,
    /// The members with the alarm NOSPACE.
    full_members: BTreeSet<u64>,
    hashes: hashes::Hashes,
}

impl Oracle {
    /// The oracle of a cluster without keys, leases and accounts that is compacted at its `revision`.
    pub(crate) fn new(revision: i64, auth_revision: u64) -> Self {
        Self {
            keys: State::empty_at(revision),
            leases: BTreeMap::new(),
            accounts: Accounts::new(auth_revision),
            full_members: BTreeSet::new(),
            hashes: BTreeMap::new(),
        }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.keys.revision()
    }

    pub(crate) fn compacted(&self) -> i64 {
        self.keys.compacted()
    }

    /// Whether authentication is enabled, and the auth revision.
    pub(crate) fn auth_state(&self) -> (bool, u64) {
        (self.accounts.is_enabled, self.accounts.revision)
    }

    /// The password with which `user` gets a token now.
    pub(crate) fn password(&self, user: &str) -> Option<&str> {
        self.accounts.password(user)
    }

    /// The auth revision since which the simple tokens of `user` are valid. `None` if the user can have no token.
    pub(crate) fn tokens_valid_since(&self, user: &str) -> Option<u64> {
        self.accounts.tokens_valid_since(user)
    }

    /// Whether the oracle knows the answer and the effect of a request.
    pub(crate) fn knows(&self, method: &str, request: &[u8], user: Option<&str>) -> bool {
        match method {
            "Alarm" => AlarmRequest::decode(request).is_ok_and(|it| alarms::is_defined(&it)),
            "Txn" => TxnRequest::decode(request).is_ok_and(|txn| key_requests::is_defined(&txn)),
            _ => rule(method).is_some() || self.refusal_of_method(method, user).is_some(),
        }
    }

    /// Compares the answer to a request that the oracle [knows](Self::knows), and applies the request.
    pub(crate) fn check(&mut self, exchange: &Exchange<'_>) -> Result<(), String> {
        let Some(rule) = rule(exchange.method) else {
            // An invalid request may get another error than the refusal.
            let refusal = self.refusal_of_method(exchange.method, exchange.user);
            return match (refusal, exchange.answer) {
                (_, Err(status)) if status.code() != Code::DeadlineExceeded => Ok(()),
                (error, _) => Err(format!("is not refused with {error:?}")),
            };
        };
        let checked = rule(self, exchange).and_then(|()| {
            if exchange.method.starts_with("Range") {
                return Ok(());
            }
            // Each remaining response has its header in field 1, so it decodes as this header-only type.
            let header = exchange.response::<AuthEnableResponse>()?.header.unwrap_or_default();
            same("the header's revision", self.revision(), header.revision)
        });
        match checked {
            Ok(()) | Err(End::Refused) => Ok(()),
            Err(End::Wrong(problem)) => Err(problem),
        }
    }

    fn refusal_of_method(&self, method: &str, user: Option<&str>) -> Option<Error> {
        if FOR_ROOT.contains(&method) {
            return self.accounts.needs_root(user);
        }
        self.accounts.needs_user(user).filter(|_| FOR_USERS.contains(&method))
    }
}

fn rule(method: &str) -> Option<Rule> {
    Some(match method {
        "Range" => Oracle::range,
        "RangeStream" => Oracle::range_stream,
        "Put" => Oracle::put,
        "DeleteRange" => Oracle::delete_range,
        "Txn" => Oracle::txn,
        "Hash" => Oracle::hash,
        "Compact" => Oracle::compact,
        "Alarm" => Oracle::alarm,
        "LeaseGrant" => Oracle::lease_grant,
        "LeaseRevoke" => Oracle::lease_revoke,
        "LeaseKeepAlive" => Oracle::lease_keep_alive,
        "LeaseTimeToLive" => Oracle::lease_time_to_live,
        "LeaseLeases" => Oracle::lease_leases,
        "AuthEnable" => |it, exchange| it.accounts.enable(exchange),
        "AuthDisable" => |it, exchange| it.accounts.disable(exchange),
        "AuthStatus" => |it, exchange| it.accounts.status(exchange),
        "Authenticate" => |it, exchange| it.accounts.authenticate(exchange),
        "UserAdd" => |it, exchange| it.accounts.user_add(exchange),
        "UserGet" => |it, exchange| it.accounts.user_get(exchange),
        "UserList" => |it, exchange| it.accounts.user_list(exchange),
        "UserDelete" => |it, exchange| it.accounts.user_delete(exchange),
        "UserChangePassword" => |it, exchange| it.accounts.user_change_password(exchange),
        "UserGrantRole" => |it, exchange| it.accounts.user_grant_role(exchange),
        "UserRevokeRole" => |it, exchange| it.accounts.user_revoke_role(exchange),
        "RoleAdd" => |it, exchange| it.accounts.role_add(exchange),
        "RoleGet" => |it, exchange| it.accounts.role_get(exchange),
        "RoleList" => |it, exchange| it.accounts.role_list(exchange),
        "RoleDelete" => |it, exchange| it.accounts.role_delete(exchange),
        "RoleGrantPermission" => |it, exchange| it.accounts.role_grant_permission(exchange),
        "RoleRevokePermission" => |it, exchange| it.accounts.role_revoke_permission(exchange),
        _ => return None,
    })
}
