//! The cache of serializable reads.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::request_op::Request;
use detcd_api::etcdserverpb::{RangeRequest, TxnRequest};
use detcd_watch::KeyRange;
use tonic::Status;

use super::caller::Caller;
use super::codec::{decode, encode};
use super::methods;
use crate::lock;

const ENTRIES_MAX: usize = 2048;
pub(super) const BYTES_MAX: usize = 64 << 20;
const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// A write to more ranges than this clears the whole cache, which is cheaper than checking every entry for overlap.
const RANGES_MAX: usize = 256;

type Key = (Caller, Bytes);

pub(super) struct Cache {
    ttl: Duration,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    by_age: BTreeMap<Ticket, Entry>,
    tickets: BTreeMap<Key, Ticket>,
    next: u64,
    bytes: usize,
    bytes_max: usize,
}

/// A cached read. It is inserted without a response when the read starts, so that a concurrent write can invalidate it.
struct Entry {
    key: Key,
    range: Option<KeyRange>,
    /// The time since the start of the proxy.
    asked: Duration,
    response: Option<Bytes>,
}

/// Identifies a cache entry; `Cache::get` returns one on a miss, for `Cache::fill`. Tickets increase over time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

impl Entry {
    fn bytes(&self) -> usize {
        // The request counts twice, because `range` holds a second copy of its keys.
        2 * self.key.1.len() + self.response.as_ref().map_or(0, Bytes::len)
    }
}

impl Entries {
    fn insert(&mut self, ticket: Ticket, entry: Entry) {
        self.bytes += entry.bytes();
        self.tickets.insert(entry.key.clone(), ticket);
        self.by_age.insert(ticket, entry);
        while (self.by_age.len() > ENTRIES_MAX || self.bytes > self.bytes_max)
            && let Some(oldest) = self.by_age.keys().next()
        {
            self.remove(*oldest);
        }
    }

    fn remove(&mut self, ticket: Ticket) -> Option<Entry> {
        let entry = self.by_age.remove(&ticket)?;
        self.tickets.remove(&entry.key);
        self.bytes -= entry.bytes();
        Some(entry)
    }
}

impl Cache {
    pub(super) fn new(ttl: Duration, bytes_max: usize) -> Self {
        Self { ttl, entries: Mutex::new(Entries { bytes_max, ..Entries::default() }) }
    }

    pub(super) fn is_for(&self, request: &RangeRequest) -> bool {
        request.serializable && !self.ttl.is_zero()
    }

    pub(super) fn len(&self) -> usize {
        lock(&self.entries).by_age.len()
    }

    pub(super) fn get(
        &self,
        caller: &Caller,
        request: &RangeRequest,
        now: Duration,
    ) -> Result<Bytes, Ticket> {
        let key = (caller.clone(), encode(request));
        let mut entries = lock(&self.entries);
        if let Some(&ticket) = entries.tickets.get(&key) {
            let entry = &entries.by_age[&ticket];
            if now - entry.asked < self.ttl {
                return entry.response.clone().ok_or(ticket);
            }
            entries.remove(ticket);
        }
        entries.next += 1;
        let (ticket, range) =
            (Ticket(entries.next), KeyRange::from_wire(&request.key, &request.range_end));
        entries.insert(ticket, Entry { key, range, asked: now, response: None });
        Err(ticket)
    }

    pub(super) fn fill(&self, ticket: Ticket, response: &[u8]) {
        let mut entries = lock(&self.entries);
        if let Some(mut entry) = entries.remove(ticket)
            && response.len() <= RESPONSE_BYTES_MAX
        {
            entry.response.get_or_insert_with(|| Bytes::copy_from_slice(response));
            entries.insert(ticket, entry);
        }
    }

    /// Returns a guard that invalidates the affected entries when dropped. Hold it until the call has ended.
    pub(super) fn change(&self, path: &str, request: &Bytes) -> Result<Change<'_>, Status> {
        let ranges = match path {
            methods::PUT => Some(written(Request::RequestPut(decode(request.clone())?))),
            methods::DELETE_RANGE => {
                Some(written(Request::RequestDeleteRange(decode(request.clone())?)))
            }
            methods::TXN => Some(written(Request::RequestTxn(decode(request.clone())?))),
            _ => (path == methods::LEASE_GRANT || methods::is_repeatable(path)).then(Vec::new),
        };
        Ok(Change { cache: self, ranges: ranges.filter(|ranges| ranges.len() <= RANGES_MAX) })
    }
}

/// On drop, evicts the entries that a call may have made stale, even if the call failed or was cancelled.
pub(super) struct Change<'a> {
    cache: &'a Cache,
    /// The key ranges that the call may write; `None` invalidates the whole cache.
    ranges: Option<Vec<KeyRange>>,
}

impl Change<'_> {
    pub(super) fn may_write(&self) -> bool {
        !self.ranges.as_ref().is_some_and(Vec::is_empty)
    }

    fn affects(&self, entry: &Entry) -> bool {
        let (Some(ranges), Some(read)) = (&self.ranges, &entry.range) else { return true };
        ranges.iter().any(|written| written.contains(start(read)) || read.contains(start(written)))
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        if !self.may_write() {
            return;
        }
        let mut entries = lock(&self.cache.entries);
        let affected = entries.by_age.iter().filter(|(_, entry)| self.affects(entry));
        for ticket in affected.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
            entries.remove(ticket);
        }
    }
}

fn start(range: &KeyRange) -> &[u8] {
    match range {
        KeyRange::Key(key) => key,
        KeyRange::Span(span) => &span.start,
    }
}

fn written(request: Request) -> Vec<KeyRange> {
    match request {
        Request::RequestRange(_) => Vec::new(),
        Request::RequestPut(put) => vec![KeyRange::Key(put.key)],
        Request::RequestDeleteRange(delete) => {
            Vec::from_iter(KeyRange::from_wire(&delete.key, &delete.range_end))
        }
        Request::RequestTxn(TxnRequest { success, failure, .. }) => success
            .into_iter()
            .chain(failure)
            .filter_map(|op| op.request)
            .flat_map(written)
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::PutRequest;

    use super::*;

    const TTL: Duration = Duration::from_secs(1);

    fn get(cache: &Cache, key: usize, now: Duration) -> Result<Bytes, Ticket> {
        let request = RangeRequest::key(key.to_string());
        cache.get(&Caller::default(), &request, now)
    }

    #[test]
    fn a_write_invalidates_a_pending_read_and_cached_reads_expire() {
        let (cache, now) = (Cache::new(TTL, BYTES_MAX), Duration::ZERO);
        let tickets = [1, 2].map(|key| get(&cache, key, now).unwrap_err());
        drop(cache.change(methods::PUT, &encode(&PutRequest::new("1", ""))));
        for ticket in tickets {
            cache.fill(ticket, b"old");
        }
        assert!(get(&cache, 1, now).is_err());
        assert_eq!(get(&cache, 2, now + TTL / 2).unwrap(), "old");
        assert!(get(&cache, 2, now + TTL).is_err());
    }

    #[test]
    fn entries_and_bytes_are_limited() {
        for (bytes, count, kept) in
            [(1, 3000, ENTRIES_MAX), (RESPONSE_BYTES_MAX, 20, 15), (RESPONSE_BYTES_MAX + 1, 1, 0)]
        {
            let (cache, now) = (Cache::new(TTL, BYTES_MAX), Duration::ZERO);
            for key in 0..count {
                cache.fill(get(&cache, key, now).unwrap_err(), &vec![0; bytes]);
            }
            assert_eq!(cache.len(), kept);
        }
    }
}
