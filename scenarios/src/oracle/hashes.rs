//! Checks that `Hash` returns different values for states with different leases, alarms or accounts.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::etcdserverpb::HashResponse;

use super::Oracle;
use super::exchange::{End, Exchange, Step};

/// The leases, the members with an alarm and the auth state, by the hash that they had.
pub(super) type Hashes = BTreeMap<u32, (BTreeMap<i64, i64>, BTreeSet<u64>, (bool, u64))>;

impl Oracle {
    pub(super) fn hash(&mut self, exchange: &Exchange<'_>) -> Step {
        exchange.refuse([self.accounts.needs_root(exchange.user)])?;
        let now = (self.leases.clone(), self.full_members.clone(), self.auth_state());
        match self.hashes.insert(exchange.response::<HashResponse>()?.hash, now.clone()) {
            Some(earlier) if earlier != now => Err(End::Wrong(format!(
                "the leases, alarms and auth state {now:?} have the same hash as {earlier:?}"
            ))),
            _ => Ok(()),
        }
    }
}
