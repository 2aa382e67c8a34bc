//! Converts between the calls of `jepsen-like` and the machine's types.

use detcd_api::Error;
use detcd_api::etcdserverpb::{self as rpc, ResponseHeader};
use detcd_convert as convert;
use detcd_machine::{
    Applied, AuthCommand, Command, KeyValue, LeaseCommand, LeaseGrant, LeaseOutcome, Outcome,
    RangeOutcome,
};
use jepsen_like::history::{self, RangeResponse};
use jepsen_like::model::Command as Call;
use prost::Message;

/// `None` if only a member can complete or refuse the call.
pub(super) fn command(call: &Call) -> Option<Command> {
    Some(match call.method {
        "Put" => Command::Put(convert::put(call.request())),
        "DeleteRange" => Command::DeleteRange(convert::delete_range(call.request())),
        "Txn" => Command::Txn(convert::txn(call.request())),
        "Compact" => Command::Compact(convert::compact(&call.request())),
        "LeaseGrant" => {
            let rpc::LeaseGrantRequest { id, ttl } = call.request();
            (id != 0).then_some(Command::Lease(LeaseCommand::Grant(LeaseGrant { id, ttl })))?
        }
        "LeaseRevoke" => {
            let rpc::LeaseRevokeRequest { id } = call.request();
            Command::Lease(LeaseCommand::Revoke { id })
        }
        _ => Command::Auth(auth_command(call)?),
    })
}

fn auth_command(call: &Call) -> Option<AuthCommand> {
    Some(match call.method {
        "AuthEnable" => AuthCommand::Enable,
        "UserAdd" => {
            let rpc::AuthUserAddRequest { name: user, password, .. } = call.request();
            AuthCommand::UserAdd { user, password: password.into(), no_password: false }
        }
        "UserGrantRole" => convert::user_grant_role(call.request()),
        "UserRevokeRole" => convert::user_revoke_role(call.request()),
        "RoleAdd" => AuthCommand::RoleAdd { role: call.request::<rpc::AuthRoleAddRequest>().name },
        "RoleDelete" => {
            AuthCommand::RoleDelete { role: call.request::<rpc::AuthRoleDeleteRequest>().role }
        }
        "RoleGrantPermission" => convert::role_grant_permission(call.request())?,
        "RoleRevokePermission" => convert::role_revoke_permission(call.request()),
        other => unreachable!("no test draws {other}"),
    })
}

/// The encoded response, or the error.
pub(super) fn answer(applied: &Applied) -> Result<Vec<u8>, Error> {
    let header = Some(ResponseHeader { revision: applied.revision, ..Default::default() });
    Ok(match applied.outcome.clone().map_err(convert::rejection)? {
        Outcome::Put(put) => convert::put_response(&put, header).encode_to_vec(),
        Outcome::DeleteRange(it) => convert::delete_range_response(&it, header).encode_to_vec(),
        Outcome::Txn(txn) => convert::txn_response(&txn, header).encode_to_vec(),
        Outcome::Lease(LeaseOutcome::Granted(LeaseGrant { id, ttl })) => {
            rpc::LeaseGrantResponse { id, ttl, ..Default::default() }.encode_to_vec()
        }
        Outcome::Compact | Outcome::Auth(_) | Outcome::Lease(LeaseOutcome::Revoked { .. }) => {
            Vec::new()
        }
        other => panic!("no drawn call gives {other:?}"),
    })
}

/// The response has an empty header, because the machine knows no cluster.
pub(super) fn range_response(outcome: &RangeOutcome) -> RangeResponse {
    let kvs = outcome.kvs.iter().map(|kv| key_value(kv)).collect();
    RangeResponse { kvs, more: outcome.more, count: outcome.count, ..Default::default() }
}

pub(super) fn key_value(kv: &KeyValue) -> history::KeyValue {
    jepsen_like::workload::convert::key_value(convert::messages::key_value(kv))
}
