//! The rules of leases, without their expiry.

use detcd_api::Error;
use detcd_api::authpb::permission::Type::{self, Read, Write};
use detcd_api::etcdserverpb::*;
use jepsen_like::history::Blob;

use super::Oracle;
use super::exchange::{Exchange, Step, same, when};
use super::key_requests::blob;

/// etcd's `MaxLeaseTTL`.
const TTL_MAX: i64 = 9_000_000_000;
/// A new leader extends each lease by an election timeout. In seconds.
const EXTENSION_MAX: i64 = 10;

impl Oracle {
    /// Needs a TTL above the cluster's minimum.
    pub(super) fn lease_grant(&mut self, exchange: &Exchange<'_>) -> Step {
        let LeaseGrantRequest { ttl, id } = exchange.request();
        let invalid = when(ttl > TTL_MAX, Error::LeaseTTLTooLarge);
        exchange.refuse([self.accounts.needs_user(exchange.user), invalid, self.needs_space()])?;
        exchange.refuse([when(self.leases.contains_key(&id), Error::LeaseExist)])?;
        let granted: LeaseGrantResponse = exchange.response()?;
        let id = if id == 0 { granted.id.max(1) } else { id };
        self.leases.insert(id, ttl);
        same("(id, TTL)", (id, ttl), (granted.id, granted.ttl))
    }

    pub(super) fn lease_revoke(&mut self, exchange: &Exchange<'_>) -> Step {
        let LeaseRevokeRequest { id } = exchange.request();
        self.permit(exchange, Write, [id])?;
        exchange.refuse([when(self.leases.remove(&id).is_none(), Error::LeaseNotFound)])?;
        self.keys.expire(id);
        Ok(())
    }

    pub(super) fn lease_keep_alive(&mut self, exchange: &Exchange<'_>) -> Step {
        let LeaseKeepAliveRequest { id } = exchange.request();
        self.permit(exchange, Write, [id])?;
        let renewed: LeaseKeepAliveResponse = exchange.response()?;
        same("(id, TTL)", (id, self.granted_ttl(id)), (renewed.id, renewed.ttl))
    }

    pub(super) fn lease_time_to_live(&mut self, exchange: &Exchange<'_>) -> Step {
        let LeaseTimeToLiveRequest { id, keys } = exchange.request();
        self.permit(exchange, Read, keys.then_some(id))?;
        let told: LeaseTimeToLiveResponse = exchange.response()?;
        let granted = self.granted_ttl(id);
        let left = if granted == 0 { -1 } else { told.ttl.clamp(1, granted + EXTENSION_MAX) };
        same("(id, granted TTL, TTL)", (id, granted, left), (told.id, told.granted_ttl, told.ttl))?;
        let mut listed: Vec<Blob> = told.keys.iter().map(blob).collect();
        listed.sort();
        same("the list of keys", if keys { self.keys_of(id) } else { Vec::new() }, listed)
    }

    pub(super) fn lease_leases(&mut self, exchange: &Exchange<'_>) -> Step {
        self.permit(exchange, Read, self.leases.keys().copied())?;
        let listed = exchange.response::<LeaseLeasesResponse>()?.leases;
        let mut listed: Vec<i64> = listed.iter().map(|lease| lease.id).collect();
        listed.sort_unstable();
        same("the list of leases", self.leases.keys().copied().collect(), listed)
    }

    pub(super) fn needs_keys_of(&self, user: Option<&str>, access: Type, id: i64) -> Option<Error> {
        let needs = |key| self.accounts.needs(user, access, key, &Blob::default());
        self.keys_of(id).iter().find_map(needs)
    }

    fn permit(
        &self,
        exchange: &Exchange<'_>,
        access: Type,
        ids: impl IntoIterator<Item = i64>,
    ) -> Step {
        let forbidden =
            ids.into_iter().find_map(|id| self.needs_keys_of(exchange.user, access, id));
        exchange.refuse([self.accounts.needs_user(exchange.user).or(forbidden)])
    }

    fn keys_of(&self, id: i64) -> Vec<Blob> {
        if id == 0 { Vec::new() } else { self.keys.attached(id) }
    }

    /// 0 if the lease does not exist.
    fn granted_ttl(&self, id: i64) -> i64 {
        self.leases.get(&id).copied().unwrap_or(0)
    }
}
