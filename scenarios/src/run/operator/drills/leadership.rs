//! The drills in which a member gains or loses a leader.

use detcd_api::Error;
use detcd_api::etcdserverpb::MoveLeaderRequest;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::requests::{accepted, answer, refused};
use super::{Instructor, within};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// The maximum number of connection attempts to a dead peer, per member and heartbeat interval.
const DIALS_PER_HEARTBEAT: u64 = 3;

impl Instructor {
    /// Returns the leader of a cluster that has at least this many members.
    pub(super) fn leader_among(&self, members: usize) -> Checked<usize> {
        if self.members.count() < members {
            return Err(Trouble::Unsuitable);
        }
        self.members.leader().ok_or_else(|| Trouble::Violation("there is no leader".to_owned()))
    }

    /// The followers replace a dead leader before their election timers would fire.
    pub(super) async fn failover(&mut self) -> Checked {
        self.members.cluster.kill(self.leader_among(3)?);
        let (limit, members) = (self.plan.election_timeout * 3 / 4, &self.members);
        let is_replaced = within(limit, || members.leader().is_some()).await;
        require(is_replaced, || {
            format!("no member leads {} after the leader's death", seconds(limit))
        })
    }

    /// The other members vote for the target although they have just heard from the leader.
    pub(super) async fn transfer(&mut self) -> Checked {
        let leader = self.leader_among(2)?;
        let followers = self.followers_of(leader);
        let target = *self.dice.pick(&followers);
        let target_id = self.members.id(target).ok_or(Trouble::Unsuitable)?;
        let (mut client, limit) =
            (self.connect(leader).await?.maintenance(), self.plan.election_timeout / 4);
        let moved = answer(client.move_leader(MoveLeaderRequest { target_id: !target_id })).await;
        refused("a transfer to an unknown member", moved, Error::BadLeaderTransferee)?;
        let own_id = self.members.id(leader).ok_or(Trouble::Unsuitable)?;
        let moved = answer(client.move_leader(MoveLeaderRequest { target_id: own_id })).await;
        accepted("a transfer to the leader", moved)?;
        self.quick_keys(leader).await?;
        let mut follower = self.connect(target).await?.maintenance();
        let moved = answer(follower.move_leader(MoveLeaderRequest { target_id })).await;
        refused("a transfer by a follower", moved, Error::NotLeader)?;
        let moved =
            SimRuntime::timeout(limit, client.move_leader(MoveLeaderRequest { target_id })).await;
        require(matches!(moved, Ok(Ok(_))) && self.members.leader() == Some(target), || {
            format!("member {target} does not lead within {}", seconds(limit))
        })
    }

    /// No follower deposes a leader that still reaches a quorum.
    pub(super) async fn flaky_links(&mut self) -> Checked {
        let (leader, timeout) = (self.leader_among(3)?, self.plan.election_timeout);
        let (cluster, followers) = (&self.members.cluster, self.followers_of(leader));
        let term = || cluster.look(leader, 0).map(|view| view.raft.term);
        let (before, victim) = (term(), *self.dice.pick(&followers));
        followers.iter().for_each(|follower| cluster.reset_connections(leader, *follower));
        SimRuntime::sleep(timeout).await;
        cluster.cut(leader, victim);
        if self.dice.percent(50) {
            cluster.cut(victim, leader);
        }
        SimRuntime::sleep(timeout * 5).await;
        cluster.heal_all();
        cluster.reset_connections(leader, victim);
        SimRuntime::sleep(timeout).await;
        require(term() == before && self.members.leader() == Some(leader), || {
            format!("member {leader} loses its term, although it always reached a quorum")
        })
    }

    /// The survivors wait without flooding the network, and the cluster serves soon after the restart.
    pub(super) async fn outage(&mut self) -> Checked {
        let (leader, timeout) = (self.leader_among(1)?, self.plan.election_timeout);
        let (members, count) = (&self.members, self.members.count());
        let mut dead = self.followers_of(leader);
        dead.truncate((count - 1) / 2);
        dead.push(leader);
        dead.iter().for_each(|member| members.cluster.kill(*member));
        let dials = || members.world.network().dials();
        let before = dials();
        SimRuntime::sleep(timeout * 4).await;
        let (dials, links) = (dials() - before, (count - dead.len()) * dead.len());
        let allowed = DIALS_PER_HEARTBEAT * self.heartbeats_in(timeout * 4) * links as u64;
        require(dials <= allowed, || {
            format!("the survivors dial {dials} times, but at most {allowed} are allowed")
        })?;
        dead.iter().for_each(|member| members.cluster.restart(*member));
        let limit = timeout * 4;
        require(within(limit, || members.leader().is_some()).await, || {
            format!("no member leads {} after the restart", seconds(limit))
        })
    }
}
