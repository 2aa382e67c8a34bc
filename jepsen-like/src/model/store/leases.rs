//! The rules of leases. The model has no clock: an expiry is a revocation by the cluster.

use std::sync::Arc;

use detcd_api::Error;
use detcd_api::authpb::permission::Type::{self, Read, Write};
use detcd_api::etcdserverpb::*;

use super::key_requests::blob;
use super::reply::{Answer, any, refuse, reply, same, sorted, when};
use super::{Command, Requester, Store};
use crate::history::Blob;

/// etcd's `MaxLeaseTTL`.
const TTL_MAX: i64 = 9_000_000_000;
/// In seconds. A lease with a lower TTL may have run out before its revocation.
const LASTING_TTL: i64 = 600;
/// In seconds. A new leader extends each lease by an election timeout.
const EXTENSION_MAX: i64 = 10;

impl Store {
    /// The request must name the id and the TTL that the member has chosen.
    pub(super) fn lease_grant(&mut self, command: &Command) -> Answer {
        let LeaseGrantRequest { ttl, id } = command.request();
        refuse([
            self.tables.accounts.needs_user(&command.by),
            when(ttl > TTL_MAX, Error::LeaseTTLTooLarge),
            self.needs_space(),
            self.needs_intact_data(),
        ])?;
        refuse([when(self.tables.leases.contains_key(&id), Error::LeaseExist)])?;
        Arc::make_mut(&mut self.tables.leases).insert(id, ttl);
        reply(move |given: LeaseGrantResponse| {
            same("(id, TTL)", &(id, ttl), &(given.id, given.ttl))
        })
    }

    pub(super) fn lease_revoke(&mut self, command: &Command) -> Answer {
        let LeaseRevokeRequest { id } = command.request();
        refuse([self.needs_leases(&command.by, Write, [id]), self.needs_intact_data()])?;
        refuse([when(!self.tables.leases.contains_key(&id), Error::LeaseNotFound)])?;
        Arc::make_mut(&mut self.tables.leases).remove(&id);
        self.keys.expire(id);
        Ok(any())
    }

    pub(super) fn lease_keep_alive(&self, command: &Command) -> Answer {
        let LeaseKeepAliveRequest { id } = command.request();
        refuse([self.needs_leases(&command.by, Write, [id])])?;
        let granted = self.granted_ttl(id);
        reply(move |given: LeaseKeepAliveResponse| {
            let ttl = if granted < LASTING_TTL && given.ttl == 0 { 0 } else { granted };
            same("(id, TTL)", &(id, ttl), &(given.id, given.ttl))
        })
    }

    pub(super) fn lease_time_to_live(&self, command: &Command) -> Answer {
        let LeaseTimeToLiveRequest { id, keys } = command.request();
        refuse([self.needs_leases(&command.by, Read, keys.then_some(id))])?;
        let granted = self.granted_ttl(id);
        let keys = if keys { self.keys_of(id) } else { Vec::new() };
        reply(move |given: LeaseTimeToLiveResponse| {
            let left = match granted {
                0 => -1,
                1..LASTING_TTL => given.ttl.min(granted + EXTENSION_MAX),
                _ => given.ttl.clamp(granted - LASTING_TTL, granted + EXTENSION_MAX),
            };
            let given_times = (given.id, given.granted_ttl, given.ttl);
            same("(id, granted TTL, TTL)", &(id, granted, left), &given_times)?;
            same("the list of keys", &keys, &sorted(given.keys.iter().map(blob)))
        })
    }

    pub(super) fn lease_leases(&self, command: &Command) -> Answer {
        let ids = Vec::from_iter(self.tables.leases.keys().copied());
        refuse([self.needs_leases(&command.by, Read, ids.iter().copied())])?;
        reply(move |given: LeaseLeasesResponse| {
            same("the list of leases", &ids, &sorted(given.leases.iter().map(|it| it.id)))
        })
    }

    pub(super) fn needs_keys_of(&self, by: &Requester, access: Type, id: i64) -> Option<Error> {
        let accounts = &self.tables.accounts;
        // Root passes even with outdated credentials.
        if *by != Requester::admitted() {
            accounts.needs_root(by)?;
        }
        self.keys_of(id).iter().find_map(|key| accounts.needs(by, access, key, &Blob::default()))
    }

    fn needs_leases(
        &self,
        by: &Requester,
        access: Type,
        ids: impl IntoIterator<Item = i64>,
    ) -> Option<Error> {
        let forbidden = || ids.into_iter().find_map(|id| self.needs_keys_of(by, access, id));
        self.tables.accounts.needs_user(by).or_else(forbidden)
    }

    fn keys_of(&self, id: i64) -> Vec<Blob> {
        if id == 0 { Vec::new() } else { self.keys.attached(id) }
    }

    /// 0 if the lease does not exist.
    fn granted_ttl(&self, id: i64) -> i64 {
        self.tables.leases.get(&id).copied().unwrap_or(0)
    }
}
