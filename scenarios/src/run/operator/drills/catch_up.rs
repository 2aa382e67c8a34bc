//! The drill that limits the time and the traffic of replication.

use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use futures_util::future::try_join_all;

use super::requests::{accepted, answer};
use super::{Instructor, within};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const PUTS: u64 = 48;
const VALUE_BYTES: u64 = 2_000;
/// The time limit of the follower's restart and catch-up.
const LIMIT: Duration = Duration::from_secs(2);

impl Instructor {
    /// Each value crosses each link about once, and the follower is as quick as before.
    pub(super) async fn catch_up(&mut self) -> Checked {
        let leader = self.leader_among(3)?;
        if self.plan.quota > 0 {
            return Err(Trouble::Unsuitable);
        }
        let follower = *self.dice.pick(&self.followers_of(leader));
        let has_new_leader = self.dice.percent(40);
        let (cluster, network) = (&self.members.cluster, self.members.world.network());
        let (bytes, snapshots) =
            (network.counters().bytes, cluster.observed().snapshots_installed());
        cluster.kill(follower);
        let client = self.connect(leader).await?;
        let put = |_| async {
            let put = PutRequest::new("catch-up", vec![0; VALUE_BYTES as usize]);
            accepted("a put", answer(client.kv().put(put)).await)
        };
        try_join_all((0..PUTS).map(put)).await?;
        let applied = |member| cluster.look(member, 0).and_then(|view| view.raft.applied);
        let goal = applied(leader);
        if has_new_leader {
            // A new leader does not know the follower's log, and no later write helps it to find out.
            cluster.kill(leader);
            cluster.restart(leader);
            self.await_service(leader).await?;
        }
        cluster.restart(follower);
        let has_caught_up = || self.members.all().all(|member| applied(member) >= goal);
        require(within(LIMIT, has_caught_up).await, || {
            format!("member {follower} does not catch up within {}", seconds(LIMIT))
        })?;
        let bytes = network.counters().bytes - bytes;
        // The size of a snapshot depends on the run.
        let is_limited = cluster.observed().snapshots_installed() == snapshots && !has_new_leader;
        let allowed = PUTS * VALUE_BYTES * self.members.count() as u64 * 3 / 2;
        require(!is_limited || bytes <= allowed, || {
            format!("the puts cause {bytes} bytes of traffic, but at most {allowed} are allowed")
        })?;
        self.quick_keys(follower).await
    }
}
