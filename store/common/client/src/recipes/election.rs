//! Leader election with standbys. The leader holds an ordered [`Lock`], and the standbys are its waiters.

use std::time::Duration;

use super::lock::Lock;
use super::mirror::Mirror;
use super::{Result, requests};
use crate::Client;

/// Waits as a standby until this process leads. Observers see `value`, which is often an address.
///
/// Work inside [`Lock::while_held`], write with [`Lock::commit`], and resign with [`Lock::release`].
pub async fn campaign(client: &Client, name: &str, value: &str, ttl: Duration) -> Result<Lock> {
    Lock::ordered(client, name, value, ttl).await
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    pub value: String,
    pub token: i64,
}

/// Watches the leader of an election, without being a candidate.
#[derive(Debug)]
pub struct Observer(Mirror);

impl Observer {
    pub async fn open(client: &Client, name: &str) -> Result<Self> {
        Mirror::open(client, requests::children(name)).await.map(Self)
    }

    /// The leader as of [`Self::open`] or the last [`Self::changed`].
    pub fn leader(&self) -> Option<Leader> {
        leader(&self.0)
    }

    pub async fn changed(&mut self) -> Result<()> {
        self.0.changed(leader).await
    }
}

fn leader(candidates: &Mirror) -> Option<Leader> {
    let first = candidates.keys.values().min_by_key(|it| it.create_revision)?;
    Some(Leader { value: requests::text(&first.value), token: first.create_revision })
}
