//! A configuration service. Each setting is a key under `name/`, and one transaction publishes a whole change.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::{Compare, TxnRequest};

use super::mirror::Mirror;
use super::retry::once;
use super::{Error, Result, requests};
use crate::Client;

pub type Settings = BTreeMap<String, String>;

/// Changes the settings atomically, and returns the revision of the change.
///
/// If a concurrent update commits first, `edit` runs again on the new settings.
///
/// After [`Error::UnknownOutcome`], the change takes effect at most once, and never after a later successful update.
/// Reading the settings does not reveal the outcome, because the change may commit after the read. Instead, call
/// `update` again, with an `edit` that does nothing if its change is already present.
pub async fn update(
    client: &Client,
    name: &str,
    mut edit: impl FnMut(&mut Settings),
) -> Result<i64> {
    loop {
        let current = Subscription::open(client, name).await?;
        let old = current.settings();
        let mut new = old.clone();
        edit(&mut new);
        if new.contains_key("") {
            return Err(Error::Invalid("every setting needs a name".to_owned()));
        }
        let key = |setting: &str| format!("{name}/{setting}");
        let changed = new.iter().filter(|(setting, value)| old.get(*setting) != Some(value));
        let removed = old.keys().filter(|setting| !new.contains_key(*setting));
        // Every update also writes the marker key `name/`. Without it, the comparison below would miss a concurrent
        // update that only deleted keys.
        let mut success = vec![requests::put(&key(""), "", 0)];
        success.extend(changed.map(|(setting, value)| requests::put(&key(setting), value, 0)));
        success.extend(removed.map(|setting| requests::delete(key(setting))));
        let compare = vec![unchanged_since(name, current.revision())];
        let request = TxnRequest { compare, success, failure: Vec::new() };
        let response = once(|| async { client.kv().txn(request.clone()).await }).await?;
        if response.succeeded {
            return Ok(response.header.unwrap_or_default().revision);
        }
    }
}

fn unchanged_since(name: &str, revision: i64) -> Compare {
    let range = requests::children(name);
    Compare {
        key: range.key,
        range_end: range.range_end,
        target: CompareTarget::Mod.into(),
        result: CompareResult::Less.into(),
        target_union: Some(TargetUnion::ModRevision(revision + 1)),
    }
}

/// A local copy of a configuration, which a watch keeps up to date.
#[derive(Debug)]
pub struct Subscription {
    mirror: Mirror,
    prefix_bytes: usize,
}

impl Subscription {
    pub async fn open(client: &Client, name: &str) -> Result<Self> {
        let range = requests::children(name);
        Ok(Self { prefix_bytes: range.key.len(), mirror: Mirror::open(client, range).await? })
    }

    /// The settings at [`Self::revision`].
    pub fn settings(&self) -> Settings {
        settings(&self.mirror, self.prefix_bytes)
    }

    pub fn revision(&self) -> i64 {
        self.mirror.revision
    }

    /// Waits for the next change. Each change arrives atomically, once and in order. If unread changes were compacted,
    /// they arrive merged into one.
    pub async fn changed(&mut self) -> Result<()> {
        self.mirror.changed(|mirror| settings(mirror, self.prefix_bytes)).await
    }
}

fn settings(mirror: &Mirror, prefix_bytes: usize) -> Settings {
    let named = mirror.keys.values().filter(|it| it.key.len() > prefix_bytes);
    named.map(|it| (requests::text(&it.key[prefix_bytes..]), requests::text(&it.value))).collect()
}
