//! Permission checks for leases, which depend on the attached keys.

use bytes::Bytes;

use super::LeaseCommand;
use crate::auth::{AuthRejection, Requester};
use crate::machine::Machine;

impl Machine {
    /// Revoking a lease needs write permission on all its keys. Granting a lease needs none.
    pub(crate) fn check_lease_permitted(
        &self,
        requester: &Requester,
        command: &LeaseCommand,
    ) -> Result<(), AuthRejection> {
        match command {
            LeaseCommand::Grant(_) | LeaseCommand::Checkpoint(_) => Ok(()),
            LeaseCommand::Revoke { id } => self.check_lease_keys_writable(requester, *id),
        }
    }

    /// Checks the permission to write all keys of a lease. Attaching a key to a lease also needs this permission: as in
    /// etcd, a user who cannot revoke a lease cannot attach keys to it.
    pub fn check_lease_keys_writable(
        &self,
        requester: &Requester,
        lease: i64,
    ) -> Result<(), AuthRejection> {
        // Check for root first: root is allowed even if its credentials are from an older auth revision, but
        // `check_write` below would reject such credentials.
        if self.auth().check_admin(requester).is_ok() {
            return Ok(());
        }
        let Some(lease) = self.leases().get(lease) else { return Ok(()) };
        lease.keys().try_for_each(|key| self.auth().check_write(requester, key, &Bytes::new()))
    }

    /// Listing leases needs read permission on the keys of all leases.
    pub fn check_leases_readable(&self, requester: &Requester) -> Result<(), AuthRejection> {
        if self.auth().check_admin(requester).is_ok() {
            return Ok(());
        }
        let keys = self.leases().iter().flat_map(|(_, lease)| lease.keys());
        keys.into_iter().try_for_each(|key| self.auth().check_read(requester, key, &Bytes::new()))
    }
}
