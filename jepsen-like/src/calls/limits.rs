//! Keeps random requests from wrecking the cluster for its other clients.

use detcd_api::etcdserverpb::AlarmType;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use prost_reflect::{DynamicMessage, MethodDescriptor, Value};

use crate::workload::is_locker_name;

/// No client is granted a lease with this id. Clients use the numbers of their operations as ids, which are far lower.
const ABSENT_LEASE: i64 = 404 << 40;

/// What the callers may do. Root always keeps its password and its role.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// Whether they may disable authentication.
    pub may_disable_auth: bool,
    /// Whether they may raise NOSPACE.
    pub may_raise_alarms: bool,
    /// Whether they may write over a thousand keys or two megabytes at once.
    pub may_write_in_bulk: bool,
    /// Whether they may wait for a lock or an election.
    pub may_take_locks: bool,
    /// Whether their endpoints serve the health pages of members.
    pub may_check_health: bool,
    /// In seconds.
    pub ttl_min: i64,
}

impl Limits {
    /// Edits a request until it is harmless. Returns false if it must not be sent.
    pub(super) fn admit(self, method: &MethodDescriptor, request: &mut DynamicMessage) -> bool {
        let text =
            |field| request.get_field_by_name(field).and_then(|it| it.as_str().map(String::from));
        let [name, role] = ["name", "role"].map(|field| text(field).as_deref() == Some("root"));
        match (method.parent_service().name(), method.name()) {
            (_, "UserAdd" | "UserChangePassword") => return !name,
            // While authentication is enabled, the store must refuse these.
            (_, "UserDelete") => return !(name && self.may_disable_auth),
            (_, "RoleDelete") => return !(role && self.may_disable_auth),
            (_, "UserRevokeRole") => return !(name && role && self.may_disable_auth),
            (_, "AuthDisable") => return self.may_disable_auth,
            (_, "Alarm") => return self.admit_alarm(request),
            (_, "Downgrade") => request.clear_field_by_name("action"),
            (_, "LeaseGrant") => {
                let ttl = request.get_field_by_name_mut("TTL").and_then(Value::as_i64_mut);
                ttl.into_iter().for_each(|ttl| *ttl = self.ttl_min.max(*ttl));
            }
            (_, "Lock" | "Campaign") => {
                // A locker's history assumes that its own call creates its key. An absent lease makes the call fail.
                let name = request.get_field_by_name("name").and_then(|it| it.as_bytes().cloned());
                let may_wait = self.may_take_locks && !name.is_some_and(|it| is_locker_name(&it));
                if !may_wait {
                    request.clear_field_by_name("lease");
                }
                name_lease(request);
            }
            (_, "Proclaim" | "Resign") if request.has_field_by_name("leader") => {
                let leader =
                    request.get_field_by_name_mut("leader").and_then(Value::as_message_mut);
                leader.into_iter().for_each(name_lease);
            }
            _ => {}
        }
        true
    }

    fn admit_alarm(self, request: &mut DynamicMessage) -> bool {
        let action = request.get_field_by_name("action").and_then(|it| it.as_enum_number());
        let action = action.and_then(|it| AlarmAction::try_from(it).ok());
        if action != Some(AlarmAction::Get) {
            request.set_field_by_name("alarm", Value::EnumNumber(AlarmType::Nospace.into()));
        }
        let kind = request.get_field_by_name("alarm").and_then(|it| it.as_enum_number());
        let is_defined = kind.is_some_and(|it| AlarmType::try_from(it).is_ok());
        match action {
            Some(AlarmAction::Get) => is_defined,
            Some(_) => self.may_raise_alarms && request.has_field_by_name("memberID"),
            None => false,
        }
    }
}

/// Replaces lease 0 by an absent lease. For 0, the server would grant a lease that the history does not know.
fn name_lease(message: &mut DynamicMessage) {
    if !message.has_field_by_name("lease") {
        message.set_field_by_name("lease", Value::I64(ABSENT_LEASE));
    }
}
