//! The check `repeated-write`.
//!
//! A retry looks like any other write. So this check follows only the values that the client has written successfully
//! at most once, such as ids of orders.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::PutRequest;
use reports::Finding;

use super::{Check, Exchange, Keys, TRACKED_MAX};
use crate::call::as_put;
use crate::key_range::{directory, shown};

/// A later write of the same value is not taken for a retry.
pub(super) const RETRY_WINDOW: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Value {
    acknowledged: u32,
    unknown: Option<UnknownWrite>,
    finding: Option<Box<Finding>>,
}

/// A put that was applied, although the client got no confirmation.
struct UnknownWrite {
    key: Bytes,
    revision: i64,
    at: Duration,
}

/// The values by the hash of the value and its directory.
#[derive(Default)]
pub(super) struct Repeats(BTreeMap<u64, Value>);

impl Repeats {
    pub(super) fn ended(&mut self, exchange: &Exchange, keys: &Keys, now: Duration) {
        let Some(reply) = &exchange.reply else { return };
        let puts = reply.executed.iter().filter_map(as_put);
        for put in puts.filter(|put| put.lease == 0 && !put.value.is_empty()) {
            let mut hasher = DefaultHasher::new();
            (directory(&put.key), &put.value).hash(&mut hasher);
            if self.0.len() == TRACKED_MAX && !self.0.contains_key(&hasher.finish()) {
                continue;
            }
            let value = self.0.entry(hasher.finish()).or_default();
            if let Some(first) = value.unknown.take()
                && first.revision < reply.revision
                && (first.at..first.at + RETRY_WINDOW).contains(&exchange.began)
                && let Some(harm) = harm(&first, put, exchange, reply.revision, keys)
            {
                let message = format!(
                    "the put of \"{}\" to {} was applied at revision {} without a reply, and its retry {harm}",
                    shown(&put.value),
                    shown(&first.key),
                    first.revision
                );
                value.finding.get_or_insert(Box::new(Check::RepeatedWrite.finding(now, message)));
            }
            if exchange.is_confirmed() {
                value.acknowledged = value.acknowledged.saturating_add(1);
            } else {
                value.unknown =
                    Some(UnknownWrite { key: put.key.clone(), revision: reply.revision, at: now });
            }
        }
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let mut unique = self.0.values().filter(|value| value.acknowledged <= 1);
        unique.find_map(|value| value.finding.as_deref().cloned())
    }
}

fn harm(
    first: &UnknownWrite,
    retry: &PutRequest,
    exchange: &Exchange,
    revision: i64,
    keys: &Keys,
) -> Option<String> {
    let mut changes = keys.changes(first.revision + 1..revision);
    let between = changes.find(|it| it.key == first.key && !it.keeps_value);
    if retry.key != first.key {
        // Values such as `true` are common in different keys.
        let looks_like_id = retry.value.len() >= 6 && retry.value.iter().any(u8::is_ascii_digit);
        return (looks_like_id && between.is_none())
            .then(|| format!("created a second copy at {}", shown(&retry.key)));
    }
    let undone = between.filter(|_| !exchange.call.has_comparison())?;
    Some(format!("undid the change of revision {}", undone.revision))
}
