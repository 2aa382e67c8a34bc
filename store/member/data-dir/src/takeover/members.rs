//! Tracks the membership of the etcd cluster while the membership changes in its log are replayed.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::peer::Membership;
use detcd_api::raftpb::{ConfChange, ConfChangeType};
use detcd_etcd_format::FileMember;
use detcd_etcd_format::log::Voting;
use detcd_machine::MemberAttributes;
use serde::Deserialize;

use crate::raft_records;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Members {
    known: BTreeMap<u64, FileMember>,
    removed: BTreeSet<u64>,
}

#[derive(Deserialize)]
struct Context {
    #[serde(flatten)]
    member: FileMember,
    #[serde(rename = "isPromote", default)]
    is_promotion: bool,
}

impl Members {
    pub(super) fn new(members: Vec<FileMember>, removed: Vec<u64>) -> Self {
        let known = members.into_iter().map(|member| (member.id, member)).collect();
        Self { known, removed: removed.into_iter().collect() }
    }

    /// Adds the names, the client URLs and the removed members from etcd's database. After a restore, the database may
    /// list a current member as removed, because the old cluster had the same ids.
    pub(super) fn complete(&mut self, listed: &[FileMember], removed: &[u64]) {
        for stored in listed {
            if let Some(member) = self.known.get_mut(&stored.id) {
                member.name.clone_from(&stored.name);
                member.client_urls.clone_from(&stored.client_urls);
            }
        }
        self.removed.extend(removed.iter().filter(|id| !self.known.contains_key(id)));
    }

    pub(super) fn list(&self) -> Vec<FileMember> {
        self.known.values().cloned().collect()
    }

    pub(super) fn voting(&self) -> Voting {
        Voting::of(self.known.values())
    }

    pub(super) fn attributes(&self) -> Vec<MemberAttributes> {
        // In etcd, a founder has its name before its first start.
        let started = self.known.values().filter(|member| !member.client_urls.is_empty());
        let attributes = started.map(|member| MemberAttributes {
            id: member.id,
            name: member.name.clone(),
            client_urls: member.client_urls.clone(),
        });
        attributes.collect()
    }

    pub(super) fn removed(&self) -> Vec<u64> {
        self.removed.iter().copied().collect()
    }

    /// Converts the members to a Raft membership. Fails if there are no voters, or if a member has no address.
    pub(super) fn membership(&self) -> Result<Membership, String> {
        let voters = self.known.values().filter(|member| !member.is_learner);
        if let Some(member) = self.known.values().find(|member| member.peer_urls.is_empty()) {
            return Err(format!("no file has the peer URLs of member {:x}", member.id));
        }
        let members = self.known.iter().map(|(id, member)| (*id, &member.peer_urls));
        raft_records::membership(voters.map(|member| member.id).collect(), members)
    }

    /// Applies a membership change. Returns false if etcd would reject the change.
    pub(super) fn apply(&mut self, change: &ConfChange) -> Result<bool, serde_json::Error> {
        let id = change.node_id;
        if self.removed.contains(&id) {
            return Ok(false);
        }
        match change.r#type() {
            ConfChangeType::ConfChangeRemoveNode => {
                let was_known = self.known.remove(&id).is_some();
                if was_known {
                    self.removed.insert(id);
                }
                Ok(was_known)
            }
            ConfChangeType::ConfChangeUpdateNode => {
                let member: FileMember = serde_json::from_slice(&change.context)?;
                if self.is_used(&member.peer_urls, id) {
                    return Ok(false);
                }
                let Some(known) = self.known.get_mut(&id) else { return Ok(false) };
                known.peer_urls = member.peer_urls;
                Ok(true)
            }
            ConfChangeType::ConfChangeAddNode | ConfChangeType::ConfChangeAddLearnerNode => {
                let Context { member, is_promotion } = serde_json::from_slice(&change.context)?;
                if is_promotion {
                    let learner = self.known.get_mut(&id).filter(|known| known.is_learner);
                    let Some(learner) = learner else { return Ok(false) };
                    learner.is_learner = false;
                    return Ok(true);
                }
                if self.known.contains_key(&id) || self.is_used(&member.peer_urls, id) {
                    return Ok(false);
                }
                self.known.insert(id, member);
                Ok(true)
            }
        }
    }

    /// Whether another member has one of these URLs.
    fn is_used(&self, urls: &[String], id: u64) -> bool {
        let others = self.known.values().filter(|member| member.id != id);
        others.flat_map(|member| &member.peer_urls).any(|url| urls.contains(url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, is_learner: bool) -> FileMember {
        let peer_urls = vec![format!("http://m{id}:2380")];
        FileMember { id, peer_urls, is_learner, ..FileMember::default() }
    }

    fn change(kind: ConfChangeType, node_id: u64, context: &str) -> ConfChange {
        let context = context.to_owned().into();
        ConfChange { r#type: kind.into(), node_id, context, ..ConfChange::default() }
    }

    fn voters(members: &Members) -> Vec<u64> {
        members.membership().expect("there is a voter").configs.remove(0).ids
    }

    #[test]
    fn changes_have_etcds_effects_and_conditions() {
        use ConfChangeType::{
            ConfChangeAddLearnerNode as AddLearner, ConfChangeAddNode as Add,
            ConfChangeRemoveNode as Remove, ConfChangeUpdateNode as Update,
        };
        let mut members = Members::new(vec![member(1, false), member(2, false)], vec![9]);
        let learner =
            r#"{"id":3,"peerURLs":["http://m3:2380"],"isLearner":true,"isPromote":false}"#;
        let promotion = r#"{"id":3,"peerURLs":null,"isPromote":true}"#;
        let twin = r#"{"id":4,"peerURLs":["http://m1:2380"]}"#;
        let moved = r#"{"id":2,"peerURLs":["http://new:2380"]}"#;
        for (kind, id, context, is_done) in [
            (AddLearner, 3, learner, true),
            (AddLearner, 3, learner, false),
            (Add, 3, promotion, true),
            (Add, 3, promotion, false),
            (Add, 4, twin, false),
            (Add, 9, learner, false),
            (Update, 2, moved, true),
            (Update, 4, moved, false),
            (Remove, 1, "", true),
            (Remove, 1, "", false),
            (Remove, 5, "", false),
        ] {
            let applied = members.apply(&change(kind, id, context)).expect("it decodes");
            assert_eq!(applied, is_done, "{kind:?} {id}");
        }
        assert_eq!(voters(&members), [2, 3]);
        assert_eq!(members.removed(), [1, 9]);
        assert_eq!(members.known[&2].peer_urls, ["http://new:2380"]);
    }
}
