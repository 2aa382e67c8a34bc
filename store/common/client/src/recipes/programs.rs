//! A short program for each recipe. The same functions run against real and simulated clusters.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use detcd_api::etcdserverpb::RangeRequest;
use tokio::time::sleep;

use super::config::{self, Settings, Subscription};
use super::election::{self, Leader, Observer};
use super::lock::Lock;
use super::registry::{Discovery, Registration};
use super::{Error, Result, requests};
use crate::Client;

/// The time between reading and writing the counter. It stands for real work.
const WORK: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockKind {
    Exclusive,
    Ordered,
}

/// The client, lease TTL and event callback that each recipe program uses.
pub struct Program {
    pub client: Client,
    pub ttl: Duration,
    /// Called with each event of the program. The binary prints the events, and the tests check them.
    pub report: Box<dyn Fn(Event) + Send + Sync>,
}

impl Program {
    /// Increments the key `name.count` again and again, and acquires the lock each time.
    pub async fn lock(&self, kind: LockKind, name: &str, owner: &str) -> Result<()> {
        loop {
            let lock = match kind {
                LockKind::Exclusive => Lock::exclusive(&self.client, name, owner, self.ttl).await?,
                LockKind::Ordered => Lock::ordered(&self.client, name, owner, self.ttl).await?,
            };
            (self.report)(Event::Locked { token: lock.token() });
            self.tolerate_loss(self.increment(&lock, name).await)?;
            lock.release().await;
        }
    }

    /// Waits as a standby, and increments the key `name.count` for as long as it leads.
    pub async fn elect(&self, name: &str, value: &str) -> Result<()> {
        loop {
            (self.report)(Event::Standby);
            let leadership = election::campaign(&self.client, name, value, self.ttl).await?;
            (self.report)(Event::Elected { token: leadership.token() });
            let work = async {
                loop {
                    self.increment(&leadership, name).await?;
                }
            };
            self.tolerate_loss(leadership.while_held(work).await)?;
        }
    }

    /// Reports each leader of an election.
    pub async fn observe(&self, name: &str) -> Result<()> {
        let mut observer = Observer::open(&self.client, name).await?;
        loop {
            (self.report)(Event::Leader(observer.leader()));
            observer.changed().await?;
        }
    }

    /// Keeps an address registered.
    pub async fn register(&self, service: &str, address: &str) -> Result<()> {
        loop {
            let registration = Registration::new(&self.client, service, address, self.ttl).await?;
            (self.report)(Event::Registered);
            registration.lost().await?;
            (self.report)(Event::Lost);
        }
    }

    /// Reports the addresses of a service whenever they change.
    pub async fn discover(&self, service: &str) -> Result<()> {
        let mut discovery = Discovery::open(&self.client, service).await?;
        loop {
            (self.report)(Event::Addresses(discovery.addresses()));
            discovery.changed().await?;
        }
    }

    /// Sets several settings at once.
    pub async fn publish(&self, name: &str, changes: &Settings) -> Result<()> {
        loop {
            match config::update(&self.client, name, |it| it.extend(changes.clone())).await {
                // Retries, which is safe because setting fixed values is idempotent. An increment must not be retried
                // like this.
                Err(Error::UnknownOutcome(_)) => {}
                result => {
                    return result.map(|revision| (self.report)(Event::Published { revision }));
                }
            }
        }
    }

    /// Reports each version of a configuration.
    pub async fn subscribe(&self, name: &str) -> Result<()> {
        let mut subscription = Subscription::open(&self.client, name).await?;
        loop {
            let (revision, settings) = (subscription.revision(), subscription.settings());
            (self.report)(Event::Configuration { revision, settings });
            subscription.changed().await?;
        }
    }

    async fn increment(&self, lock: &Lock, name: &str) -> Result<()> {
        let key = format!("{name}.count");
        let stored = requests::read(&self.client, &RangeRequest::key(key.clone())).await?.kvs.pop();
        let old = stored.map_or(Some(0_u64), |it| requests::text(&it.value).parse().ok());
        let count = old.and_then(|old| old.checked_add(1)).ok_or_else(|| {
            Error::Invalid(format!("the key {key:?} holds no counter: choose another name"))
        })?;
        sleep(WORK).await;
        lock.put(&key, &count.to_string()).await?;
        (self.report)(Event::Counted { count, token: lock.token() });
        Ok(())
    }

    fn tolerate_loss(&self, result: Result<()>) -> Result<()> {
        match result {
            Err(Error::Lost) => (self.report)(Event::Lost),
            Err(Error::UnknownOutcome(_)) => (self.report)(Event::UnknownOutcome),
            result => return result,
        }
        Ok(())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Locked { token: i64 },
    Counted { count: u64, token: i64 },
    Lost,
    UnknownOutcome,
    Standby,
    Elected { token: i64 },
    Leader(Option<Leader>),
    Registered,
    Addresses(BTreeSet<String>),
    Published { revision: i64 },
    Configuration { revision: i64, settings: Settings },
}

impl Display for Event {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Locked { token } => write!(out, "locked with token {token}"),
            Self::Counted { count, token } => write!(out, "counted {count} with token {token}"),
            Self::Lost => out.write_str("lost the lease; starting again"),
            Self::UnknownOutcome => out.write_str("a write has an unknown outcome; starting again"),
            Self::Standby => out.write_str("standing by"),
            Self::Elected { token } => write!(out, "elected with token {token}"),
            Self::Leader(None) => out.write_str("no leader"),
            Self::Leader(Some(it)) => write!(out, "leader {:?} with token {}", it.value, it.token),
            Self::Registered => out.write_str("registered"),
            Self::Addresses(addresses) => write!(out, "addresses {addresses:?}"),
            Self::Published { revision } => write!(out, "published at revision {revision}"),
            Self::Configuration { revision, settings } => {
                write!(out, "settings {settings:?} at revision {revision}")
            }
        }
    }
}
