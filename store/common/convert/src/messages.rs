//! Converts between the machine's types and etcd's messages for keys and permissions, without side effects.
//!
//! Responses, watch events and etcd's files use the same messages.

use detcd_api::{authpb, mvccpb};
use detcd_machine::{KeyValue, Permission, PermissionKind};

/// Converts a key-value to its protobuf message. The bytes of the key and the value are shared, not copied.
pub fn key_value(kv: &KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key.clone(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value.clone(),
        lease: kv.lease,
    }
}

pub fn key_value_from(kv: mvccpb::KeyValue) -> KeyValue {
    KeyValue {
        key: kv.key,
        value: kv.value,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    }
}

pub fn permission(permission: &Permission) -> authpb::Permission {
    let kind = match permission.kind {
        PermissionKind::Read => authpb::permission::Type::Read,
        PermissionKind::Write => authpb::permission::Type::Write,
        PermissionKind::ReadWrite => authpb::permission::Type::Readwrite,
    };
    authpb::Permission {
        perm_type: kind.into(),
        key: permission.key.clone(),
        range_end: permission.range_end.clone(),
    }
}

/// Converts a permission from its protobuf message. Returns `None` if the permission type is unknown.
pub fn permission_from(permission: authpb::Permission) -> Option<Permission> {
    let kind = match authpb::permission::Type::try_from(permission.perm_type).ok()? {
        authpb::permission::Type::Read => PermissionKind::Read,
        authpb::permission::Type::Write => PermissionKind::Write,
        authpb::permission::Type::Readwrite => PermissionKind::ReadWrite,
    };
    Some(Permission { kind, key: permission.key, range_end: permission.range_end })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_permission_round_trips_and_an_unknown_kind_is_refused() {
        for kind in [PermissionKind::Read, PermissionKind::Write, PermissionKind::ReadWrite] {
            let given = Permission { kind, key: "k".into(), range_end: "l".into() };
            assert_eq!(permission_from(permission(&given)), Some(given));
        }
        // An unknown permission type must be refused. Falling back to the default, `Read`, would grant unintended
        // access.
        let unknown = authpb::Permission { perm_type: 3, ..authpb::Permission::default() };
        assert_eq!(permission_from(unknown), None);
    }
}
