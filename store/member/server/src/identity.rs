//! Identifies clients by their credentials, and checks who may call a method.

use axum::http::HeaderMap;
use detcd_api::Error;
use detcd_auth::Credential;
use detcd_machine::{Auth, Requester, Txn};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use tonic::metadata::MetadataMap;

use super::error_mapping;

/// Identifies the requester by the token in the metadata or by the client's certificate.
pub(super) async fn requester<R: Runtime>(
    replica: &Replica<R>,
    metadata: &MetadataMap,
) -> Result<Requester, Error> {
    replica.auth().identify(&Credential::of(metadata)).await.map_err(|_| Error::InvalidAuthToken)
}

/// Checks the permission for a request before the member works on it. Refuses only on a current state.
///
/// The permission still holds if the request is applied, because every change of users and roles outdates `by`.
pub(super) async fn permit<R: Runtime>(
    replica: &Replica<R>,
    by: &Requester,
    request: &Txn,
) -> Result<(), Error> {
    let check = || replica.state().with_machine(|it| it.check_txn_permitted(by, request));
    // A signed token may be newer than this member's state.
    if replica.auth().with_auth(|auth| auth.check_unchanged(by)).is_ok() && check().is_ok() {
        return Ok(());
    }
    replica.read_barrier().await.map_err(error_mapping::unavailable)?;
    check().map_err(error_mapping::auth)
}

/// Like [`requester`], but also accepts a local token.
pub(super) async fn rescuer<R: Runtime>(
    replica: &Replica<R>,
    metadata: &MetadataMap,
) -> Result<Requester, Error> {
    let auth_revision = replica.auth().with_auth(Auth::revision);
    match replica.auth().local_tokens().owner(&Credential::of(metadata), auth_revision) {
        Some(by) => Ok(by),
        None => requester(replica, metadata).await,
    }
}

/// Methods that accept a local token. They change nothing, and return only this member's state.
const FOR_RESCUERS: [&str; 3] = [
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Snapshot",
];

/// Methods that only root may call.
const FOR_ROOT: [&str; 10] = [
    "/etcdserverpb.Cluster/MemberAdd",
    "/etcdserverpb.Cluster/MemberRemove",
    "/etcdserverpb.Cluster/MemberUpdate",
    "/etcdserverpb.Cluster/MemberPromote",
    "/etcdserverpb.Maintenance/Defragment",
    "/etcdserverpb.Maintenance/Hash",
    "/etcdserverpb.Maintenance/HashKV",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.Maintenance/MoveLeader",
    "/etcdserverpb.Maintenance/Downgrade",
];

/// Methods that every authenticated user may call. Some of them need further permissions, which are checked later.
const FOR_USERS: [&str; 8] = [
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Alarm",
    "/etcdserverpb.Lease/LeaseGrant",
    "/etcdserverpb.Lease/LeaseRevoke",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Lease/LeaseTimeToLive",
    "/etcdserverpb.Lease/LeaseLeases",
];

/// Refuses the call if the requester may not call this method. Like etcd, uses only this member's state, which
/// may be outdated. Permissions for commands are checked again when a command is applied.
pub(super) async fn admit<R: Runtime>(
    replica: &Replica<R>,
    path: &str,
    headers: &HeaderMap,
) -> Result<(), Error> {
    let (for_root, for_users) = (FOR_ROOT.contains(&path), FOR_USERS.contains(&path));
    if !(for_root || for_users) || !replica.auth().with_auth(Auth::is_enabled) {
        return Ok(());
    }
    let metadata = MetadataMap::from_headers(headers.clone());
    let by = match FOR_RESCUERS.contains(&path) {
        true => rescuer(replica, &metadata).await?,
        false => requester(replica, &metadata).await?,
    };
    let checked = replica.auth().with_auth(|auth| match for_root {
        true => auth.check_admin(&by),
        false => auth.check_known(&by),
    });
    checked.map_err(error_mapping::auth)
}
