//! Applies lease commands.

use super::{Lease, LeaseCheckpoint, LeaseCommand, LeaseGrant, LeaseOutcome, encode_lease};
use crate::machine::Machine;
use crate::outcome::{Applied, Change, MetaKey, Outcome, Rejection};
use crate::row::Rows;

impl Machine {
    pub(crate) fn apply_lease(&mut self, command: &LeaseCommand, rows: &dyn Rows) -> Applied {
        match command {
            LeaseCommand::Grant(grant) => self.grant_lease(*grant),
            LeaseCommand::Revoke { id } => self.revoke_lease(*id, rows),
            LeaseCommand::Checkpoint(checkpoints) => self.checkpoint_leases(checkpoints),
        }
    }

    /// Creates a lease. Fails only if the id is in use, because the member that proposed the command has already chosen
    /// a valid id and TTL.
    fn grant_lease(&mut self, grant: LeaseGrant) -> Applied {
        let LeaseGrant { id, ttl } = grant;
        assert!(id != 0, "a lease id must not be 0");
        if self.leases().get(id).is_some() {
            return self.rejected(Rejection::LeaseExists);
        }
        let lease = Lease::new(ttl, 0);
        let changes = vec![kept(id, &lease)];
        self.digest_mut().lease_granted(id, ttl);
        self.leases_mut().insert(id, lease);
        self.applied(Outcome::Lease(LeaseOutcome::Granted(grant)), Vec::new(), changes)
    }

    /// Deletes all keys of the lease in key order and in one revision. Revoking a lease without keys creates no
    /// revision.
    fn revoke_lease(&mut self, id: i64, rows: &dyn Rows) -> Applied {
        let Some(keys) = self.leases_mut().remove(id) else {
            return self.rejected(Rejection::LeaseNotFound);
        };
        let mut write = self.write(rows);
        write.delete_keys(keys.into_iter());
        let mut effects = write.into_effects();
        self.digest_mut().lease_revoked(id);
        effects.others.push(Change::RemoveMeta { key: MetaKey::Lease(id) });
        self.written(Outcome::Lease(LeaseOutcome::Revoked { id }), effects)
    }

    /// Stores the remaining TTL of each listed lease. Skips leases that no longer exist.
    fn checkpoint_leases(&mut self, checkpoints: &[LeaseCheckpoint]) -> Applied {
        let mut changes = Vec::new();
        for LeaseCheckpoint { id, remaining_ttl } in checkpoints {
            let Some(lease) = self.leases_mut().get_mut(*id) else { continue };
            if lease.remaining_ttl == *remaining_ttl {
                continue;
            }
            lease.remaining_ttl = *remaining_ttl;
            changes.push(kept(*id, lease));
            self.digest_mut().lease_checkpointed(*id, *remaining_ttl);
        }
        self.applied(Outcome::Lease(LeaseOutcome::Checkpointed), Vec::new(), changes)
    }
}

fn kept(id: i64, lease: &Lease) -> Change {
    Change::SetMeta { key: MetaKey::Lease(id), value: encode_lease(lease) }
}
