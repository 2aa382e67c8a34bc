//! The check `repeated-write`.
//!
//! A retry looks like any other write. So this check follows only the values that the client has written successfully
//! at most once, such as ids of orders. A retry repeats all values of its call, so a call with any other value is new
//! work.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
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
    process: u32,
    /// The hash of all values that the call has written.
    call: u64,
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
        // Some clients send the puts of a transaction in random order.
        let call = puts.clone().map(hash).fold(0, u64::wrapping_add);
        let is_retry_of = |first: &mut UnknownWrite| {
            first.call == call && exchange.sender.may_retry(first.process, first.at)
        };
        for put in puts.filter(|put| put.lease == 0 && !put.value.is_empty()) {
            if self.0.len() == TRACKED_MAX && !self.0.contains_key(&hash(put)) {
                continue;
            }
            let value = self.0.entry(hash(put)).or_default();
            if let Some(first) = value.unknown.take_if(is_retry_of)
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
                let (key, process) = (put.key.clone(), exchange.sender.process);
                value.unknown =
                    Some(UnknownWrite { key, process, call, revision: reply.revision, at: now });
            }
        }
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let mut unique = self.0.values().filter(|value| value.acknowledged <= 1);
        unique.find_map(|value| value.finding.as_deref().cloned())
    }
}

fn hash(put: &PutRequest) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((directory(&put.key), &put.value))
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
