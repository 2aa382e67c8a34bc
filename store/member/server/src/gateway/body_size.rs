//! Limits the size of a request body, and charges it to its client.

use detcd_budget::{Account, Charge};
use tonic::Status;

/// To grow beyond this size, a body waits until the largest body would fit. So no body waits while it holds much.
const SMALL_BYTES: usize = 16 << 10;

/// The part of the memory budget that one body holds.
pub(super) struct Share {
    account: Account,
    bytes_max: usize,
    charge: Charge,
}

impl Share {
    pub(super) fn new(account: Account, bytes_max: usize) -> Self {
        Self { charge: Charge::default(), account, bytes_max }
    }

    pub(super) async fn resize(&mut self, bytes: usize) -> Result<(), Status> {
        let bytes_max = self.bytes_max;
        if bytes > bytes_max {
            let text = format!("the request is larger than the limit of {bytes_max} bytes of JSON");
            return Err(Status::resource_exhausted(text));
        }
        let needed = if bytes > SMALL_BYTES { bytes_max } else { bytes };
        if needed != self.charge.bytes() {
            self.charge =
                self.account.receive(needed).await.map_err(|_| detcd_transport::lacks_memory())?;
        }
        Ok(())
    }

    /// The body is complete.
    pub(super) fn settle(&mut self, bytes: usize) {
        self.charge.set(bytes);
        self.charge.settle();
    }
}

#[cfg(test)]
mod tests {
    use detcd_budget::Budget;
    use detcd_runtime::tokio::TokioRuntime;
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_large_bodies_of_one_connection_wait_and_leave_room_for_others() {
        const MIB: usize = 1 << 20;
        let budget = Budget::new::<TokioRuntime>(20 * MIB);
        let passes = |body: &mut Share, bytes| {
            body.resize(bytes).now_or_never().map(Result::unwrap).is_some()
        };
        let careless = budget.account("careless");
        let mut bodies = [(); 5].map(|()| Share::new(careless.clone(), MIB));
        assert_eq!(bodies.each_mut().map(|it| passes(it, MIB)), [true, true, true, true, false]);
        assert!(passes(&mut Share::new(budget.account("polite"), MIB), MIB));
        assert!(passes(&mut bodies[4], SMALL_BYTES));
        assert!(passes(&mut bodies[0], 0) && passes(&mut bodies[4], MIB));
    }
}
