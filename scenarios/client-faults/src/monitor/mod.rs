//! Follows the calls of clients and the keys of the cluster, and passes both to the checks.

mod check;
mod conduct;
mod habits;
mod journal;
mod keys;
mod leases;
mod locks;
mod promises;
mod repeats;
mod retries;
mod senders;
mod shape;
#[cfg(test)]
mod tests;
mod updates;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::WatchResponse;
use detcd_api::etcdserverpb::request_op::Request as Operation;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::mvccpb::KeyValue;
use reports::{Finding, Tone};
use tonic::{Code, Status};

pub use self::check::Check;
pub use self::conduct::Conduct;
pub use self::habits::Habits;
pub use self::journal::{CallRecord, FaultRecord, Journal};
pub(crate) use self::keys::Keys;
pub(crate) use self::senders::Sender;
use self::watches::{Moment, News};
use crate::call::{Call, Reply};
use crate::key_range::{KeyRange, shown};
use crate::{Condition, Ends, Promise};

/// The watch id of a progress notification for a whole stream.
pub(crate) const ALL_WATCHERS: i64 = -1;
/// A check remembers at most this many leases, keys or values of a client.
const TRACKED_MAX: usize = 100_000;

/// A call with one request.
pub(crate) struct Exchange {
    ends: Ends,
    sender: Sender,
    began: Duration,
    pub(crate) call: Call,
    swapped_value: Option<Bytes>,
    /// The key whose value the call replaces right after a failed read.
    blind_key: Option<Bytes>,
    /// The answer of the cluster, which a fault may keep from the client.
    pub(crate) reply: Option<Reply>,
    /// The status that the client was sent. `None` if the call was cancelled or the member was killed.
    pub(crate) result: Option<Result<(), Status>>,
}

#[derive(Default)]
struct Client {
    has_exited: bool,
    has_lost_key: bool,
    has_lost_lock: bool,
    has_lost_reply: bool,
    has_failed_call: bool,
    leases: leases::Leases,
    locks: locks::Locks,
    repeats: repeats::Repeats,
    retries: retries::Retries,
    updates: updates::Updates,
    watches: watches::Watches,
}

#[derive(Default)]
pub struct Monitor {
    pub journal: Journal,
    keys: Keys,
    clients: BTreeMap<usize, Client>,
    senders: senders::Senders,
    promises: promises::Promises,
    ignored: Vec<Check>,
    conduct: Option<Conduct>,
}

impl Monitor {
    pub fn new(promises: &[Promise], ignored: &[Check]) -> Self {
        Self {
            promises: promises::Promises::new(promises),
            ignored: ignored.to_vec(),
            ..Self::default()
        }
    }

    /// Takes all changes of one revision. A deleted key has version 0. Known revisions are ignored, so every member can
    /// report.
    pub fn applied(&mut self, revision: i64, changes: impl IntoIterator<Item = KeyValue>) {
        if revision <= self.keys.revision {
            return;
        }
        let now = self.journal.now();
        let mut is_promised = false;
        for change in changes {
            is_promised |= self.promises.concern(&change.key);
            if let Some(conduct) = &mut self.conduct {
                conduct.changed(self.keys.get(&change.key), &change, now);
            }
            let Some(deleted) = self.keys.apply(change) else { continue };
            for client in self.clients.values_mut() {
                client.has_lost_key |= client.leases.deleted(&deleted.key, now);
                client.locks.deleted(&deleted, &self.keys);
                client.has_lost_lock |= client.locks.has_loss();
            }
        }
        if let Some(conduct) = &mut self.conduct {
            conduct.committed(now);
        }
        if is_promised {
            self.promises.changed(&self.keys, now);
        }
    }

    /// Replaces all keys, for example after a restore.
    pub fn replace_keys(&mut self, revision: i64, kvs: Vec<KeyValue>) {
        if revision < self.keys.revision {
            self.clients.values_mut().for_each(|client| client.watches.rewind(revision));
        }
        if let Some(conduct) = &mut self.conduct {
            conduct.is_incomplete = true;
        }
        self.keys.replace(revision, kvs);
        self.promises.changed(&self.keys, self.journal.now());
    }

    pub fn revision(&self) -> i64 {
        self.keys.revision
    }

    /// A client that has exited need not recover.
    pub fn exited(&mut self, client: usize) {
        self.clients.entry(client).or_default().has_exited = true;
    }

    /// Undoes [`Self::exited`]. The client need not replace the watches that have ended from the time `since` on.
    pub fn returned(&mut self, client: usize, since: Duration) {
        let client = self.clients.entry(client).or_default();
        client.has_exited = false;
        client.watches.forgive(since);
    }

    pub fn record_conduct(&mut self) {
        self.conduct.get_or_insert_default();
    }

    /// What the clients have done since [`Self::record_conduct`].
    pub fn conduct(&mut self) -> Option<&Conduct> {
        let conduct = self.conduct.as_mut()?;
        conduct.lasted = self.journal.now();
        Some(conduct)
    }

    /// Switches off all checks but `always` and `eventually`, for a client that is not under test.
    pub fn ignore_calls(&mut self) {
        self.ignored.extend(self.chances().into_iter().map(|(check, _)| check));
    }

    /// The error describes the actual state.
    pub fn check(&self, condition: &Condition) -> Result<(), String> {
        condition.check(&self.keys)
    }

    /// The findings about calls that the clients have made.
    pub fn violations(&self) -> Vec<Finding> {
        let of_clients = self.clients.values().flat_map(|it| {
            [
                it.locks.finding(),
                it.repeats.finding().or(it.updates.finding.clone()),
                it.retries.finding.clone(),
            ]
        });
        self.enabled(of_clients.chain([self.promises.broken.clone()]).flatten())
    }

    /// The findings about the current state, which the clients may still repair.
    pub fn defects(&self) -> Vec<Finding> {
        let (keys, journal, now) = (&self.keys, &self.journal, self.journal.now());
        let of_clients = self.running().flat_map(|Client { leases, watches, locks, .. }| {
            [
                leases.lost_key(keys, journal),
                watches.lost(locks),
                watches.gap(keys, locks),
                leases.leak(keys, journal),
                watches.leak(locks, journal),
            ]
        });
        self.enabled(of_clients.flatten().chain(self.promises.unmet(keys, now)))
    }

    /// Each enabled check of calls, and whether a client has met the situation that it judges.
    pub fn chances(&self) -> Vec<(Check, bool)> {
        let any = |has_met: &dyn Fn(&Client) -> bool| self.clients.values().any(has_met);
        let chances = [
            (Check::LostKey, any(&|it| it.has_lost_key)),
            (Check::LostWatch, any(&|it| it.watches.has_broken)),
            (Check::WatchGap, any(&|it| it.watches.could_miss(&self.keys))),
            (Check::UnfencedWrite, any(&|it| it.has_lost_lock)),
            (Check::RepeatedWrite, any(&|it| it.has_lost_reply)),
            (Check::NoBackoff, any(&|it| it.has_failed_call)),
            (Check::LeaseLeak, any(&|it| it.has_lost_key || it.leases.has_replaced())),
            (Check::WatchLeak, any(&|it| it.watches.has_broken)),
        ];
        chances.into_iter().filter(|(check, _)| !self.ignored.contains(check)).collect()
    }

    /// Picks a watched range and one of its keys in round-robin order. Skips the watches of locks.
    pub(crate) fn watched(&self, turn: usize) -> Option<(KeyRange, Option<Bytes>)> {
        const KEYS_MAX: usize = 16;
        let ranges: BTreeSet<&KeyRange> = self
            .running()
            .flat_map(|it| it.watches.ranges().filter(|range| !it.locks.is_lock(&range.key)))
            .collect();
        let range = *ranges.iter().nth(turn.checked_rem(ranges.len())?)?;
        let keys: Vec<_> = self.keys.inside(range).take(KEYS_MAX).collect();
        let key = (turn / ranges.len()).checked_rem(keys.len()).map(|at| keys[at].clone());
        Some((range.clone(), key))
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.running().all(|client| client.leases.is_settled(&self.keys, &self.journal))
    }

    fn running(&self) -> impl Iterator<Item = &Client> {
        self.clients.values().filter(|client| !client.has_exited)
    }

    fn enabled(&self, findings: impl Iterator<Item = Finding>) -> Vec<Finding> {
        findings.filter(|it| !self.ignored.iter().any(|check| check.name() == it.checker)).collect()
    }

    fn moment(&self) -> Moment {
        let has_fault = self.journal.faults().any(|fault| fault.to.is_none());
        Moment { at: self.journal.now(), revision: self.keys.revision, has_fault }
    }

    fn client(&mut self, ends: Ends) -> &mut Client {
        self.clients.entry(ends.client).or_default()
    }

    pub(crate) fn leases_below(&self, prefix: &str) -> BTreeSet<i64> {
        self.keys.below(prefix.as_bytes()).map(|kv| kv.lease).filter(|id| *id != 0).collect()
    }

    pub(crate) fn sender(&mut self, process: u32) -> Sender {
        self.senders.called(process, self.journal.now())
    }

    pub(crate) fn began(&mut self, ends: Ends, sender: Sender, call: Call) -> Exchange {
        let began = self.journal.now();
        self.client(ends).leases.requested(&call, began);
        self.clients.entry(ends.client).or_default().locks.requested(sender, &call, &self.keys);
        self.clients.values_mut().for_each(|client| client.leases.withdraw(&call, &self.keys));
        if call.is_serializable() {
            self.journal.serializable_reader = Some(ends.member);
        }
        let swapped_value = updates::swapped_value(&call, &self.keys);
        let blind_write = self.conduct.as_ref().and_then(|it| it.blind_write(&call, began));
        let blind_key = blind_write.and_then(|(key, value)| {
            let old = self.keys.get(&key)?;
            (old.lease == 0 && Some(&old.value) != value.as_ref()).then_some(key)
        });
        Exchange { ends, sender, began, call, swapped_value, blind_key, reply: None, result: None }
    }

    pub(crate) fn executed(&mut self, exchange: &Exchange) {
        let Some(reply) = &exchange.reply else { return };
        let (now, client) =
            (self.journal.now(), self.clients.entry(exchange.ends.client).or_default());
        client.locks.executed(exchange, &self.keys, now);
        if let Some(lease) = &reply.granted {
            client.leases.granted(lease.id, lease.ttl, now);
        }
        for operation in &reply.executed {
            match operation {
                Operation::RequestPut(put) if !client.locks.is_queued(&put.key) => {
                    client.leases.put(put, now)
                }
                Operation::RequestRange(read) if !read.count_only => {
                    let revision = if read.revision > 0 { read.revision } else { reply.revision };
                    client.watches.read(KeyRange::new(&read.key, &read.range_end), revision);
                }
                _ => {}
            }
        }
    }

    pub(crate) fn ended(&mut self, exchange: &Exchange) {
        let &Exchange { ends, began, .. } = exchange;
        let (now, request) = (self.journal.now(), exchange.call.to_string());
        let (result, tone) = exchange.describe_result();
        let client = self.clients.entry(ends.client).or_default();
        client.repeats.ended(exchange, &self.keys, now);
        client.updates.ended(exchange, now);
        if let Some(conduct) = &mut self.conduct {
            conduct.ended(exchange, now);
        }
        client.has_lost_reply |=
            exchange.call.is_write() && exchange.reply.is_some() && !exchange.is_confirmed();
        client.has_failed_call |= matches!(exchange.result, Some(Err(_)));
        match &exchange.result {
            Some(Ok(())) => {
                client.retries.succeeded(&request);
                self.journal.acknowledged_writes += u64::from(exchange.call.is_write());
            }
            Some(Err(_)) => client.retries.failed(&request, &result, began, now),
            None => {}
        }
        self.journal.add(CallRecord { ends, from: began, to: now, request, result, tone });
    }

    pub(crate) fn renewed(&mut self, ends: Ends, lease: i64, ttl: i64) {
        let (now, request) = (self.journal.now(), Call::KeepAlive(lease).to_string());
        self.client(ends).leases.renewed(lease, ttl, now);
        if ttl <= 0 {
            return self.stream_failed(ends, &request, "the lease is gone");
        }
        self.journal.note(ends, request, format!("TTL {ttl} s"), Tone::Good);
    }

    pub(crate) fn stream_failed(&mut self, ends: Ends, request: &str, error: &str) {
        let (now, error) = (self.journal.now(), shown(error.as_bytes()));
        self.client(ends).has_failed_call = true;
        self.client(ends).retries.failed(request, &error, now, now);
        self.journal.note(ends, request.to_owned(), error, Tone::Refused);
    }

    pub(crate) fn watch_requested(&mut self, ends: Ends, stream: u64, request: &RequestUnion) {
        let now = self.moment();
        self.client(ends).watches.requested(stream, request, now);
    }

    /// Returns the range of the watcher that `response` creates, if any.
    pub(crate) fn watch_answered(
        &mut self,
        ends: Ends,
        stream: u64,
        response: &WatchResponse,
    ) -> Option<KeyRange> {
        let now = self.journal.now();
        let (range, news) = self.client(ends).watches.answered(stream, response, now)?;
        let request = format!("watch {range}");
        let is_created = matches!(news, News::Created { .. });
        let (result, tone) = match news {
            News::Created { start } => (format!("from revision {start}"), Tone::Good),
            News::Events { count, revision } => {
                (format!("revision {revision}, events: {count}"), Tone::Event)
            }
            News::Cancelled { cause, requested } => {
                self.client(ends).retries.failed(&request, &cause, requested, now);
                (cause, Tone::Refused)
            }
        };
        self.journal.note(ends, request, result, tone);
        is_created.then_some(range)
    }

    /// Without an error, the client has closed the stream.
    pub(crate) fn watch_stream_ended(&mut self, ends: Ends, stream: u64, error: Option<&str>) {
        let now = self.moment();
        if self.client(ends).watches.ended(stream, error, now)
            && let Some(error) = error
        {
            self.journal.note(
                ends,
                "watch stream".to_owned(),
                shown(error.as_bytes()),
                Tone::Refused,
            );
        }
    }

    pub(crate) fn watchers_behind(&mut self, ends: Ends, stream: u64, revision: i64) -> Vec<i64> {
        self.client(ends).watches.behind(stream, revision)
    }
}

impl Exchange {
    fn is_confirmed(&self) -> bool {
        matches!(self.result, Some(Ok(())))
    }

    fn describe_result(&self) -> (String, Tone) {
        let effect = self.reply.as_ref().map(|reply| match &reply.granted {
            Some(lease) => format!("lease {:x}, TTL {} s", lease.id, lease.ttl),
            None => format!("revision {}", reply.revision),
        });
        let (error, tone) = match &self.result {
            Some(Ok(())) => return (effect.unwrap_or_else(|| "ok".to_owned()), Tone::Good),
            Some(Err(status)) if status.code() == Code::Unavailable => {
                (status.message(), Tone::Unknown)
            }
            Some(Err(status)) => (status.message(), Tone::Refused),
            None => ("no reply", Tone::Unknown),
        };
        let hidden = effect.map(|effect| format!(", but applied: {effect}")).unwrap_or_default();
        (shown(error.as_bytes()) + &hidden, tone)
    }
}

/// Whether resources were created again and again since the first fault. A pool of workers creates its resources
/// together.
fn accumulates(created: impl Iterator<Item = Duration>, journal: &Journal) -> bool {
    const DISTANCE: Duration = Duration::from_secs(1);
    const OCCASIONS_MIN: usize = 4;
    let Some(first_fault) = journal.next_fault(Duration::ZERO) else { return false };
    let mut occasions: Vec<Duration> = created.filter(|at| *at >= first_fault).collect();
    occasions.sort();
    occasions.dedup_by(|later, earlier| *later < *earlier + DISTANCE);
    occasions.len() >= OCCASIONS_MIN
}
