//! Lists the gRPC services for clients with their methods, and finds the service for the path of a call.
//!
//! This module only routes calls; `guard` decides whether a call is allowed.

use std::sync::Arc;

use detcd_api::etcdserverpb::auth_server::{self, Auth};
use detcd_api::etcdserverpb::cluster_server::{self, Cluster};
use detcd_api::etcdserverpb::kv_server;
use detcd_api::etcdserverpb::lease_server::{self, Lease};
use detcd_api::etcdserverpb::maintenance_server::{self, Maintenance};
use detcd_api::etcdserverpb::watch_server::{self, Watch};
use detcd_api::health::health_server::{self, Health};
use detcd_api::v3electionpb::election_server::{self, Election};
use detcd_api::v3lockpb::lock_server::{self, Lock};
use detcd_runtime::Runtime;
use detcd_state::Delivery;
use detcd_transport::{Methods, methods};
use detcd_watch::WatchService;
use futures_util::TryFutureExt;
use tonic::Response;

use super::kv::KvService;

/// The full name of a service, and its methods.
type Service = (&'static str, Methods);

/// A lookup searches the services in order, so the most used services should come first.
#[derive(Default)]
pub(super) struct Services(pub(super) Vec<Service>);

impl Services {
    /// Returns the service for a path such as `/etcdserverpb.KV/Range`. The service itself refuses unknown methods.
    pub(super) fn of(&self, path: &str) -> Option<&Methods> {
        let (name, method) = path.strip_prefix('/')?.split_once('/')?;
        let (_, methods) = self.0.iter().find(|(known, _)| *known == name)?;
        (!method.is_empty()).then_some(methods)
    }
}

pub(super) fn kv<R: Runtime>(service: KvService<R>) -> Service {
    let kv = &Arc::new(service);
    let methods = Methods::default()
        .unary("Range", kv, |kv, request| Box::pin(kv.range(request, Delivery::InParts)))
        .server_streaming("RangeStream", kv, |kv, request| Box::pin(kv.range_stream(request)))
        .unary("Put", kv, |kv, request| Box::pin(kv.put(request)))
        .unary("DeleteRange", kv, |kv, request| {
            Box::pin(kv.delete_range(request).map_ok(Response::new))
        })
        .unary("Txn", kv, |kv, request| Box::pin(kv.txn(request).map_ok(Response::new)))
        .unary("Compact", kv, |kv, request| Box::pin(kv.compact(request)));
    (kv_server::SERVICE_NAME, methods)
}

pub(super) fn watch<R: Runtime>(service: WatchService<R>) -> Service {
    let methods = Methods::default().streaming_in_parts(
        "Watch",
        &Arc::new(service),
        |service, request| service.watch(request),
        |responses| Box::pin(responses.into_parts()),
    );
    (watch_server::SERVICE_NAME, methods)
}

pub(super) fn lease(service: impl Lease) -> Service {
    let methods = methods!(service, {
        unary "LeaseGrant" => lease_grant,
        unary "LeaseRevoke" => lease_revoke,
        streaming "LeaseKeepAlive" => lease_keep_alive,
        unary "LeaseTimeToLive" => lease_time_to_live,
        unary "LeaseLeases" => lease_leases,
    });
    (lease_server::SERVICE_NAME, methods)
}

pub(super) fn cluster(service: impl Cluster) -> Service {
    let methods = methods!(service, {
        unary "MemberAdd" => member_add,
        unary "MemberRemove" => member_remove,
        unary "MemberUpdate" => member_update,
        unary "MemberList" => member_list,
        unary "MemberPromote" => member_promote,
    });
    (cluster_server::SERVICE_NAME, methods)
}

pub(super) fn maintenance(service: impl Maintenance) -> Service {
    let methods = methods!(service, {
        unary "Alarm" => alarm,
        unary "Status" => status,
        unary "Defragment" => defragment,
        unary "Hash" => hash,
        unary "HashKV" => hash_kv,
        server_streaming "Snapshot" => snapshot,
        unary "MoveLeader" => move_leader,
        unary "Downgrade" => downgrade,
    });
    (maintenance_server::SERVICE_NAME, methods)
}

pub(super) fn auth(service: impl Auth) -> Service {
    let methods = methods!(service, {
        unary "AuthEnable" => auth_enable,
        unary "AuthDisable" => auth_disable,
        unary "AuthStatus" => auth_status,
        unary "Authenticate" => authenticate,
        unary "UserAdd" => user_add,
        unary "UserGet" => user_get,
        unary "UserList" => user_list,
        unary "UserDelete" => user_delete,
        unary "UserChangePassword" => user_change_password,
        unary "UserGrantRole" => user_grant_role,
        unary "UserRevokeRole" => user_revoke_role,
        unary "RoleAdd" => role_add,
        unary "RoleGet" => role_get,
        unary "RoleList" => role_list,
        unary "RoleDelete" => role_delete,
        unary "RoleGrantPermission" => role_grant_permission,
        unary "RoleRevokePermission" => role_revoke_permission,
    });
    (auth_server::SERVICE_NAME, methods)
}

pub(super) fn health(service: impl Health) -> Service {
    let methods = methods!(service, {
        unary "Check" => check,
        unary "List" => list,
        server_streaming "Watch" => watch,
    });
    (health_server::SERVICE_NAME, methods)
}

pub(super) fn lock(service: impl Lock) -> Service {
    let methods = methods!(service, {
        unary "Lock" => lock,
        unary "Unlock" => unlock,
    });
    (lock_server::SERVICE_NAME, methods)
}

pub(super) fn election(service: impl Election) -> Service {
    let methods = methods!(service, {
        unary "Campaign" => campaign,
        unary "Proclaim" => proclaim,
        unary "Leader" => leader,
        server_streaming "Observe" => observe,
        unary "Resign" => resign,
    });
    (election_server::SERVICE_NAME, methods)
}

#[cfg(test)]
mod tests {
    use super::super::grpc_health::HealthService;
    use super::*;

    #[test]
    fn a_path_names_a_service_and_a_method() {
        let services = Services(vec![health(HealthService)]);
        for known in [
            "/grpc.health.v1.Health/Check",
            "/grpc.health.v1.Health/None",
            "/grpc.health.v1.Health/a/b",
        ] {
            assert!(services.of(known).is_some(), "{known}");
        }
        for unknown in [
            "",
            "/",
            "/health",
            "/grpc.health.v1.Health",
            "/grpc.health.v1.Health/",
            "/Health/Check",
            "grpc.health.v1.Health/Check",
        ] {
            assert!(services.of(unknown).is_none(), "{unknown}");
        }
    }
}
