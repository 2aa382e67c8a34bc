//! The paths of the gateway and their gRPC methods.

use std::sync::LazyLock;

use http::uri::PathAndQuery;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use tonic::Status;

use super::json;

/// Maps each URL path under `/v3` to its gRPC method.
const METHODS: [(&str, &str); 51] = [
    ("/kv/range", "/etcdserverpb.KV/Range"),
    ("/kv/put", "/etcdserverpb.KV/Put"),
    ("/kv/deleterange", "/etcdserverpb.KV/DeleteRange"),
    ("/kv/txn", "/etcdserverpb.KV/Txn"),
    ("/kv/compaction", "/etcdserverpb.KV/Compact"),
    ("/watch", "/etcdserverpb.Watch/Watch"),
    ("/lease/grant", "/etcdserverpb.Lease/LeaseGrant"),
    ("/lease/keepalive", "/etcdserverpb.Lease/LeaseKeepAlive"),
    ("/lease/revoke", "/etcdserverpb.Lease/LeaseRevoke"),
    ("/lease/timetolive", "/etcdserverpb.Lease/LeaseTimeToLive"),
    ("/lease/leases", "/etcdserverpb.Lease/LeaseLeases"),
    ("/kv/lease/revoke", "/etcdserverpb.Lease/LeaseRevoke"),
    ("/kv/lease/timetolive", "/etcdserverpb.Lease/LeaseTimeToLive"),
    ("/kv/lease/leases", "/etcdserverpb.Lease/LeaseLeases"),
    ("/lock/lock", "/v3lockpb.Lock/Lock"),
    ("/lock/unlock", "/v3lockpb.Lock/Unlock"),
    ("/election/campaign", "/v3electionpb.Election/Campaign"),
    ("/election/proclaim", "/v3electionpb.Election/Proclaim"),
    ("/election/leader", "/v3electionpb.Election/Leader"),
    ("/election/observe", "/v3electionpb.Election/Observe"),
    ("/election/resign", "/v3electionpb.Election/Resign"),
    ("/cluster/member/add", "/etcdserverpb.Cluster/MemberAdd"),
    ("/cluster/member/remove", "/etcdserverpb.Cluster/MemberRemove"),
    ("/cluster/member/update", "/etcdserverpb.Cluster/MemberUpdate"),
    ("/cluster/member/list", "/etcdserverpb.Cluster/MemberList"),
    ("/cluster/member/promote", "/etcdserverpb.Cluster/MemberPromote"),
    ("/maintenance/alarm", "/etcdserverpb.Maintenance/Alarm"),
    ("/maintenance/status", "/etcdserverpb.Maintenance/Status"),
    ("/maintenance/defragment", "/etcdserverpb.Maintenance/Defragment"),
    ("/maintenance/hash", "/etcdserverpb.Maintenance/Hash"),
    ("/maintenance/hashkv", "/etcdserverpb.Maintenance/HashKV"),
    ("/maintenance/snapshot", "/etcdserverpb.Maintenance/Snapshot"),
    ("/maintenance/transfer-leadership", "/etcdserverpb.Maintenance/MoveLeader"),
    ("/maintenance/downgrade", "/etcdserverpb.Maintenance/Downgrade"),
    ("/auth/authenticate", "/etcdserverpb.Auth/Authenticate"),
    ("/auth/enable", "/etcdserverpb.Auth/AuthEnable"),
    ("/auth/disable", "/etcdserverpb.Auth/AuthDisable"),
    ("/auth/status", "/etcdserverpb.Auth/AuthStatus"),
    ("/auth/user/add", "/etcdserverpb.Auth/UserAdd"),
    ("/auth/user/get", "/etcdserverpb.Auth/UserGet"),
    ("/auth/user/list", "/etcdserverpb.Auth/UserList"),
    ("/auth/user/delete", "/etcdserverpb.Auth/UserDelete"),
    ("/auth/user/changepw", "/etcdserverpb.Auth/UserChangePassword"),
    ("/auth/user/grant", "/etcdserverpb.Auth/UserGrantRole"),
    ("/auth/user/revoke", "/etcdserverpb.Auth/UserRevokeRole"),
    ("/auth/role/add", "/etcdserverpb.Auth/RoleAdd"),
    ("/auth/role/get", "/etcdserverpb.Auth/RoleGet"),
    ("/auth/role/list", "/etcdserverpb.Auth/RoleList"),
    ("/auth/role/delete", "/etcdserverpb.Auth/RoleDelete"),
    ("/auth/role/grant", "/etcdserverpb.Auth/RoleGrantPermission"),
    ("/auth/role/revoke", "/etcdserverpb.Auth/RoleRevokePermission"),
];

/// The descriptors of the methods, in the order of [`METHODS`].
static DESCRIPTORS: LazyLock<Vec<Method>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(detcd_api::DESCRIPTORS).unwrap_or_default();
    let method = |(path, method): &(&'static str, &'static str)| {
        let (service, name) = method.strip_prefix('/')?.split_once('/')?;
        let service = pool.get_service_by_name(service)?;
        let descriptor = service.methods().find(|known| known.name() == name)?;
        Some(Method { path, method, descriptor })
    };
    METHODS.iter().filter_map(method).collect()
});

/// A method that the gateway can call.
#[derive(Debug)]
pub(super) struct Method {
    /// The path below `/v3`, such as `/kv/range`.
    path: &'static str,
    /// The path of the gRPC method.
    method: &'static str,
    descriptor: MethodDescriptor,
}

pub(super) fn find(path: &str) -> Option<&'static Method> {
    let path = path.strip_prefix("/v3beta").or_else(|| path.strip_prefix("/v3"))?;
    DESCRIPTORS.iter().find(|method| method.path == path)
}

impl Method {
    pub(super) fn path(&self) -> PathAndQuery {
        PathAndQuery::from_static(self.method)
    }

    /// Whether the response is a stream.
    pub(super) fn is_stream(&self) -> bool {
        self.descriptor.is_server_streaming()
    }

    /// Whether the request is a stream.
    pub(super) fn takes_stream(&self) -> bool {
        self.descriptor.is_client_streaming()
    }

    pub(super) fn output(&self) -> MessageDescriptor {
        self.descriptor.output()
    }

    /// Reads the first request in `json`.
    pub(super) fn read(&self, json: &[u8]) -> Result<DynamicMessage, Status> {
        json::read(&self.descriptor.input(), json).map_err(Status::invalid_argument)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_leads_to_a_method_of_the_api() {
        assert_eq!(DESCRIPTORS.len(), METHODS.len());
        for (path, method) in METHODS {
            for prefix in ["/v3", "/v3beta"] {
                let found = find(&format!("{prefix}{path}")).map(Method::path);
                assert_eq!(found, Some(PathAndQuery::from_static(method)), "{prefix}{path}");
            }
        }
    }

    #[test]
    fn only_exact_paths_are_known() {
        for unknown in ["/v3/kv/range/", "/v3/kv", "/v3/", "/v3alpha/kv/range", "/kv/range", ""] {
            assert!(find(unknown).is_none(), "{unknown}");
        }
    }
}
