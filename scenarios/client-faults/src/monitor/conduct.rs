//! Records what a program does to its keys, in terms that are equal in all its runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::request_op::Request as Operation;
use detcd_api::mvccpb::KeyValue;

use super::shape::Shape;
use super::{Exchange, TRACKED_MAX};
use crate::call::Call;
use crate::injector::SCRATCH_KEY;
use crate::key_range::{KeyRange, directory, shown};

/// A later write is not taken for the reaction to a failed read.
const REACTION_TIME: Duration = Duration::from_millis(500);
/// More kinds of keys with one id are a coincidence.
const STAGE_KEYS_MAX: usize = 16;

/// An event that may recur, with the pattern of its keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Beat {
    Put(String),
    Delete(String),
    /// A change has left the numbers in a directory with this sum.
    Sum(String, i128),
}

#[derive(Clone, Default)]
pub(super) struct Rhythm {
    pub(super) count: u64,
    pub(super) last: Duration,
    pub(super) longest_pause: Duration,
    /// For a sum, the total time until the following changes.
    pub(super) held: Duration,
}

/// The patterns of an item's keys, each with the pattern of its value, or `None` after its deletion.
pub(super) type Stage = BTreeMap<String, Option<String>>;

/// The keys that share their ids, such as a job, its claim and its result.
#[derive(Clone, Default)]
pub(super) struct Item {
    pub(super) stage: Stage,
    pub(super) since: Duration,
    /// The key whose change began the stage.
    pub(super) key: String,
    earlier: BTreeSet<Stage>,
}

/// How items have left one stage.
#[derive(Clone, Default)]
pub(super) struct Exits {
    pub(super) count: u64,
    pub(super) longest_stay: Duration,
    pub(super) is_revisited: bool,
    pub(super) has_put: bool,
}

/// What has happened to the values of the keys with one pattern.
#[derive(Clone, Default)]
pub(super) struct Values {
    pub(super) changes: u64,
    pub(super) rises: u64,
    pub(super) is_read: bool,
    pub(super) fall: Option<(Duration, String)>,
    pub(super) blind_write: Option<(Duration, String)>,
}

/// What a program has done to its keys in one run.
#[derive(Clone, Default)]
pub struct Conduct {
    pub(super) lasted: Duration,
    /// Set after a restore, and when the record is full.
    pub(super) is_incomplete: bool,
    pub(super) beats: BTreeMap<Beat, Rhythm>,
    pub(super) items: BTreeMap<String, Item>,
    pub(super) exits: BTreeMap<Stage, Exits>,
    pub(super) values: BTreeMap<String, Values>,
    sums: BTreeMap<String, i128>,
    /// The directories that the current revision changes, with their earlier sums.
    changed_sums: BTreeMap<String, i128>,
    changed_items: BTreeMap<String, (Stage, String)>,
    /// The ranges whose latest read has failed.
    failed_reads: BTreeMap<KeyRange, Duration>,
}

fn number(kv: &KeyValue) -> Option<i128> {
    str::from_utf8(&kv.value).ok()?.parse::<i64>().ok().map(i128::from)
}

impl Conduct {
    /// Takes one change of a revision. [`Self::committed`] follows the last one.
    pub(super) fn changed(&mut self, old: Option<&KeyValue>, kv: &KeyValue, now: Duration) {
        let new = Some(kv).filter(|it| it.version != 0);
        let sizes = [self.beats.len(), self.items.len(), self.exits.len(), self.values.len()];
        self.is_incomplete |= sizes.iter().any(|size| *size >= TRACKED_MAX);
        if self.is_incomplete
            || kv.key.ends_with(SCRATCH_KEY.as_bytes())
            || old.map(|it| &it.value) == new.map(|it| &it.value)
        {
            return;
        }
        let Shape { pattern, ids } = Shape::of(&kv.key);
        let beat = if new.is_some() { Beat::Put } else { Beat::Delete };
        self.beat(beat(pattern.clone()), now);
        self.note_value(&pattern, old, kv, now);

        let (before, after) = (old.and_then(number), new.and_then(number));
        if before != after {
            let directory = Shape::of(&directory(&kv.key)).pattern;
            let sum = self.sums.entry(directory.clone()).or_default();
            self.changed_sums.entry(directory).or_insert(*sum);
            *sum += after.unwrap_or(0) - before.unwrap_or(0);
        }

        let id = if ids.is_empty() { pattern.clone() } else { ids };
        let current = self.items.get(&id).map(|it| it.stage.clone()).unwrap_or_default();
        let (stage, _) = self.changed_items.entry(id).or_insert((current, shown(&kv.key)));
        if stage.len() < STAGE_KEYS_MAX || stage.contains_key(&pattern) {
            stage.insert(pattern, new.map(|it| Shape::of_value(&it.value)));
        }
    }

    pub(super) fn committed(&mut self, now: Duration) {
        for (directory, earlier) in std::mem::take(&mut self.changed_sums) {
            if let Some(it) = self.beats.get_mut(&Beat::Sum(directory.clone(), earlier)) {
                it.held += now - it.last;
            }
            let sum = self.sums[&directory];
            self.beat(Beat::Sum(directory, sum), now);
        }
        for (id, (stage, key)) in std::mem::take(&mut self.changed_items) {
            let item = self.items.entry(id).or_default();
            if item.stage == stage {
                continue;
            }
            let left = std::mem::replace(&mut item.stage, stage);
            let exits = self.exits.entry(left.clone()).or_default();
            exits.count += 1;
            exits.longest_stay = exits.longest_stay.max(now - item.since);
            exits.has_put |=
                item.stage.iter().any(|(key, it)| it.is_some() && left.get(key) != Some(it));
            if item.earlier.len() == STAGE_KEYS_MAX * STAGE_KEYS_MAX {
                item.earlier.clear();
            }
            exits.is_revisited |= !item.earlier.insert(left);
            (item.since, item.key) = (now, key);
        }
    }

    fn beat(&mut self, beat: Beat, now: Duration) {
        let it = self.beats.entry(beat).or_default();
        it.longest_pause = it.longest_pause.max(now - it.last);
        (it.count, it.last) = (it.count + 1, now);
    }

    fn note_value(&mut self, pattern: &str, old: Option<&KeyValue>, new: &KeyValue, now: Duration) {
        let values = self.values.entry(pattern.to_owned()).or_default();
        let Some(old) = old else { return };
        values.changes += 1;
        match number(old).zip(number(new)).filter(|_| new.lease == 0) {
            Some((old, new)) if old < new => values.rises += 1,
            Some((from, to)) if from > to => {
                let (key, revision) = (shown(&new.key), new.mod_revision);
                let text = format!("{key} fell from {from} to {to} at revision {revision}");
                values.fall.get_or_insert((now, text));
            }
            _ => {}
        }
    }

    /// The key and its new value, if `call` writes without a comparison right after a failed read of that key.
    pub(super) fn blind_write(&self, call: &Call, now: Duration) -> Option<(Bytes, Option<Bytes>)> {
        let (key, value) = match call {
            Call::Single(Operation::RequestPut(put)) => (&put.key, Some(put.value.clone())),
            Call::Single(Operation::RequestDeleteRange(delete)) => (&delete.key, None),
            _ => return None,
        };
        let mut recent = self.failed_reads.iter().filter(|(_, at)| now < **at + REACTION_TIME);
        recent.any(|(range, _)| range.contains(key)).then(|| (key.clone(), value))
    }

    pub(super) fn ended(&mut self, exchange: &Exchange, now: Duration) {
        if let (Some(key), Some(reply)) = (&exchange.blind_key, &exchange.reply)
            && let Some(values) = self.values.get_mut(&Shape::of(key).pattern)
        {
            let (key, revision) = (shown(key), reply.revision);
            let text = format!(
                "a read of {key} failed, and the program then replaced its value at revision {revision}"
            );
            values.blind_write.get_or_insert((now, text));
        }
        if !exchange.call.is_read() {
            return;
        }
        self.failed_reads.retain(|_, at| now < *at + REACTION_TIME);
        for range in exchange.call.ranges() {
            if !exchange.is_confirmed() {
                self.failed_reads.insert(range, now);
                continue;
            }
            self.failed_reads.retain(|it, _| !it.contains(&range.key) && !range.contains(&it.key));
            if let Some(values) = self.values.get_mut(&Shape::of(&range.key).pattern) {
                values.is_read = true;
            }
        }
    }
}
