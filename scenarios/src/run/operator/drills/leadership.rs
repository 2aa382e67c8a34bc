//! The drills in which a member gains or loses a leader.

use detcd_api::Error;
use detcd_api::etcdserverpb::{MoveLeaderRequest, StatusRequest, WatchRequest};
use futures_util::stream;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::requests::answer;
use super::{Instructor, within};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};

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
        let (limit, members) = (self.election_timeout * 3 / 4, &self.members);
        let is_replaced = within(limit, || members.leader().is_some()).await;
        require(is_replaced, || {
            format!("no member leads {} after the leader's death", seconds(limit))
        })
    }

    /// The other members vote for the target although they have just heard from the leader.
    pub(super) async fn transfer(&mut self) -> Checked {
        let leader = self.leader_among(2)?;
        let followers: Vec<usize> = self.members.all().filter(|it| *it != leader).collect();
        let target = *self.dice.pick(&followers);
        let target_id = self.members.id(target).ok_or(Trouble::Unsuitable)?;
        let (mut client, limit) =
            (self.connect(leader).await?.maintenance(), self.election_timeout / 4);
        let moved =
            SimRuntime::timeout(limit, client.move_leader(MoveLeaderRequest { target_id })).await;
        require(matches!(moved, Ok(Ok(_))) && self.members.leader() == Some(target), || {
            format!("member {target} does not lead within {}", seconds(limit))
        })
    }

    /// A member without a quorum ends the streams that require a leader, and reports none.
    pub(super) async fn isolation(&mut self) -> Checked {
        self.leader_among(2)?;
        let member = self.any_member();
        let client = self.connect(member).await?;
        let mut request = Request::new(stream::pending::<WatchRequest>());
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        let watch = answer(client.watch().watch(request)).await;
        let refused = |_| Trouble::Violation(format!("member {member} refuses a watch"));
        let mut responses = watch.map_err(refused)?;

        self.members.cluster.isolate(member);
        // The member waits two election timeouts for its leader, and three more for another one.
        let limit = self.election_timeout * 6;
        let ended = SimRuntime::timeout(limit, responses.message()).await;
        let error = ended.ok().and_then(|ended| Error::from_status(&ended.err()?));
        require(error == Some(Error::NoLeader), || {
            format!("a watch on member {member} does not lose its leader within {}", seconds(limit))
        })?;
        let status = answer(client.maintenance().status(StatusRequest {})).await;
        require(status.is_ok_and(|status| status.leader == 0), || {
            format!("the status of member {member} does not show that it has no leader")
        })
    }
}
