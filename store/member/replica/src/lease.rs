//! Renews leases and reads their remaining time, which only the leader knows.

use detcd_lease::TimeToLive;
use detcd_runtime::Runtime;

use crate::leader_tracker::{Idempotent, Leader};
use crate::{Replica, Unavailable};

/// Serves the requests about leases that do not go through the log.
#[derive(Debug, Clone, Copy)]
pub struct Leases<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn lease(&self) -> Leases<'_, R> {
        Leases { replica: self }
    }
}

impl<R: Runtime> Leases<'_, R> {
    /// Renews a lease and returns its TTL in seconds. `None` means that the lease does not exist.
    pub async fn renew_lease(self, id: i64) -> Result<Option<i64>, Unavailable> {
        let asking =
            self.replica.inner.leadership.ask_leader(Idempotent::Yes, |leader| async move {
                match leader {
                    Leader::This => self.replica.inner.lessor.renew(id).await,
                    Leader::Other(leader) => {
                        Box::pin(self.replica.inner.forwarder.renew(leader, id)).await
                    }
                }
            });
        self.replica.inner.leadership.bounded(asking).await
    }

    /// Returns the remaining time of a lease. `None` means that the lease does not exist.
    pub async fn lease_time_to_live(
        self,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, Unavailable> {
        let asking =
            self.replica.inner.leadership.ask_leader(Idempotent::Yes, |leader| async move {
                match leader {
                    Leader::This => self.replica.inner.lessor.time_to_live(id, keys).await,
                    Leader::Other(leader) => {
                        self.replica.inner.forwarder.time_to_live(leader, id, keys).await
                    }
                }
            });
        self.replica.inner.leadership.bounded(asking).await
    }

    /// The ids of all leases in this member's applied state. On the leader, they are sorted by expiry.
    pub fn leases(self) -> Vec<i64> {
        self.replica.inner.lessor.ids()
    }
}
