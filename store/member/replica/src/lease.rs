//! Renews leases and reads their remaining time, which only the leader knows.

use detcd_lease::TimeToLive;
use detcd_runtime::Runtime;

use crate::leader_tracker::{Idempotent, Leader};
use crate::{Replica, Unavailable};

impl<R: Runtime> Replica<R> {
    /// Renews a lease and returns its TTL in seconds. `None` means that the lease does not exist.
    pub async fn renew_lease(&self, id: i64) -> Result<Option<i64>, Unavailable> {
        let asking = self.inner.leadership.ask_leader(Idempotent::Yes, |leader| async move {
            match leader {
                Leader::This => self.inner.lessor.renew(id).await,
                Leader::Other(leader) => Box::pin(self.inner.forwarder.renew(leader, id)).await,
            }
        });
        self.inner.leadership.bounded(asking).await
    }

    /// Returns the remaining time of a lease. `None` means that the lease does not exist.
    pub async fn lease_time_to_live(
        &self,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, Unavailable> {
        let asking = self.inner.leadership.ask_leader(Idempotent::Yes, |leader| async move {
            match leader {
                Leader::This => self.inner.lessor.time_to_live(id, keys).await,
                Leader::Other(leader) => self.inner.forwarder.time_to_live(leader, id, keys).await,
            }
        });
        self.inner.leadership.bounded(asking).await
    }

    /// The ids of all leases in this member's applied state. On the leader, they are sorted by expiry.
    pub fn leases(&self) -> Vec<i64> {
        self.inner.lessor.ids()
    }
}
