//! Caches the decoded membership of the applied state.
//!
//! Every client request checks whether this member is a learner, but the membership rarely changes.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use detcd_raft::{StoredMembership, codec};

/// The last decoded membership, with the bytes from which it was decoded.
#[derive(Debug, Default)]
pub(super) struct AppliedMembership {
    last: Mutex<(Bytes, Arc<StoredMembership>)>,
}

impl AppliedMembership {
    /// Decodes `kept`, or returns the cached result if the bytes are unchanged. The bytes were validated when they were
    /// loaded; invalid bytes would yield an empty membership.
    pub(super) fn decoded(&self, kept: &Bytes) -> Arc<StoredMembership> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != *kept {
            let stored = codec::decode_stored_membership(kept.clone()).unwrap_or_default();
            *last = (kept.clone(), Arc::new(stored));
        }
        Arc::clone(&last.1)
    }
}

#[cfg(test)]
mod tests {
    use detcd_raft::Membership;

    use super::*;

    fn membership(ids: &[u64]) -> StoredMembership {
        let voters = vec![ids.iter().copied().collect()];
        StoredMembership::new(None, Membership::new_with_defaults(voters, []))
    }

    #[test]
    fn a_changed_membership_is_decoded_again() {
        let applied = AppliedMembership::default();
        assert_eq!(*applied.decoded(&Bytes::new()), StoredMembership::default());
        for ids in [&[1, 2, 3][..], &[1, 2], &[1, 2], &[1, 2, 3]] {
            let kept = codec::encode_stored_membership(&membership(ids));
            assert_eq!(*applied.decoded(&kept), membership(ids));
        }
    }

    #[test]
    fn an_unchanged_membership_comes_from_the_cache() {
        let applied = AppliedMembership::default();
        let kept = codec::encode_stored_membership(&membership(&[7]));
        assert!(Arc::ptr_eq(&applied.decoded(&kept), &applied.decoded(&kept)));
    }
}
