//! The drill that adds a member as the manual describes.

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::requests::{HEALTH_INTERVAL, accepted, answer, refused, urls};
use super::{Instructor, within};
use crate::run::cluster::roster;
use crate::run::operator::mistakes::{Checked, require};

impl Instructor {
    /// The operator may mistype the URL, and correct it before the start. A learner serves only after its promotion.
    pub(super) async fn newcomer(&mut self) -> Checked {
        let (member, is_learner) = (self.any_member(), self.dice.percent(40));
        SimRuntime::sleep(HEALTH_INTERVAL + 4 * self.plan.election_timeout).await;
        let mut cluster = self.connect(member).await?.cluster();
        let newcomer = self.members.cluster.newcomer();
        let (right, is_mistyped) = (vec![newcomer.peer_url.clone()], self.dice.percent(60));
        let add = MemberAddRequest {
            peer_ur_ls: if is_mistyped { urls(1) } else { right.clone() },
            is_learner,
        };
        let added = accepted("adding a member", answer(cluster.member_add(add)).await)?;
        let (id, mut listed) = (added.member.unwrap_or_default().id, added.members);
        if is_mistyped {
            let update = MemberUpdateRequest { id, peer_ur_ls: right };
            listed =
                accepted("changing a URL", answer(cluster.member_update(update)).await)?.members;
        }
        self.members.cluster.note_members(listed.into_iter().map(|it| it.peer_ur_ls).collect());
        roster::join(&self.members, &newcomer, id);

        let (new, limit) = (newcomer.member, 20 * self.plan.election_timeout);
        let raft = |member| self.members.cluster.look(member, 0).map(|view| view.raft);
        let goal = raft(member).and_then(|raft| raft.applied);
        let has_caught_up =
            within(limit, || raft(new).is_some_and(|raft| raft.applied > goal)).await;
        require(has_caught_up, || format!("member {new} does not catch up"))?;
        let put = PutRequest::new("newcomer", "");
        if is_learner {
            SimRuntime::sleep(self.plan.election_timeout).await;
            let answered = answer(self.connect(new).await?.kv().put(put.clone())).await;
            refused("a put on a learner", answered, Error::NotSupportedForLearner)?;
            accepted(
                "a promotion",
                answer(cluster.member_promote(MemberPromoteRequest { id })).await,
            )?;
        }
        let votes =
            within(limit, || raft(new).is_some_and(|raft| !raft.learners.contains(&id))).await;
        require(votes, || format!("member {new} does not become a voter"))?;
        self.await_service(new).await?;
        accepted("a put on the new member", answer(self.connect(new).await?.kv().put(put)).await)?;
        let list = MemberListRequest { linearizable: true };
        let listed = accepted("the member list", answer(cluster.member_list(list)).await)?.members;
        let entry = listed.into_iter().find(|it| it.id == id).unwrap_or_default();
        require(
            !entry.name.is_empty() && !entry.client_ur_ls.is_empty() && !entry.is_learner,
            || format!("the list shows member {new} as {entry:?}"),
        )
    }
}
