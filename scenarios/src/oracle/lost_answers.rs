//! Helps to find out whether a request whose answer was lost has taken effect.

use bytes::Bytes;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use prost::Message;

use super::{Exchange, Oracle};

impl Oracle {
    /// The oracle after a request has taken effect. `None` if the request changes nothing, or if only its answer tells
    /// the effect.
    pub(crate) fn after(&self, method: &str, request: &[u8], user: Option<&str>) -> Option<Self> {
        let lacks_id = || LeaseGrantRequest::decode(request).is_ok_and(|it| it.id == 0);
        if !self.knows(method, request, user) || (method == "LeaseGrant" && lacks_id()) {
            return None;
        }
        let (mut after, answer) = (self.clone(), Ok(Bytes::new()));
        // Each rule applies its request before it rejects this empty answer.
        let _ =
            after.check(&Exchange { method, user, request, answer: &answer, is_proxied: false });
        let outline = |it: &Self| {
            (it.revision(), it.compacted(), it.auth_state(), it.leases.len(), it.full_members.len())
        };
        (outline(&after) != outline(self)).then_some(after)
    }

    /// Whether root can still read the whole state.
    pub(crate) fn admits_root(&self) -> bool {
        !self.accounts.is_enabled || self.password("root").is_some()
    }

    /// The methods and requests with which root reads the whole state.
    pub(crate) fn inventory(&self) -> Vec<(&'static str, Vec<u8>)> {
        let alarms = AlarmRequest {
            action: AlarmAction::Get.into(),
            member_id: 1,
            alarm: AlarmType::Nospace.into(),
        };
        let mut reads = vec![("AuthStatus", Vec::new()), ("Alarm", alarms.encode_to_vec())];
        reads.extend(["LeaseLeases", "UserList", "RoleList", "Hash"].map(|it| (it, Vec::new())));
        for revision in [0, self.compacted() - 1, self.compacted()] {
            reads.push(("Range", RangeRequest { revision, ..RangeRequest::all() }.encode_to_vec()));
        }
        for id in self.leases.keys().copied() {
            reads.push((
                "LeaseTimeToLive",
                LeaseTimeToLiveRequest { id, keys: true }.encode_to_vec(),
            ));
        }
        for name in self.accounts.user_names().cloned() {
            reads.push(("UserGet", AuthUserGetRequest { name }.encode_to_vec()));
        }
        for role in self.accounts.role_names().cloned() {
            reads.push(("RoleGet", AuthRoleGetRequest { role }.encode_to_vec()));
        }
        reads
    }
}
