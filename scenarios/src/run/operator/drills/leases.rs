//! Checks that leases end on time. The lease checker cannot require that, because faults may delay an expiry.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::Status;

use super::requests::{accepted, answer, next_message};
use super::{Instructor, within};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// Longer than the minimum TTL with any election timeout of the swarm.
const TTL: Duration = Duration::from_secs(4);
/// More than the delay of a request in a healthy cluster.
const MARGIN: Duration = Duration::from_millis(50);
/// The leader looks for expired leases twice a second.
const TICK: Duration = Duration::from_millis(500);
/// More leases than the leader revokes in one batch.
const CROWD: usize = 520;

/// Returns the id and the granted TTL.
pub(super) async fn grant(client: &Client<Channel>, ttl: Duration) -> Checked<(i64, Duration)> {
    let request = LeaseGrantRequest { ttl: ttl.as_secs().cast_signed(), id: 0 };
    let granted = accepted("a lease grant", answer(client.lease().lease_grant(request)).await)?;
    Ok((granted.id, Duration::from_secs(granted.ttl.unsigned_abs())))
}

/// Returns whether the lease was renewed.
pub(super) async fn renew(client: &Client<Channel>, id: i64) -> Result<bool, Status> {
    let mut renewals =
        answer(client.lease().lease_keep_alive(stream::iter([LeaseKeepAliveRequest { id }])))
            .await?;
    let renewed = next_message(&mut renewals).await?;
    Ok(renewed.is_some_and(|renewed| renewed.ttl > 0))
}

/// Returns the remaining seconds, or -1 if the lease has ended.
pub(super) async fn time_left(client: &Client<Channel>, id: i64) -> Checked<i64> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    Ok(accepted("the time of a lease", answer(client.lease().lease_time_to_live(request)).await)?
        .ttl)
}

impl Instructor {
    pub(super) async fn leases(&mut self) -> Checked {
        if self.plan.quota > 0 {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        let client = self.connect(member).await?;
        let checkpoints = self.plan.sizes.checkpoint_interval.filter(|_| self.members.count() > 1);
        match (self.dice.below(5), checkpoints) {
            (0, _) => self.many_leases(member, &client).await,
            (1 | 2, Some(interval)) => self.new_leader(&client, interval).await,
            _ => try_join_all((0..8).map(|turn| renew_at_deadline(&client, turn))).await.map(drop),
        }
    }

    async fn many_leases(&self, member: usize, client: &Client<Channel>) -> Checked {
        let leases = || self.members.cluster.look(member, 0).map_or(0, |view| view.leases);
        let before = leases();
        let grants = stream::iter(0..CROWD).map(|_| grant(client, TTL)).buffer_unordered(100);
        let (_, ttl) = grants.try_collect::<Vec<_>>().await?[0];
        // The leases expire during a pause, so that they are due at the same tick.
        let pause = self.plan.election_timeout * 3 / 4;
        SimRuntime::sleep(ttl.saturating_sub(pause * 3 / 4)).await;
        self.members.all().for_each(|member| self.members.host(member).pause());
        SimRuntime::sleep(pause).await;
        self.members.all().for_each(|member| self.members.host(member).resume());
        let limit = 4 * TICK + 4 * self.plan.election_timeout;
        require(within(limit, || leases() <= before).await, || {
            format!(
                "{} of {CROWD} leases outlive their TTL by {}",
                leases() - before,
                seconds(limit)
            )
        })
    }

    /// A new leader continues from the last checkpoint, and adds an election timeout.
    async fn new_leader(&mut self, client: &Client<Channel>, interval: Duration) -> Checked {
        let (id, ttl) = grant(client, Duration::from_secs(600)).await?;
        let lost_at_most =
            interval + TICK + 2 * self.plan.election_timeout + Duration::from_secs(1);
        let waited = lost_at_most + Duration::from_secs(2);
        SimRuntime::sleep(waited).await;
        self.transfer().await?;
        SimRuntime::sleep(TICK).await;
        let left = Duration::from_secs(time_left(client, id).await?.max(0).unsigned_abs());
        accepted("a renewal", renew(client, id).await)?;
        if self.dice.percent(50) {
            self.transfer().await?;
            SimRuntime::sleep(TICK).await;
        }
        let renewed = time_left(client, id).await?;
        require(renewed + 2 >= ttl.as_secs().cast_signed(), || {
            format!("a renewed lease of {} has {renewed} s left under a new leader", seconds(ttl))
        })?;
        accepted(
            "a revocation",
            answer(client.lease().lease_revoke(LeaseRevokeRequest { id })).await,
        )?;
        require((ttl - waited - 4 * TICK..=ttl - waited + lost_at_most).contains(&left), || {
            format!(
                "a lease of {} has {} left after {} and a new leader",
                seconds(ttl),
                seconds(left),
                seconds(waited)
            )
        })
    }
}

/// A renewal just before the deadline gives the lease its whole TTL. A later one fails, even before the revocation.
async fn renew_at_deadline(client: &Client<Channel>, turn: u32) -> Checked {
    SimRuntime::sleep(TICK * turn / 8).await;
    let (id, ttl) = grant(client, TTL).await?;
    let listed =
        accepted("the leases", answer(client.lease().lease_leases(LeaseLeasesRequest {})).await)?;
    require(listed.leases.contains(&LeaseStatus { id }), || {
        "a new lease is not listed".to_owned()
    })?;
    let is_early = turn.is_multiple_of(2);
    SimRuntime::sleep(if is_early { ttl - MARGIN } else { ttl + MARGIN }).await;
    let is_renewed = accepted("a renewal", renew(client, id).await)?;
    require(is_renewed == is_early, || {
        let (result, moment) = if is_early { ("fails", "before") } else { ("succeeds", "after") };
        format!("a renewal {result} {} {moment} the deadline", seconds(MARGIN))
    })?;
    if is_early {
        SimRuntime::sleep(ttl - MARGIN).await;
        require(time_left(client, id).await? >= 0, || "a renewed lease ends early".to_owned())?;
    }
    SimRuntime::sleep(TICK + 3 * MARGIN).await;
    require(time_left(client, id).await? < 0, || {
        format!("a lease outlives its TTL by {}", seconds(TICK))
    })
}
