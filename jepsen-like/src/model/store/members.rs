//! The rules of members. The model takes each membership from the log, because a change takes Raft several entries.

use std::sync::Arc;

use detcd_api::Error;
use detcd_api::etcdserverpb::{Member, MemberListResponse, MemberRemoveRequest};

use super::reply::{Answer, any, refuse, reply, same, sorted, when};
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

    /// A new voter is listed as one before it has a vote, so only the role of voters is known.
    pub(super) fn member_list(&self, command: &Command) -> Answer {
        refuse([self.tables.accounts.needs_user(&command.by)])?;
        let members = self.tables.members.clone();
        if members.is_empty() {
            return Ok(any());
        }
        reply(move |given: MemberListResponse| {
            let ids = sorted(given.members.iter().map(|it| it.id));
            // As in etcd, the gRPC proxy lists itself instead, with no ids.
            if ids == [0] && given.header == Some(Default::default()) {
                return Ok(());
            }
            same("the list of members", &Vec::from_iter(members.keys().copied()), &ids)?;
            let demoted = given.members.iter().find(|it| it.is_learner && members[&it.id]);
            same("the voter that is listed as a learner", &None, &demoted.map(|it| it.id))
        })
    }

    pub(super) fn call_about_member(&self, command: &Command) -> Answer {
        // The other requests have the same number for this field.
        let MemberRemoveRequest { id } = command.request();
        let members = &self.tables.members;
        let is_unknown = !members.is_empty() && !members.contains_key(&id);
        let needs_root = self.tables.accounts.needs_root(&command.by);
        refuse([needs_root, when(is_unknown, Error::MemberNotFound)]).map(|()| any())
    }
}
