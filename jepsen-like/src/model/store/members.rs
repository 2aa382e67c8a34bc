//! The rules of members. The model takes each membership from the log, because a change takes Raft several entries.

use std::sync::Arc;

use detcd_api::etcdserverpb::{Member, MemberListResponse, MemberRemoveRequest, ResponseHeader};

use super::reply::{Answer, any, refuse, reply, same, sorted};
use super::{Command, Store};

pub(super) const CONF_CHANGE: &str = "ConfChange";

impl Command {
    /// A log entry that leaves the cluster with these members.
    pub fn conf_change(members: Vec<Member>) -> Self {
        Self::of_cluster(CONF_CHANGE, &MemberListResponse { header: None, members })
    }
}

impl Store {
    pub(super) fn conf_change(&mut self, command: &Command) -> Answer {
        let MemberListResponse { members, .. } = command.request();
        self.tables.members = Arc::new(members.iter().map(|it| (it.id, !it.is_learner)).collect());
        Ok(any())
    }

    /// Accepts a learner in either role, because a new voter is a Raft learner until it has caught up.
    pub(super) fn member_list(&self, command: &Command) -> Answer {
        refuse([self.tables.accounts.needs_user(&command.by)])?;
        let members = self.tables.members.clone();
        if members.is_empty() {
            return Ok(any());
        }
        reply(move |given: MemberListResponse| {
            if is_from_proxy(given.header.as_ref()) {
                return Ok(());
            }
            let ids = sorted(given.members.iter().map(|it| it.id));
            same("the list of members", &Vec::from_iter(members.keys().copied()), &ids)?;
            let demoted = given.members.iter().find(|it| it.is_learner && members[&it.id]);
            same("the voter that is listed as a learner", &None, &demoted.map(|it| it.id))
        })
    }

    pub(super) fn call_about_member(&self, command: &Command) -> Answer {
        // Each request that names a member has the id in protobuf field 1, so this type decodes them all.
        let MemberRemoveRequest { id } = command.request();
        refuse([self.tables.accounts.needs_root(&command.by)])?;
        let is_known = self.tables.members.is_empty() || self.tables.members.contains_key(&id);
        // This rejects a success instead of predicting an error. With a predicted error, the checker would accept
        // any error, even a wrong `PermissionDenied`.
        Ok(Box::new(move |_| is_known.then_some(()).ok_or(format!("there is no member {id}"))))
    }
}

/// As in etcd, the gRPC proxy answers `MemberList` with its own address and an empty header.
pub(crate) fn is_from_proxy(header: Option<&ResponseHeader>) -> bool {
    header == Some(&ResponseHeader::default())
}
