//! Probes which members are alive and follow this leader.
//!
//! A member that was just killed still looks alive, because its last response is recent. Decisions that need current
//! information, such as membership changes, therefore probe all members first.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::future::join_all;

use super::Raft;
use super::leader_ops::LeaderError;
use super::network::Links;
use super::read_index::{Confirmed, follows, leader_state};

pub(super) struct LivenessProbe<R: Runtime> {
    raft: Raft<R>,
    links: Links<R>,
    member_id: u64,
    /// Timeout of a probe. If a member's process is dead but its host is up, the probe fails sooner because the port is
    /// closed.
    patience: Duration,
}

impl<R: Runtime> Clone for LivenessProbe<R> {
    fn clone(&self) -> Self {
        Self {
            raft: self.raft.clone(),
            links: self.links.clone(),
            member_id: self.member_id,
            patience: self.patience,
        }
    }
}

impl<R: Runtime> LivenessProbe<R> {
    pub(super) fn new(raft: Raft<R>, links: Links<R>, member_id: u64, patience: Duration) -> Self {
        Self { raft, links, member_id, patience }
    }

    /// Probes each of `members` once, and returns those that confirm this leader, plus the leader itself.
    pub(super) async fn call(&self, members: &[u64]) -> Result<BTreeSet<u64>, LeaderError> {
        let leader_state = leader_state(&self.raft).await?;
        let others = members.iter().filter(|member| **member != self.member_id);
        let answers = others.filter_map(|member| {
            let node = leader_state.membership.get_node(member)?.clone();
            let asking = follows::<R>(self.links.clone(), *member, node, leader_state.vote);
            let asked = R::spawn(R::timeout(self.patience, asking));
            Some(async move { (*member, asked.await) })
        });
        let mut present = BTreeSet::from([self.member_id]);
        for (member, answer) in join_all(answers).await {
            match answer {
                Ok(Ok(Confirmed::Yes)) => _ = present.insert(member),
                Ok(Ok(Confirmed::No)) => return Err(LeaderError::NotLeader),
                Ok(Ok(Confirmed::Unknown) | Err(_)) | Err(_) => {}
            }
        }
        Ok(present)
    }
}
