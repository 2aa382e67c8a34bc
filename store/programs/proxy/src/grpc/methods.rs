//! The methods that the proxy forwards.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MethodDescriptor};

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
pub(super) const PUT: &str = "/etcdserverpb.KV/Put";
pub(super) const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(super) const LEASE_GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
pub(super) const LEASE_REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
pub(super) const LEASE_KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub(super) const MEMBER_LIST: &str = "/etcdserverpb.Cluster/MemberList";
pub(super) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub(super) const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
pub(super) const LOCK: &str = "/v3lockpb.Lock/Lock";
pub(super) const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";
pub(super) const OBSERVE: &str = "/v3electionpb.Election/Observe";
pub(super) const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

const PACKAGES: [&str; 4] = ["etcdserverpb", "v3lockpb", "v3electionpb", "grpc.health.v1"];

static BY_PATH: LazyLock<BTreeMap<String, MethodDescriptor>> = LazyLock::new(|| {
    let pool =
        DescriptorPool::decode(detcd_api::DESCRIPTORS).expect("the descriptors are generated");
    let mut by_path = BTreeMap::new();
    for service in pool.services().filter(|service| PACKAGES.contains(&service.package_name())) {
        for method in service.methods() {
            by_path.insert(format!("/{}/{}", service.full_name(), method.name()), method);
        }
    }
    by_path
});

#[derive(Clone, Copy)]
pub(super) struct Method {
    pub(super) path: &'static str,
    pub(super) descriptor: &'static MethodDescriptor,
}

/// Looks up a method by its gRPC path. Unknown methods are not forwarded: the proxy could not add the `--namespace`
/// prefix to their keys.
pub(super) fn find(path: &str) -> Option<Method> {
    BY_PATH.get_key_value(path).map(|(path, descriptor)| Method { path, descriptor })
}

/// Whether the method changes neither keys nor permissions, and may be executed twice.
pub(super) fn is_repeatable(path: &str) -> bool {
    const NAMES: [&str; 17] = [
        "Range",
        "LeaseKeepAlive",
        "LeaseTimeToLive",
        "LeaseLeases",
        "MemberList",
        "Status",
        "Hash",
        "HashKV",
        "Authenticate",
        "AuthStatus",
        "UserGet",
        "UserList",
        "RoleGet",
        "RoleList",
        "Leader",
        "Check",
        "List",
    ];
    path.rsplit_once('/').is_some_and(|(_, name)| NAMES.contains(&name))
}
