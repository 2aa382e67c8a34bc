//! The checks `lost-key` and `lease-leak`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::PutRequest;
use reports::Finding;

use super::{Check, Journal, Keys, TRACKED_MAX, accumulates};
use crate::call::Call;
use crate::key_range::{KeyRange, directory, shown};

/// Without this limit, a lease with a long TTL would count as renewed long after its last keep-alive.
const IDLE_RENEWAL_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Default)]
struct Lease {
    ttl: Duration,
    granted: Duration,
    /// The latest request that tried to attach a key.
    used: Duration,
    keep_alive_sent: Option<Duration>,
    /// The latest successful keep-alive.
    renewed: Option<Duration>,
    /// When one of its keys has moved to another lease.
    replaced: Option<Duration>,
}

/// A key that the client has put with a lease.
struct Registration {
    lease: i64,
    first_put: Duration,
    last_put: Duration,
    deleted: Option<Duration>,
    /// Whether an earlier lease of the key was kept alive.
    was_kept_alive: bool,
    /// Whether a client has asked to remove the key.
    is_withdrawn: bool,
}

#[derive(Default)]
pub(super) struct Leases {
    leases: BTreeMap<i64, Lease>,
    registrations: BTreeMap<Bytes, Registration>,
    keys_by_lease: BTreeSet<(i64, Bytes)>,
}

impl Leases {
    pub(super) fn requested(&mut self, call: &Call, now: Duration) {
        let mut update = |id, change: &dyn Fn(&mut Lease)| _ = self.leases.get_mut(&id).map(change);
        match call {
            Call::KeepAlive(id) => update(*id, &|it| it.keep_alive_sent = Some(now)),
            Call::Lock { lease, .. } => update(*lease, &|it| it.used = now),
            _ => call.puts().for_each(|put| update(put.lease, &|it| it.used = now)),
        }
    }

    /// Notes the keys that a call of any client tries to remove.
    pub(super) fn withdraw(&mut self, call: &Call, keys: &Keys) {
        call.deletes().for_each(|range| self.withdraw_range(&range));
        let &Call::Revoke(id) = call else { return };
        let attached = self.keys_by_lease.range((id, Bytes::new())..).take_while(|it| it.0 == id);
        // Libraries also revoke a lost lease before they register again. That does not withdraw its keys.
        for (_, key) in attached.filter(|(_, key)| keys.has_lease(key, id)) {
            self.registrations.entry(key.clone()).and_modify(|it| it.is_withdrawn = true);
        }
        self.leases.entry(id).and_modify(|it| it.renewed = None);
    }

    fn withdraw_range(&mut self, range: &KeyRange) {
        let from = self.registrations.range_mut(range.key.clone()..);
        from.take_while(|(key, _)| range.contains(key)).for_each(|(_, it)| it.is_withdrawn = true);
    }

    pub(super) fn granted(&mut self, id: i64, ttl: i64, now: Duration) {
        if self.leases.len().max(self.registrations.len()) >= TRACKED_MAX {
            *self = Self::default();
        }
        let ttl = Duration::from_secs(ttl.unsigned_abs());
        let lease = self.leases.entry(id).or_default();
        (lease.ttl, lease.granted) = (ttl, now);
    }

    pub(super) fn renewed(&mut self, id: i64, ttl: i64, now: Duration) {
        self.leases.entry(id).and_modify(|it| it.renewed = (ttl > 0).then_some(now));
    }

    pub(super) fn put(&mut self, put: &PutRequest, now: Duration) {
        if put.ignore_lease {
            return;
        }
        let (mut first_put, mut was_kept_alive) = (now, false);
        if let Some(old) = self.registrations.remove(&put.key) {
            self.keys_by_lease.remove(&(old.lease, put.key.clone()));
            (first_put, was_kept_alive) = (old.first_put, self.is_wanted(&old));
            let replaced = (old.lease != put.lease).then_some(now);
            self.leases.entry(old.lease).and_modify(|it| it.replaced = replaced);
        }
        if self.leases.contains_key(&put.lease) && self.registrations.len() < TRACKED_MAX {
            let new = Registration {
                lease: put.lease,
                first_put,
                last_put: now,
                deleted: None,
                was_kept_alive,
                is_withdrawn: false,
            };
            self.registrations.insert(put.key.clone(), new);
            self.keys_by_lease.insert((put.lease, put.key.clone()));
        }
    }

    /// Returns whether the client still wants the key.
    pub(super) fn deleted(&mut self, key: &Bytes, now: Duration) -> bool {
        self.registrations.entry(key.clone()).and_modify(|it| it.deleted = Some(now));
        self.registrations.get(key).is_some_and(|it| self.is_wanted(it))
    }

    fn is_wanted(&self, it: &Registration) -> bool {
        !it.is_withdrawn && (it.was_kept_alive || self.leases[&it.lease].keep_alive_sent.is_some())
    }

    /// Whether the client has renewed the leases of its keys since the last fault. Otherwise, they may yet expire.
    pub(super) fn is_settled(&self, keys: &Keys, journal: &Journal) -> bool {
        // Keep-alives that a fault has held back arrive late, so the time of the request counts.
        let calm_since = Some(journal.last_fault() + Duration::from_millis(200));
        self.registrations.iter().all(|(key, it)| {
            let lease = &self.leases[&it.lease];
            let is_renewed = lease.keep_alive_sent.min(lease.renewed) > calm_since;
            is_renewed || !self.is_wanted(it) || !keys.has_lease(key, it.lease)
        })
    }

    pub(super) fn lost_key(&self, keys: &Keys, journal: &Journal) -> Option<Finding> {
        // Many libraries put the lease id into the key. So one later key with the same directory and TTL replaces
        // one lost key.
        let family = |key, it: &Registration| (directory(key), self.leases[&it.lease].ttl);
        let mut successors: BTreeSet<_> = self
            .registrations
            .iter()
            .map(|(key, it)| (family(key, it), it.first_put, key.clone()))
            .collect();
        let mut missing: Vec<_> = self
            .registrations
            .iter()
            .filter(|(key, it)| self.is_wanted(it) && keys.get(key).is_none())
            .collect();
        missing.sort_by_key(|(_, it)| it.last_put);
        missing.into_iter().find_map(|(key, it)| {
            let lease = &self.leases[&it.lease];
            let fault = journal.next_fault(it.last_put)?;
            let was_abandoned =
                fault > lease.keep_alive_sent.unwrap_or_default().max(it.last_put) + lease.ttl;
            // A restore can remove a key and keep its lease. The client cannot notice that.
            if was_abandoned || (it.deleted.is_none() && lease.renewed > Some(journal.last_fault()))
            {
                return None;
            }
            let successor =
                successors.range((family(key, it), fault, Bytes::new())..).find(|it| it.2 != key);
            if let Some(successor) = successor.filter(|next| next.0 == family(key, it)).cloned() {
                successors.remove(&successor);
                return None;
            }
            let message = format!(
                "the key {} vanished with its lease {:x}, and the program did not put it again",
                shown(key),
                it.lease
            );
            Some(Check::LostKey.finding(it.deleted.unwrap_or(fault), message))
        })
    }

    pub(super) fn has_replaced(&self) -> bool {
        self.leases.values().any(|it| it.replaced.is_some())
    }

    pub(super) fn leak(&self, keys: &Keys, journal: &Journal) -> Option<Finding> {
        let (now, last_fault) = (journal.now(), journal.last_fault());
        let attached: BTreeSet<i64> = keys.below(b"").map(|kv| kv.lease).collect();
        let is_idle = |(id, it): &(&i64, &Lease)| {
            let is_renewed =
                it.renewed.is_some_and(|at| now < at + (it.ttl * 2 / 3).min(IDLE_RENEWAL_AGE_MAX));
            is_renewed && it.used <= last_fault && !attached.contains(id)
        };
        let idle: Vec<_> = self.leases.iter().filter(is_idle).collect();
        let is_outdated = |it: &Lease| it.replaced.is_some() && it.keep_alive_sent > it.replaced;
        let message = match idle.iter().find(|(_, it)| is_outdated(it)) {
            Some((id, _)) => format!(
                "the program still renews lease {id:x}, whose keys have moved to another lease"
            ),
            None if accumulates(idle.iter().map(|(_, it)| it.granted), journal) => {
                format!("the program renews {} leases that have no keys", idle.len())
            }
            None => return None,
        };
        Some(Check::LeaseLeak.finding(now, message))
    }
}
