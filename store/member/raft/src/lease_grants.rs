//! Delays the grant of a lease id while the leader proposes an expiry or a checkpoint for that id.
//!
//! An entry names a lease only by its id, and clients may revoke a lease and grant its id again. An expiry or a
//! checkpoint that the log puts after such a grant would hit the new lease.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// For each lease id, how many grants are in flight and how many holds delay further grants.
type Counts = BTreeMap<(Kind, i64), usize>;

#[derive(Debug, Default)]
pub(super) struct LeaseGrants {
    counts: Mutex<Counts>,
    released: Notify,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Grant,
    Hold,
}

/// Counts as one grant or one hold of its ids until it is dropped.
#[derive(Debug)]
pub(super) struct Claim {
    grants: Arc<LeaseGrants>,
    kind: Kind,
    ids: Vec<i64>,
}

impl LeaseGrants {
    /// Waits until nobody holds `id`. Keep the claim until Raft has answered the grant.
    pub(super) async fn admit(self: &Arc<Self>, id: i64) -> Claim {
        self.until(|counts| {
            let is_free = !counts.contains_key(&(Kind::Hold, id));
            is_free.then(|| self.claim(counts, Kind::Grant, vec![id]))
        })
        .await
    }

    /// Makes new grants of `ids` wait, and waits for the earlier ones.
    pub(super) async fn hold(self: &Arc<Self>, ids: Vec<i64>) -> Claim {
        let claim = self.claim(&mut self.counts(), Kind::Hold, ids);
        self.until(|counts| {
            claim.ids.iter().all(|id| !counts.contains_key(&(Kind::Grant, *id))).then_some(())
        })
        .await;
        claim
    }

    fn claim(self: &Arc<Self>, counts: &mut Counts, kind: Kind, ids: Vec<i64>) -> Claim {
        ids.iter().for_each(|id| *counts.entry((kind, *id)).or_default() += 1);
        Claim { grants: self.clone(), kind, ids }
    }

    async fn until<T>(&self, attempt: impl Fn(&mut Counts) -> Option<T>) -> T {
        loop {
            let released = self.released.notified();
            if let Some(result) = attempt(&mut self.counts()) {
                return result;
            }
            released.await;
        }
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut counts = self.grants.counts();
        for key in self.ids.iter().map(|id| (self.kind, *id)) {
            let count = counts.remove(&key).expect("each claim is counted");
            counts.extend((count > 1).then(|| (key, count - 1)));
        }
        drop(counts);
        self.grants.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_grant_waits_for_the_hold_of_its_id() {
        let grants = Arc::new(LeaseGrants::default());
        let hold = grants.hold(vec![1, 2]).now_or_never().unwrap();
        assert!(grants.admit(3).now_or_never().is_some());
        let mut grant = pin!(grants.admit(2));
        assert!(grant.as_mut().now_or_never().is_none());
        drop(hold);
        assert!(grant.now_or_never().is_some());
    }

    #[test]
    fn a_cancelled_hold_leaves_no_claim() {
        let grants = Arc::new(LeaseGrants::default());
        let grant = grants.admit(1).now_or_never().unwrap();
        assert!(grants.hold(vec![1]).now_or_never().is_none());
        drop(grant);
        assert!(grants.counts().is_empty());
    }
}
