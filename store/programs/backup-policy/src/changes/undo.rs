//! Gives a range of keys in a running cluster the values of an earlier moment.

use std::collections::BTreeMap;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use detcd_api::mvccpb::KeyValue;
use detcd_etcd_format::encode_row;
use detcd_machine::Revision;
use detcd_runtime::Runtime;
use prost::Message as _;

use super::Replay;
use super::connection::{Connection, is_too_fast, paced, text};
use super::feed::confirms;
use super::file::LastChange;
use super::probe::read_leases;

const PAGE_KEYS: i64 = 128;
/// The maximum size of the old values in memory. Each batch needs a pass over the backup.
const BATCH_BYTES: usize = 128 << 20;
/// A transaction of this size fits a member's default limits.
const TXN_KEYS: usize = 128;
const TXN_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    Create,
    Revert,
    Delete,
    /// The key's lease has ended, so putting the key back would revive a lock or a registration without its owner.
    Skip,
}

/// What a key held at the moment.
struct Past {
    place: Revision,
    created: i64,
    hash: [u8; 32],
    bytes: usize,
    lease: i64,
}

struct Step {
    key: Bytes,
    past: Option<Past>,
    /// The key's mod revision in the comparison; 0 if it did not exist.
    seen: i64,
    /// Whether the key had a lease in the comparison.
    is_leased: bool,
    /// The size of the value in the comparison.
    seen_bytes: usize,
}

/// The differences between a moment and the present. Holds their keys, but not their values.
pub struct Undo {
    steps: Vec<Step>,
    skipped: Vec<Step>,
    /// Whether the cluster's history has shown that the backups are its own.
    pub is_recognised: bool,
}

impl Undo {
    /// Compares the keys with `prefix`, which `range` selects. Changes nothing. `limit` is the time limit of a call.
    pub async fn plan<R: Runtime>(
        replay: &Replay<'_>,
        member: &dyn Connection,
        (prefix, range): (&[u8], RangeRequest),
        limit: Duration,
    ) -> Result<Self, String> {
        let moment = replay.route.revision;
        let (mut past, last_change) = past_keys(replay, prefix)?;
        let is_recognised = recognise::<R>(member, moment, &last_change, limit).await?;
        let (mut request, mut steps) = (RangeRequest { limit: PAGE_KEYS, ..range }, Vec::new());
        loop {
            let page =
                paced::<R, _>(limit, || member.range(request.clone())).await.map_err(text)?;
            if request.revision == 0 {
                request.revision = page.header.unwrap_or_default().revision;
            }
            if request.revision < moment {
                return Err(foreign(moment));
            }
            for now in &page.kvs {
                let past = past.remove(&now.key);
                if now.create_revision <= moment
                    && past.as_ref().is_none_or(|it| it.created != now.create_revision)
                {
                    return Err(foreign(moment));
                }
                if past
                    .as_ref()
                    .is_none_or(|it| (it.hash, it.lease) != (hash(&now.value), now.lease))
                {
                    if now.mod_revision <= moment {
                        return Err(foreign(moment));
                    }
                    steps.push(Step {
                        key: Bytes::copy_from_slice(&now.key),
                        past,
                        seen: now.mod_revision,
                        is_leased: now.lease != 0,
                        seen_bytes: now.value.len(),
                    });
                }
            }
            let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
            request.key = [&last.key[..], b"\0"].concat().into();
        }
        steps.extend(past.into_iter().map(|(key, past)| Step {
            key,
            past: Some(past),
            seen: 0,
            is_leased: false,
            seen_bytes: 0,
        }));
        steps.sort_by(|one, other| one.key.cmp(&other.key));
        let leases = steps.iter().filter_map(Step::lease).collect();
        let alive = read_leases::<R>(member, leases, limit).await?;
        let (mut steps, skipped): (Vec<_>, _) =
            steps.into_iter().partition(|it| it.lease().is_none_or(|id| alive.contains_key(&id)));
        // In this order, a limited prefix never holds more than before or after the undo.
        steps.sort_by_key(|it| {
            it.past.as_ref().map(|past| it.seen == 0 || past.bytes > it.seen_bytes)
        });
        Ok(Self { steps, skipped, is_recognised })
    }

    /// The flag marks a change to a key of a live lease, which may take or revive a client's lock.
    pub fn remedies(&self) -> impl Iterator<Item = (Remedy, &[u8], bool)> {
        let mut steps = Vec::from_iter(&self.steps);
        steps.sort_by_key(|step| &step.key);
        let steps = steps.into_iter().map(|step| {
            let remedy = match (&step.past, step.seen) {
                (None, _) => Remedy::Delete,
                (Some(_), 0) => Remedy::Create,
                (Some(_), _) => Remedy::Revert,
            };
            (remedy, &step.key[..], step.is_leased || step.lease().is_some())
        });
        steps.chain(self.skipped.iter().map(|step| (Remedy::Skip, &step.key[..], false)))
    }

    /// The number of keys that [`Self::apply`] changes.
    pub fn count(&self) -> usize {
        self.steps.len()
    }

    /// Stops at the first transaction with a key that has changed since the comparison.
    pub async fn apply<R: Runtime>(
        &self,
        replay: &Replay<'_>,
        member: &dyn Connection,
        limit: Duration,
    ) -> Result<(), String> {
        let (mut done, mut keys_max) = (0, TXN_KEYS);
        let stopped = |done, problem: &str| {
            format!(
                "stopped after {done} of {} keys: {problem}; run the command again",
                self.count()
            )
        };
        while done < self.count() {
            let mut batch = first_steps(&self.steps[done..], usize::MAX, BATCH_BYTES);
            let values = values(replay, batch).map_err(|problem| stopped(done, &problem))?;
            while !batch.is_empty() {
                let steps = first_steps(batch, keys_max, TXN_BYTES);
                match paced::<R, _>(limit, || member.txn(transaction(steps, &values))).await {
                    Ok(answer) if answer.succeeded => {
                        (done, batch) = (done + steps.len(), &batch[steps.len()..]);
                        // Transactions grow again, because a full prefix has room after the deletions.
                        keys_max = TXN_KEYS.min(keys_max + 1);
                    }
                    Ok(_) => return Err(stopped(done, "a key has changed meanwhile")),
                    Err(status) if steps.len() > 1 && is_too_large(&status) => {
                        keys_max = steps.len() / 2
                    }
                    Err(status) => return Err(stopped(done, status.message())),
                }
            }
        }
        Ok(())
    }
}

impl Step {
    fn lease(&self) -> Option<i64> {
        self.past.as_ref().map(|past| past.lease).filter(|id| *id != 0)
    }
}

fn foreign(moment: i64) -> String {
    format!("the cluster's history does not include revision {moment} of these backups")
}

/// Fails if the cluster has another history. Returns `false` if that cannot be told.
async fn recognise<R: Runtime>(
    member: &dyn Connection,
    moment: i64,
    last_change: &LastChange,
    limit: Duration,
) -> Result<bool, String> {
    if last_change.key.is_empty() {
        return Ok(false);
    }
    match confirms::<R>(member, moment, last_change, limit).await {
        Ok(true) => Ok(true),
        Ok(false) => Err(foreign(moment)),
        // The last change may lie outside the keys that the user can read.
        Err(status) if status.code() == tonic::Code::PermissionDenied => Ok(false),
        Err(status) => match Error::from_status(&status) {
            Some(Error::Compacted) => Ok(false),
            Some(Error::FutureRev) => Err(foreign(moment)),
            _ => Err(text(status)),
        },
    }
}

fn is_too_large(status: &tonic::Status) -> bool {
    match Error::from_status(status) {
        Some(error) => matches!(error, Error::TooManyOps | Error::RequestTooLarge),
        None => status.code() == tonic::Code::ResourceExhausted && !is_too_fast(status),
    }
}

fn hash(value: &[u8]) -> [u8; 32] {
    digest(&SHA256, value).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

fn past_keys(
    replay: &Replay<'_>,
    prefix: &[u8],
) -> Result<(BTreeMap<Bytes, Past>, LastChange), String> {
    let (mut keys, mut last_row) = (BTreeMap::new(), Vec::<u8>::new());
    replay.run(&mut |place, row| {
        match row.value.filter(|_| row.key.starts_with(prefix)) {
            Some((header, value)) => {
                let past = Past {
                    place,
                    created: header.create_revision,
                    hash: hash(value),
                    bytes: value.len(),
                    lease: header.lease,
                };
                keys.insert(Bytes::copy_from_slice(row.key), past)
            }
            None => keys.remove(row.key),
        };
        last_row.clear();
        encode_row(row, &mut last_row);
        Ok(())
    })?;
    let last = KeyValue::decode(Bytes::from(last_row)).map_err(|error| error.to_string())?;
    Ok((keys, LastChange::of(&last)))
}

/// Takes at least one step.
fn first_steps(steps: &[Step], keys_max: usize, bytes_max: usize) -> &[Step] {
    let mut bytes = 0;
    let fitting = steps.iter().take(keys_max).take_while(|step| {
        bytes += 2 * step.key.len() + step.past.as_ref().map_or(0, |past| past.bytes);
        bytes <= bytes_max
    });
    &steps[..fitting.count().max(1)]
}

fn values(replay: &Replay<'_>, steps: &[Step]) -> Result<BTreeMap<Revision, Bytes>, String> {
    let wanted: BTreeMap<_, _> =
        steps.iter().flat_map(|it| &it.past).map(|it| (it.place, it.hash)).collect();
    let mut values = BTreeMap::new();
    replay.run(&mut |place, row| {
        if let Some((expected, (_, value))) = wanted.get(&place).zip(row.value)
            && hash(value) == *expected
        {
            values.insert(place, Bytes::copy_from_slice(value));
        }
        Ok(())
    })?;
    if values.len() < wanted.len() {
        return Err(format!("{} has changed meanwhile", replay.route.backup));
    }
    Ok(values)
}

fn transaction(steps: &[Step], values: &BTreeMap<Revision, Bytes>) -> TxnRequest {
    let compare = steps.iter().map(|step| Compare::modified_at(step.key.clone(), step.seen));
    let success = steps.iter().map(|Step { key, past, .. }| match past {
        Some(Past { place, lease, .. }) => {
            PutRequest { lease: *lease, ..PutRequest::new(key.clone(), values[place].clone()) }
                .into()
        }
        None => DeleteRangeRequest::key(key.clone()).into(),
    });
    TxnRequest { compare: compare.collect(), success: success.collect(), failure: Vec::new() }
}
