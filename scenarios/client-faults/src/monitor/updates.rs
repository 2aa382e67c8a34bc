//! The part of the check `repeated-write` that follows compare-and-swap updates.
//!
//! After a lost reply, a loop reads its own result and updates that again. The comparison holds both times. So the
//! only sign is that the loop's next write to the key makes the same change.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::PutRequest;
use reports::Finding;

use super::repeats::RETRY_WINDOW;
use super::senders::of_key;
use super::{Check, Exchange, Keys, TRACKED_MAX};
use crate::call::{Call, as_put};
use crate::key_range::shown;

#[derive(PartialEq, Eq)]
enum Change {
    Added(i128),
    Inserted(Bytes),
}

impl Change {
    fn between(old: &Bytes, new: &Bytes) -> Option<Self> {
        let number = |value: &[u8]| match str::from_utf8(value).ok()? {
            "" => Some(0),
            text => text.parse::<i64>().ok().map(i128::from),
        };
        if let Some((old, new)) = number(old).zip(number(new)) {
            return (old != new).then_some(Self::Added(new - old));
        }
        let added = new.len().checked_sub(old.len()).filter(|added| *added > 0)?;
        let start = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        (old[start..] == new[start + added..]).then(|| {
            // The first item of a list has no separator.
            let inserted = &new[start..start + added];
            let first = inserted.iter().position(u8::is_ascii_alphanumeric).unwrap_or(0);
            let last = inserted.iter().rposition(u8::is_ascii_alphanumeric).unwrap_or(added - 1);
            Self::Inserted(Bytes::copy_from_slice(&inserted[first..=last]))
        })
    }
}

/// An update that was applied, although the client got no confirmation.
struct Unconfirmed {
    change: Change,
    revision: i64,
    at: Duration,
}

#[derive(Default)]
pub(super) struct Updates {
    /// By key and process.
    unconfirmed: BTreeMap<(Bytes, u32), Unconfirmed>,
    pub(super) finding: Option<Finding>,
}

/// The put of a transaction that writes only a key that it compares. A second put may be a marker against repeats, and
/// a put with a lease is a claim.
fn swap(call: &Call) -> Option<&PutRequest> {
    let (Call::Txn(txn), mut puts) = (call, call.puts()) else { return None };
    puts.next().filter(|put| {
        put.lease == 0 && puts.next().is_none() && txn.compare.iter().any(|it| it.key == put.key)
    })
}

/// The value that `call` replaces if it is a compare-and-swap and succeeds.
pub(super) fn swapped_value(call: &Call, keys: &Keys) -> Option<Bytes> {
    Some(keys.get(&swap(call)?.key).map(|kv| kv.value.clone()).unwrap_or_default())
}

impl Updates {
    pub(super) fn ended(&mut self, exchange: &Exchange, now: Duration) {
        let Some(reply) = &exchange.reply else { return };
        for PutRequest { key, value, .. } in reply.executed.iter().filter_map(as_put) {
            let retried =
                Vec::from_iter(self.unconfirmed.extract_if(of_key(key), |(_, process), it| {
                    exchange.sender.may_retry(*process, it.at)
                }));
            let old = exchange.swapped_value.as_ref();
            let Some(change) = old.and_then(|old| Change::between(old, value)) else { continue };
            if let Some((_, first)) = retried.iter().find(|(_, first)| first.change == change)
                && old.is_some_and(|old| !old.is_empty())
                && (first.at..first.at + RETRY_WINDOW).contains(&exchange.began)
            {
                let message = format!(
                    "the compare-and-swap of {} was applied at revision {} without a reply, and its retry made the \
                     same change again at revision {}",
                    shown(key),
                    first.revision,
                    reply.revision
                );
                let at = exchange.began;
                self.finding.get_or_insert_with(|| Check::RepeatedWrite.finding(at, message));
            }
            if !exchange.is_confirmed() && self.unconfirmed.len() < TRACKED_MAX {
                let update = Unconfirmed { change, revision: reply.revision, at: now };
                self.unconfirmed.insert((key.clone(), exchange.sender.process), update);
            }
        }
    }
}
