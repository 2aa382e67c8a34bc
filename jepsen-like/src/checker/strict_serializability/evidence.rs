//! Finds the cause of each revision that no acknowledged write created. The evidence is the entries that members report
//! as applied, watch events, and values in responses. Also checks that refused writes never take effect and that no
//! write takes effect twice ("an operation either completes entirely or not at all": etcd's API guarantees, atomicity).

use std::collections::{BTreeMap, HashMap, HashSet};

use super::super::txn::responses;
use super::anchor::{Anchors, puts};
use super::delivered_revisions::DeliveredRevisions;
use super::{Findings, Statistics, violation};
use crate::history::{
    Applied, Blob, Event, History, KeyValue, KvEventKind, LeaseChange, LeaseId, Micros, OpId,
    Outcome, Request, Response, ResponseOp, WatchRecord,
};
use crate::model::Change;

/// A put or deletion of a key that a client saw in a watch event or a response.
#[derive(Debug, Clone, Copy)]
struct Seen<'h> {
    kind: KvEventKind,
    kv: &'h KeyValue,
}

impl Seen<'_> {
    fn is_telling(&self) -> bool {
        self.kind == KvEventKind::Put && !self.kv.value.is_empty()
    }
}

/// Evidence about the causes of revisions that no acknowledged write created.
#[derive(Debug, Default)]
pub(super) struct Evidence<'h> {
    seen: BTreeMap<i64, Vec<Seen<'h>>>,
    windows: DeliveredRevisions<'h>,
    /// Maps a revision to the index of the operation that is proven to have created it.
    writers: BTreeMap<i64, usize>,
    /// The inverse of `writers`: maps an operation's index to its revision.
    placed: HashMap<usize, i64>,
    /// Maps a revision to the lease whose expiry or revocation created it.
    leases: BTreeMap<i64, LeaseId>,
    /// When a member applied each revision.
    applied: BTreeMap<i64, Micros>,
}

impl<'h> Evidence<'h> {
    pub(super) fn new(
        history: &'h History,
        anchors: &Anchors<'h>,
        findings: &mut Findings,
        statistics: &mut Statistics,
    ) -> Self {
        let mut evidence = Self::default();
        evidence.use_taps(history, anchors, findings, statistics);
        evidence.use_ends_of_leases(history, anchors, findings);
        let gaps = anchors.revisions() > anchors.writes.len();
        if gaps {
            evidence.collect(history, anchors);
            evidence.use_values(anchors, findings, statistics);
        }
        evidence
    }

    pub(super) fn writer(&self, revision: i64) -> Option<usize> {
        self.writers.get(&revision).copied()
    }

    pub(super) fn writers(&self) -> impl Iterator<Item = (i64, usize)> {
        self.writers.iter().map(|(&revision, &index)| (revision, index))
    }

    /// `Micros::MAX` if no member has reported the revision.
    pub(super) fn applied_at(&self, revision: i64) -> Micros {
        self.applied.get(&revision).copied().unwrap_or(Micros::MAX)
    }

    /// The lease whose end created a revision, if this is proven.
    pub(super) fn ended_lease(&self, revision: i64) -> Option<LeaseId> {
        self.leases.get(&revision).copied()
    }

    /// The number of revisions that were certainly created by ends of leases.
    pub(super) fn ended_leases(&self) -> usize {
        self.leases.len()
    }

    /// Whether a put was observed at the revision. The end of a lease cannot have created such a revision.
    pub(super) fn saw_a_put(&self, revision: i64) -> bool {
        let seen = self.seen.get(&revision);
        seen.is_some_and(|seen| seen.iter().any(|seen| seen.kind == KvEventKind::Put))
    }

    /// Compares the model's `changes` with what clients saw at the revision, and describes the first mismatch. Either a
    /// client saw a change that `changes` lacks, or `changes` contains a change that a watch of its key did not get.
    pub(super) fn contradiction(&self, revision: i64, changes: &[Change]) -> Option<String> {
        let seen = self.seen.get(&revision)?;
        let missing = seen.iter().find(|seen| {
            !changes.iter().any(|change| change.kind == seen.kind && change.kv == *seen.kv)
        });
        if let Some(missing) = missing {
            return Some(match missing.kind {
                KvEventKind::Put => format!("{} was seen", missing.kv),
                KvEventKind::Delete => format!("a deletion of {} was seen", missing.kv.key),
            });
        }
        let unseen = self.windows.unseen(revision, changes)?;
        Some(format!("a change of {} was not seen", unseen.kv.key))
    }

    /// Whether all watches received the changes of a revision in this order.
    pub(super) fn has_order(&self, revision: i64, changes: &[Change]) -> bool {
        self.windows.have_order(revision, changes)
    }

    /// Assigns operations to revisions, using the members' reports of applied log entries.
    fn use_taps(
        &mut self,
        history: &History,
        anchors: &Anchors<'h>,
        findings: &mut Findings,
        statistics: &mut Statistics,
    ) {
        let mut by_op: Option<HashMap<OpId, usize>> = None;
        for tap in makers(history) {
            self.applied.insert(tap.revision, tap.time);
            let (Some(op), revision) = (tap.op, tap.revision) else { continue };
            let owner = anchors.owner(revision);
            let owner = owner.and_then(|index| anchors.operations.get(index));
            match owner {
                Some(owner) if owner.op == op => {}
                Some(owner) => {
                    let text = format!(
                        "member {} applied operation {op} at revision {revision} (index {}), \
                         but {} by operation {} was acknowledged with it",
                        tap.member, tap.index, owner.request, owner.op
                    );
                    findings
                        .add(violation("UNIQUE", text).at(op, tap.time).at(owner.op, owner.call));
                }
                None => {
                    let by_op = by_op.get_or_insert_with(|| {
                        let indexed = anchors.operations.iter().enumerate();
                        indexed.map(|(index, operation)| (operation.op, index)).collect()
                    });
                    let Some(&index) = by_op.get(&op) else { continue };
                    if self.assign(revision, index, anchors, findings) {
                        statistics.filled_by_tap += 1;
                    }
                }
            }
        }
    }

    /// Finds revisions that the end of a lease created, from the members' reports.
    fn use_ends_of_leases(
        &mut self,
        history: &History,
        anchors: &Anchors<'h>,
        findings: &mut Findings,
    ) {
        let ends = history.events.iter().filter_map(|event| match event {
            Event::Lease(line) if line.change != LeaseChange::Granted => Some((line.index, line)),
            _ => None,
        });
        let ends: HashMap<u64, _> = ends.collect();
        if ends.is_empty() {
            return;
        }
        for tap in makers(history) {
            let Some(line) = ends.get(&tap.index) else { continue };
            self.leases.insert(tap.revision, line.lease);
            let owner = anchors.owner(tap.revision).or_else(|| self.writer(tap.revision));
            if let Some(owner) = owner.and_then(|index| anchors.operations.get(index)) {
                let text = format!(
                    "{} by operation {} and the end of lease {} both made revision {}",
                    owner.request, owner.op, line.lease, tap.revision
                );
                findings.add(violation("UNIQUE", text).at(owner.op, owner.call));
            }
        }
    }

    /// For each revision that no acknowledged write created, collects the changes that clients saw in watch events and
    /// responses.
    fn collect(&mut self, history: &'h History, anchors: &Anchors<'h>) {
        // A corrupt revision cannot make this vector huge: `Anchors::too_many_revisions` has already limited the number
        // of revisions to the number of possible writes.
        let mut open = vec![true; anchors.revisions()];
        for (revision, _) in &anchors.writes {
            if let Some(open) = anchors.place(*revision).and_then(|place| open.get_mut(place)) {
                *open = false;
            }
        }
        let is_gap = |revision: i64| {
            anchors.place(revision).and_then(|place| open.get(place)) == Some(&true)
        };
        self.windows = DeliveredRevisions::new(history, &is_gap);
        let mut note = |kind, kv: &'h KeyValue| {
            let revision = kv.mod_revision;
            if is_gap(revision) {
                let seen = self.seen.entry(revision).or_default();
                if !seen.iter().any(|seen| seen.kind == kind && seen.kv == kv) {
                    seen.push(Seen { kind, kv });
                }
            }
        };
        for event in &history.events {
            match event {
                Event::Watch(line) => {
                    if let WatchRecord::Events { events, .. } = &line.record {
                        events.iter().for_each(|event| note(event.kind, &event.kv));
                    }
                }
                Event::Ok { response, .. } => {
                    each_whole_kv(response, &mut |kv| note(KvEventKind::Put, kv));
                }
                Event::Began { .. }
                | Event::Invoke { .. }
                | Event::Fail { .. }
                | Event::Info { .. }
                | Event::Leader(_)
                | Event::Access(_)
                | Event::Upkeep(_)
                | Event::Applied(_)
                | Event::Lease(_)
                | Event::CompactedAt { .. }
                | Event::Observed(_)
                | Event::Healed { .. } => {}
            }
        }
    }

    /// Identifies the operation that created a revision by the value that clients saw at this revision. This works if
    /// only one operation wrote the value. Empty values are ignored, because the lock service writes them for every
    /// client.
    fn use_values(
        &mut self,
        anchors: &Anchors<'h>,
        findings: &mut Findings,
        statistics: &mut Statistics,
    ) {
        let mut wanted: HashMap<(&Blob, &Blob), WriterCount> = HashMap::new();
        for seen in self.seen.values().flatten().filter(|seen| seen.is_telling()) {
            wanted.insert((&seen.kv.key, &seen.kv.value), WriterCount::Nobody);
        }
        let mut repeated: HashSet<&Blob> = HashSet::new();
        for (index, operation) in anchors.operations.iter().enumerate() {
            for put in puts(operation.request) {
                if put.ignore_value {
                    repeated.insert(&put.key);
                } else if let Some(wrote) = wanted.get_mut(&(&put.key, &put.value)) {
                    wrote.add(index);
                }
            }
        }
        // A put with `ignore_value` writes the key's old value again, so the values of that key do not identify their
        // writer.
        wanted.retain(|(key, _), _| !repeated.contains(key));
        let revisions: Vec<(i64, Vec<Seen<'h>>)> =
            self.seen.iter().map(|(revision, seen)| (*revision, seen.clone())).collect();
        for (revision, seen) in revisions {
            for seen in seen.iter().filter(|seen| seen.is_telling()) {
                match wanted.get(&(&seen.kv.key, &seen.kv.value)) {
                    Some(WriterCount::Nobody) => {
                        let text =
                            format!("{} was seen, but no operation wrote that value", seen.kv);
                        findings.add(violation("PHANTOM", text));
                    }
                    Some(WriterCount::One(index)) if self.writer(revision) != Some(*index) => {
                        if self.assign(revision, *index, anchors, findings) {
                            statistics.filled_by_value += 1;
                        }
                    }
                    Some(WriterCount::One(_) | WriterCount::Several) | None => {}
                }
            }
        }
    }

    /// Records operation `index` as the writer of `revision`. Reports a violation and returns false if the operation
    /// was refused, the operation already has a revision, or the revision already has a writer.
    fn assign(
        &mut self,
        revision: i64,
        index: usize,
        anchors: &Anchors<'h>,
        findings: &mut Findings,
    ) -> bool {
        let Some(operation) = anchors.operations.get(index) else { return false };
        let (op, request) = (operation.op, operation.request);
        let twice = |first: i64| {
            format!(
                "{request} by operation {op} took effect twice, at revisions {first} and {revision}"
            )
        };
        let elsewhere = match operation.outcome {
            // One lock request may create two revisions: the lock service writes the client's key and may delete it
            // again.
            Outcome::Ok(_) | Outcome::Info(_) if matches!(request, Request::Lock(_)) => None,
            Outcome::Ok(response) => Some(response.header().revision),
            Outcome::Info(_) => self.placed.get(&index).copied(),
            Outcome::Fail(error) => {
                let kind = error.kind;
                let text = format!(
                    "{request} by operation {op} was refused ({kind:?}) and yet took effect at \
                        revision {revision}"
                );
                findings.add(violation("PHANTOM", text).at(op, operation.call));
                return false;
            }
        };
        if let Some(first) = elsewhere {
            findings.add(violation("DUPLICATE_APPLY", twice(first)).at(op, operation.call));
            return false;
        }
        if let Some(&other) = self.writers.get(&revision)
            && let Some(other) = anchors.operations.get(other)
        {
            let text = format!(
                "{} by operation {} and {request} by operation {op} both made revision {revision}",
                other.request, other.op
            );
            findings.add(violation("UNIQUE", text).at(op, operation.call).at(other.op, other.call));
            return false;
        }
        self.writers.insert(revision, index);
        self.placed.insert(index, revision);
        true
    }
}

/// How many operations write a certain value to a certain key.
enum WriterCount {
    Nobody,
    One(usize),
    Several,
}

impl WriterCount {
    fn add(&mut self, index: usize) {
        *self = match self {
            Self::Nobody => Self::One(index),
            Self::One(other) if *other == index => Self::One(index),
            Self::One(_) | Self::Several => Self::Several,
        };
    }
}

/// The applied log entries that incremented the store's revision.
fn makers(history: &History) -> Vec<&Applied> {
    let mut entries: BTreeMap<u64, &Applied> = BTreeMap::new();
    for event in &history.events {
        if let Event::Applied(tap) = event {
            entries.entry(tap.index).or_insert(tap);
        }
    }
    let mut before = history.first_revision();
    let made = entries.into_values().filter(|tap| {
        let made = tap.revision.checked_sub(1) == Some(before);
        before = tap.revision;
        made
    });
    made.collect()
}

/// Calls `visit` for each key-value in a response, except those that may come from a keys-only
/// read.
fn each_whole_kv<'h>(response: &'h Response, visit: &mut impl FnMut(&'h KeyValue)) {
    match response {
        Response::Range(range) => whole(&range.kvs, visit),
        Response::Put(put) => put.prev_kv.iter().for_each(visit),
        Response::DeleteRange(delete) => delete.prev_kvs.iter().for_each(visit),
        Response::Txn(txn) => responses(txn).for_each(|response| match response {
            ResponseOp::Range(range) => whole(&range.kvs, visit),
            ResponseOp::Put(put) => put.prev_kv.iter().for_each(&mut *visit),
            ResponseOp::DeleteRange(delete) => delete.prev_kvs.iter().for_each(&mut *visit),
            ResponseOp::Txn(_) => {}
        }),
        Response::Compact(_) | Response::Lease(_) | Response::Lock(_) => {}
    }
}

/// Visits the key-values that have a value. An empty value may come from a keys-only read, which hides the real value.
fn whole<'h>(kvs: &'h [KeyValue], visit: &mut impl FnMut(&'h KeyValue)) {
    kvs.iter().filter(|kv| !kv.value.is_empty()).for_each(visit);
}
