//! Sends the calls of leases, and of the locks and elections that build on them.

use std::cell::Cell;

use bytes::Bytes;
use detcd_api::etcdserverpb::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, PutRequest,
};
use detcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderRequest, LeaderResponse, ProclaimRequest,
    ResignRequest,
};
use detcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest};

use super::data::TTL;
use super::operation::Operation;
use crate::connection::method;
use crate::failure::{Result, ensure};
use crate::workloads::leases;

/// Whether each lock is held. Most plans have more clients than locks, so some clients wait.
pub(super) type Locks = [Cell<bool>; 10];

impl Operation<'_> {
    /// A lease that was granted with the store.
    pub(super) fn stored_lease(&self) -> i64 {
        leases::id(self.number % self.plan.store.leases)
    }

    pub(super) async fn grant(&self) -> Result<i64> {
        let id = leases::id(self.plan.store.leases + self.index);
        leases::grant(self.connection, id, TTL).await.map(|()| id)
    }

    pub(super) async fn revoke(&self) -> Result<()> {
        let id = self.grant().await?;
        let put = PutRequest { lease: id, ..PutRequest::new(self.new_key(0), self.value()) };
        self.connection.unary::<()>(method!("KV/Put"), &put).await?;
        self.connection.unary(method!("Lease/LeaseRevoke"), &LeaseRevokeRequest { id }).await
    }

    pub(super) async fn time_to_live(&self) -> Result<()> {
        let request = LeaseTimeToLiveRequest { id: self.stored_lease(), keys: true };
        let LeaseTimeToLiveResponse { granted_ttl, ttl, keys, .. } =
            self.connection.unary(method!("Lease/LeaseTimeToLive"), &request).await?;
        ensure!(
            granted_ttl == TTL && ttl > 0 && keys.is_empty(),
            "a lease has a wrong TTL or wrong keys"
        );
        Ok(())
    }

    pub(super) async fn leases(&self) -> Result<()> {
        let LeaseLeasesResponse { leases, .. } =
            self.connection.unary(method!("Lease/LeaseLeases"), &LeaseLeasesRequest {}).await?;
        ensure!(
            leases.len() as u64 >= self.plan.store.leases,
            "{} leases were listed",
            leases.len()
        );
        Ok(())
    }

    pub(super) async fn lock(&self) -> Result<()> {
        let (client, lock) = (self.connection, self.index as usize % self.locks.len());
        let request =
            LockRequest { name: format!("lock-{lock}").into(), lease: self.grant().await? };
        let LockResponse { key, .. } =
            client.unary(method!("v3lockpb", "Lock/Lock"), &request).await?;
        ensure!(!self.locks[lock].replace(true), "two clients hold the same lock");
        ensure!(client.get(key.clone()).await?.count == 1, "the key of a held lock is missing");
        self.locks[lock].set(false);
        client.unary(method!("v3lockpb", "Lock/Unlock"), &UnlockRequest { key }).await
    }

    pub(super) async fn elect(&self) -> Result<()> {
        let (client, name) = (self.connection, Bytes::from(format!("election-{}", self.index)));
        let campaign =
            CampaignRequest { name: name.clone(), lease: self.grant().await?, value: "new".into() };
        let CampaignResponse { leader, .. } =
            client.unary(method!("v3electionpb", "Election/Campaign"), &campaign).await?;
        let proclaim = ProclaimRequest { leader: leader.clone(), value: self.value() };
        client.unary::<()>(method!("v3electionpb", "Election/Proclaim"), &proclaim).await?;
        let LeaderResponse { kv, .. } = client
            .unary(method!("v3electionpb", "Election/Leader"), &LeaderRequest { name })
            .await?;
        ensure!(kv.is_some_and(|kv| kv.value == self.value()), "an election has a wrong leader");
        client.unary(method!("v3electionpb", "Election/Resign"), &ResignRequest { leader }).await
    }
}
