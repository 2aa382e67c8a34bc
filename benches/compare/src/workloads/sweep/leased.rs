//! Leases, and the locks and elections that build on them.

use std::cell::Cell;

use bytes::Bytes;
use detcd_api::etcdserverpb::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use detcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderRequest, LeaderResponse, ProclaimRequest,
    ResignRequest,
};
use detcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use futures_util::future::try_join_all;

use super::Sweep;
use crate::connection::{Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::metric::Sample;
use crate::workloads::leases::{self, id};

const TTL: i64 = 86_400;
/// There are fewer locks than clients, so some clients wait.
const LOCKS: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leased {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    List,
    Lock,
    Election,
}

impl Leased {
    pub(super) async fn run(self, sweep: &Sweep<'_>) -> Result<Sample> {
        let usual = if matches!(self, Self::Grant | Self::Revoke) { 4_000 } else { 500 };
        let data = &sweep.data(sweep.flags.scaled(usual), 0);
        if self != Self::Grant {
            leases::write(sweep.client(), data, TTL).await?;
        }
        let held = [const { Cell::new(false) }; LOCKS];
        let operation = async |client: &mut Connection, index: u64| match self {
            Self::Grant => leases::grant(client, id(index), TTL).await,
            Self::Revoke => {
                client
                    .unary(method!("Lease/LeaseRevoke"), &LeaseRevokeRequest { id: id(index) })
                    .await
            }
            Self::Lock => lock(client, index, &held).await,
            Self::Election => elect(client, index, data.value(index)).await,
            Self::List => list(client, data.keys).await,
            _ => time_to_live(client, data, data.shuffled(index)).await,
        };
        let sample = match self {
            Self::KeepAlive => keep_alive(sweep, data).await?,
            Self::TimeToLive | Self::List => {
                sweep.measure_reads(sweep.clients.clone(), operation).await?
            }
            _ => sweep.measure_writes(data.keys, operation).await?,
        };
        if self == Self::Revoke {
            data.verify_gone(sweep.client()).await?;
        }
        Ok(sample)
    }
}

async fn keep_alive(sweep: &Sweep<'_>, data: &Dataset) -> Result<Sample> {
    let streams = sweep.clients.iter().map(|client| client.stream(method!("Lease/LeaseKeepAlive")));
    sweep
        .measure_reads(try_join_all(streams).await?, async |call, index| {
            leases::renew(call, id(data.shuffled(index)), TTL).await
        })
        .await
}

async fn time_to_live(client: &Connection, data: &Dataset, number: u64) -> Result<()> {
    let request = LeaseTimeToLiveRequest { id: id(number), keys: true };
    let lease: LeaseTimeToLiveResponse =
        client.unary(method!("Lease/LeaseTimeToLive"), &request).await?;
    ensure!((1..=TTL).contains(&lease.ttl), "a lease has the TTL {}", lease.ttl);
    ensure!(lease.keys == [data.key(number)], "a lease has wrong keys");
    Ok(())
}

async fn list(client: &Connection, leases: u64) -> Result<()> {
    let found: LeaseLeasesResponse =
        client.unary(method!("Lease/LeaseLeases"), &LeaseLeasesRequest {}).await?;
    ensure!(found.leases.len() as u64 == leases, "{} leases were listed", found.leases.len());
    Ok(())
}

async fn lock(client: &Connection, number: u64, held: &[Cell<bool>; LOCKS]) -> Result<()> {
    let lock = number as usize % LOCKS;
    let request = LockRequest { name: format!("lock-{lock}").into(), lease: id(number) };
    let LockResponse { key, .. } = client.unary(method!("v3lockpb", "Lock/Lock"), &request).await?;
    ensure!(!held[lock].replace(true), "two clients hold the same lock");
    ensure!(client.get(key.clone()).await?.count == 1, "the key of a held lock is missing");
    held[lock].set(false);
    client.unary(method!("v3lockpb", "Lock/Unlock"), &UnlockRequest { key }).await
}

async fn elect(client: &Connection, number: u64, value: Bytes) -> Result<()> {
    let name = Bytes::from(format!("election-{number}"));
    let campaign = CampaignRequest { name: name.clone(), lease: id(number), value: "new".into() };
    let CampaignResponse { leader, .. } =
        client.unary(method!("v3electionpb", "Election/Campaign"), &campaign).await?;
    let proclaim = ProclaimRequest { leader: leader.clone(), value: value.clone() };
    client.unary::<()>(method!("v3electionpb", "Election/Proclaim"), &proclaim).await?;
    let LeaderResponse { kv, .. } =
        client.unary(method!("v3electionpb", "Election/Leader"), &LeaderRequest { name }).await?;
    ensure!(kv.is_some_and(|kv| kv.value == value), "an election has a wrong leader");
    client.unary(method!("v3electionpb", "Election/Resign"), &ResignRequest { leader }).await
}
