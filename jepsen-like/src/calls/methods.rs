//! The methods of the client API, from the protobuf descriptors.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MethodDescriptor};

pub static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(detcd_api::DESCRIPTORS).expect("the descriptors are generated")
});

pub static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let services = POOL.services().filter(|it| it.package_name() != "detcd.peer.v1");
    services.flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
});

/// # Panics
///
/// If the API has no such method.
pub fn named(name: &str) -> &'static MethodDescriptor {
    METHODS.iter().find(|method| method.name() == name).expect("the API has this method")
}

/// The method with this gRPC path.
pub fn at(path: &str) -> Option<&'static MethodDescriptor> {
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    METHODS.iter().find(|it| it.name() == name && it.parent_service().full_name() == service)
}

pub fn grpc_path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// The path in etcd's JSON gateway. `None` if only gRPC has the method.
pub fn json_path(method: &MethodDescriptor) -> Option<String> {
    let (service, name) = (method.parent_service().name().to_lowercase(), method.name());
    let tail = match name {
        "RangeStream" | "Check" | "List" => return None,
        "Watch" => return (service == "watch").then(|| "/v3/watch".to_owned()),
        "Compact" => "compaction",
        "MoveLeader" => "transfer-leadership",
        "UserChangePassword" => "user/changepw",
        "UserGrantRole" => "user/grant",
        "UserRevokeRole" => "user/revoke",
        "RoleGrantPermission" => "role/grant",
        "RoleRevokePermission" => "role/revoke",
        "Authenticate" => name,
        _ => name.strip_prefix("Lease").or(name.strip_prefix("Auth")).unwrap_or(name),
    };
    let group = |group: &str| Some(format!("{group}/{}", tail.strip_prefix(group)?));
    let tail = ["Member", "User", "Role"].into_iter().find_map(group).unwrap_or(tail.to_owned());
    Some(format!("/v3/{service}/{}", tail.to_lowercase()))
}
