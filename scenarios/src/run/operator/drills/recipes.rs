//! The drill that runs an election and a lock while the history is compacted at random moments.

use detcd_api::Client;
use detcd_api::etcdserverpb::{CompactionRequest, LeaseRevokeRequest, PutRequest};
use detcd_api::v3electionpb::*;
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use detcd_node::grpc::Channel;
use futures_util::future::join;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::Streaming;

use super::leases::grant;
use super::requests::{accepted, answer, next_message};
use super::{Instructor, PATIENCE, POLL};
use crate::run::operator::mistakes::{Checked, Trouble, insist, require};

impl Instructor {
    /// A waiting client succeeds the owner when the owner gives up or loses its lease, and not before.
    pub(super) async fn recipes(&mut self) -> Checked {
        if self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        let client = self.connect(member).await?;
        let leases =
            [grant(&client, 10 * PATIENCE).await?.0, grant(&client, 10 * PATIENCE).await?.0];
        let result = match self.dice.percent(50) {
            true => self.election(&client, leases).await,
            false => self.lock(&client, leases).await,
        };
        for id in leases {
            // The first lease may be revoked already.
            let _ = answer(client.lease().lease_revoke(LeaseRevokeRequest { id })).await;
        }
        result
    }

    async fn election(&mut self, client: &Client<Channel>, [first, second]: [i64; 2]) -> Checked {
        let (mut election, mut rival) = (client.election(), client.election());
        let campaign = |lease, value: &'static str| CampaignRequest {
            name: "drilled".into(),
            lease,
            value: value.into(),
        };
        let leader =
            accepted("a campaign", answer(election.campaign(campaign(first, "first"))).await)?
                .leader;
        self.maybe_compact(client).await?;
        let observe = election.observe(LeaderRequest { name: "drilled".into() });
        let mut observed = accepted("observing", answer(observe).await)?;
        expect(&mut observed, "first").await?;
        let proclaim =
            |value: &'static str| ProclaimRequest { leader: leader.clone(), value: value.into() };
        let handing_over = async {
            self.maybe_compact(client).await?;
            accepted("a proclamation", answer(election.proclaim(proclaim("still first"))).await)?;
            expect(&mut observed, "still first").await?;
            self.maybe_compact(client).await?;
            match self.dice.percent(50) {
                true => accepted(
                    "a resignation",
                    answer(election.resign(ResignRequest { leader: leader.clone() })).await,
                )
                .map(drop),
                false => revoke(client, first).await,
            }
        };
        let (won, handed_over) =
            join(answer(rival.campaign(campaign(second, "second"))), handing_over).await;
        handed_over?;
        accepted("the second campaign", won)?;
        expect(&mut observed, "second").await?;
        insist(answer(election.proclaim(proclaim("deposed"))).await.is_err(), || {
            "a deposed leader can proclaim".to_owned()
        })
    }

    async fn lock(&mut self, client: &Client<Channel>, [first, second]: [i64; 2]) -> Checked {
        let (mut locks, mut rival) = (client.lock(), client.lock());
        let lock = |lease| LockRequest { name: "drilled".into(), lease };
        let key = accepted("a lock", answer(locks.lock(lock(first))).await)?.key;
        let handing_over = async {
            self.maybe_compact(client).await?;
            let held_at = self.maybe_compact(client).await?;
            match self.dice.percent(50) {
                true => accepted("an unlock", answer(locks.unlock(UnlockRequest { key })).await)
                    .map(drop)?,
                false => revoke(client, first).await?,
            }
            Ok(held_at)
        };
        let (won, held_at) = join(answer(rival.lock(lock(second))), handing_over).await;
        let (held_at, won_at) =
            (held_at?, accepted("the second lock", won)?.header.unwrap_or_default().revision);
        insist(won_at > held_at, || "two clients hold the lock".to_owned())
    }

    /// Writes another key, and returns that revision.
    async fn maybe_compact(&mut self, client: &Client<Channel>) -> Checked<i64> {
        // As in etcd, a compaction may end a call that is just starting to watch.
        SimRuntime::sleep(10 * POLL).await;
        let (mut kv, mut revision) = (client.kv(), 0);
        for _ in 0..2 {
            let put = accepted("a put", answer(kv.put(PutRequest::new("other", ""))).await)?;
            revision = put.header.unwrap_or_default().revision;
        }
        if self.dice.percent(60) {
            accepted(
                "a compaction",
                answer(kv.compact(CompactionRequest { revision, physical: false })).await,
            )?;
        }
        Ok(revision)
    }
}

async fn revoke(client: &Client<Channel>, id: i64) -> Checked {
    accepted("a revocation", answer(client.lease().lease_revoke(LeaseRevokeRequest { id })).await)
        .map(drop)
}

async fn expect(observed: &mut Streaming<LeaderResponse>, value: &str) -> Checked {
    let kv = accepted("observing", next_message(observed).await)?.and_then(|it| it.kv);
    require(kv.as_ref().is_some_and(|kv| kv.value == value), || {
        format!("the observer gets {kv:?} instead of {value:?}")
    })
}
