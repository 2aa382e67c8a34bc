//! A service registry. Each instance keeps a key with its address under `/services/NAME/`, attached to a lease.

use std::collections::BTreeSet;
use std::time::Duration;

use super::mirror::{Mirror, until_deleted};
use super::session::{Claim, OnSilence, Session};
use super::{Error, Result, requests};
use crate::Client;

/// The entry of one instance. Dropping it removes the entry in the background.
#[derive(Debug)]
#[must_use = "dropping a registration removes the entry"]
pub struct Registration {
    session: Session,
    key: String,
    created: i64,
}

impl Registration {
    /// Registers an address. `ttl` is how long the entry outlives an instance that has crashed.
    pub async fn new(client: &Client, service: &str, address: &str, ttl: Duration) -> Result<Self> {
        loop {
            let session = Session::open(client, ttl, OnSilence::KeepTrying).await?;
            // Each session uses its own key. With a fixed key, a delayed request from a crashed process could attach
            // the key to that process's lease, which is about to expire.
            let key = session.own_key(&path(service));
            match session.guard(session.claim(&key, address)).await {
                Ok(Claim::Won(created)) => return Ok(Self { session, key, created }),
                Ok(Claim::Taken(_)) | Err(Error::Lost) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the entry is lost, for example after a long pause. The instance must then register again.
    ///
    /// An unreachable cluster does not end the wait, because the entry may outlive the outage.
    pub async fn lost(&self) -> Result<()> {
        let deleted = until_deleted(&self.session.client, self.key.as_bytes(), self.created);
        match self.session.guard(deleted).await {
            Err(Error::Lost) => Ok(()),
            result => result,
        }
    }

    /// Removes the entry, and waits at most one TTL for the cluster to confirm it.
    pub async fn remove(self) {
        self.session.close().await;
    }
}

/// Watches the addresses of a service's registered instances.
#[derive(Debug)]
pub struct Discovery(Mirror);

impl Discovery {
    pub async fn open(client: &Client, service: &str) -> Result<Self> {
        Mirror::open(client, requests::children(&path(service))).await.map(Self)
    }

    /// The addresses as of [`Self::open`] or the last [`Self::changed`].
    pub fn addresses(&self) -> BTreeSet<String> {
        addresses(&self.0)
    }

    pub async fn changed(&mut self) -> Result<()> {
        self.0.changed(addresses).await
    }
}

/// The key prefix of a service. It must stay under `/services/`, where the web console looks for services.
fn path(service: &str) -> String {
    format!("/services/{service}")
}

fn addresses(instances: &Mirror) -> BTreeSet<String> {
    instances.keys.values().map(|it| requests::text(&it.value)).collect()
}
