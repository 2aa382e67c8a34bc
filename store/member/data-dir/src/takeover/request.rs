//! Converts a request in etcd's log to the command with the same effect.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use detcd_api::etcdserverpb as rpc;
use detcd_convert as convert;
use detcd_machine::{
    AuthCommand, ClusterCommand, Command, LeaseCheckpoint, LeaseCommand, LeaseGrant,
    MemberAttributes, Requester,
};
use prost::Message;

/// Why a request in etcd's log cannot be replayed as a detcd command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("it does not decode: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// etcd 3.5 and older hash the password when they apply the entry, with a different result on each member.
    #[error("it contains a password that was not hashed yet")]
    PlainPassword,
    #[error("its {0} is unknown")]
    Unknown(&'static str),
}

/// A write to etcd's v2 store. etcd 3.5 uses it to publish member attributes and the cluster version.
#[derive(Clone, PartialEq, prost::Message)]
struct LegacyRequest {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(string, tag = "3")]
    path: String,
}

/// Converts a request from etcd's log to a command. Returns `None` if the request changes nothing, such as a read.
pub(super) fn command(
    data: &Bytes,
    lease_ttl_min: i64,
) -> Result<Option<(Requester, Command)>, RequestError> {
    let request = match rpc::InternalRaftRequest::decode(data.clone()) {
        Ok(request) => request,
        // A write to the v2 store can be skipped: members publish their attributes at each start, and the leader sets
        // the version again.
        Err(error) => match LegacyRequest::decode(data.clone()) {
            Ok(legacy) if legacy.path.starts_with('/') => return Ok(None),
            _ => return Err(error.into()),
        },
    };
    let by = request.header.clone().map_or(Requester::Anonymous, |header| match header.username {
        name if name.is_empty() => Requester::Anonymous,
        name => Requester::User { name, auth_revision: header.auth_revision },
    });
    if let Some(command) = data_command(&request) {
        return Ok(Some((by, command)));
    }
    if let Some(command) = auth_command(&request)? {
        return Ok(Some((by, Command::Auth(command))));
    }
    // etcd applies the remaining kinds of request without a permission check. `Requester::Member` has the same effect,
    // because it passes every check.
    let command = upkeep_command(&request, lease_ttl_min)?;
    Ok(command.map(|command| (Requester::Member, command)))
}

fn data_command(request: &rpc::InternalRaftRequest) -> Option<Command> {
    if let Some(put) = &request.put {
        return Some(Command::Put(convert::put(put.clone())));
    }
    if let Some(delete) = &request.delete_range {
        return Some(Command::DeleteRange(convert::delete_range(delete.clone())));
    }
    if let Some(txn) = &request.txn {
        return Some(Command::Txn(convert::txn(txn.clone())));
    }
    let revoke = request.lease_revoke.as_ref()?;
    Some(Command::Lease(LeaseCommand::Revoke { id: revoke.id }))
}

fn upkeep_command(
    request: &rpc::InternalRaftRequest,
    lease_ttl_min: i64,
) -> Result<Option<Command>, RequestError> {
    if let Some(compaction) = &request.compaction {
        return Ok(Some(Command::Compact(convert::compact(compaction))));
    }
    if let Some(grant) = &request.lease_grant {
        let ttl = grant.ttl.max(lease_ttl_min);
        // etcd rejects a lease with id 0 or an excessive TTL when it applies the entry.
        let is_valid = grant.id != 0 && ttl <= convert::LEASE_TTL_MAX;
        let grant = Command::Lease(LeaseCommand::Grant(LeaseGrant { id: grant.id, ttl }));
        return Ok(is_valid.then_some(grant));
    }
    if let Some(checkpoint) = &request.lease_checkpoint {
        let leases = checkpoint.checkpoints.iter();
        let leases = leases
            .map(|lease| LeaseCheckpoint { id: lease.id, remaining_ttl: lease.remaining_ttl });
        return Ok(Some(Command::Lease(LeaseCommand::Checkpoint(leases.collect()))));
    }
    if let Some(alarm) = &request.alarm {
        return Ok(convert::alarm_command(alarm).map(Command::Alarm));
    }
    if let Some(set) = &request.cluster_version_set {
        let version = set.ver.parse().map_err(|_| RequestError::Unknown("version"))?;
        return Ok(Some(Command::Cluster(ClusterCommand::SetVersion(version))));
    }
    if let Some(set) = &request.downgrade_info_set {
        let command = if set.enabled {
            let target = set.ver.parse().map_err(|_| RequestError::Unknown("version"))?;
            ClusterCommand::EnableDowngrade(target)
        } else {
            ClusterCommand::CancelDowngrade
        };
        return Ok(Some(Command::Cluster(command)));
    }
    let Some(set) = &request.cluster_member_attr_set else { return Ok(None) };
    let attributes = set.member_attributes.clone().unwrap_or_default();
    Ok(Some(Command::SetMember(MemberAttributes {
        id: set.member_id,
        name: attributes.name,
        client_urls: attributes.client_urls,
    })))
}

fn auth_command(request: &rpc::InternalRaftRequest) -> Result<Option<AuthCommand>, RequestError> {
    let request = request.clone();
    if request.auth_enable.is_some() {
        return Ok(Some(AuthCommand::Enable));
    }
    if request.auth_disable.is_some() {
        return Ok(Some(AuthCommand::Disable));
    }
    if let Some(add) = request.auth_user_add {
        let no_password = add.options.is_some_and(|options| options.no_password);
        let password =
            if no_password { Bytes::new() } else { hash(&add.password, &add.hashed_password)? };
        return Ok(Some(AuthCommand::UserAdd { user: add.name, password, no_password }));
    }
    if let Some(change) = request.auth_user_change_password {
        let password = hash(&change.password, &change.hashed_password)?;
        return Ok(Some(AuthCommand::UserChangePassword { user: change.name, password }));
    }
    if let Some(delete) = request.auth_user_delete {
        return Ok(Some(AuthCommand::UserDelete { user: delete.name }));
    }
    if let Some(grant) = request.auth_user_grant_role {
        return Ok(Some(convert::user_grant_role(grant)));
    }
    if let Some(revoke) = request.auth_user_revoke_role {
        return Ok(Some(convert::user_revoke_role(revoke)));
    }
    if let Some(add) = request.auth_role_add {
        return Ok(Some(AuthCommand::RoleAdd { role: add.name }));
    }
    if let Some(delete) = request.auth_role_delete {
        return Ok(Some(AuthCommand::RoleDelete { role: delete.role }));
    }
    if let Some(grant) = request.auth_role_grant_permission {
        let command = convert::role_grant_permission(grant);
        return command.map(Some).ok_or(RequestError::Unknown("kind of permission"));
    }
    Ok(request.auth_role_revoke_permission.map(convert::role_revoke_permission))
}

/// The bcrypt hash of a password. It is empty if the user has no password.
fn hash(plain: &str, hashed: &str) -> Result<Bytes, RequestError> {
    if hashed.is_empty() && !plain.is_empty() {
        return Err(RequestError::PlainPassword);
    }
    let hash = BASE64_STANDARD.decode(hashed);
    hash.map(Bytes::from).map_err(|_| RequestError::Unknown("password hash"))
}
