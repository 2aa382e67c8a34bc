//! Limits the size of a request body, and charges it to its client.

use detcd_budget::{Account, Charge, Reason};
use tonic::Status;

/// A body needs room in the budget to grow beyond this size.
const SMALL_BYTES: usize = 16 << 10;

/// The part of the memory budget that one body holds.
pub(super) struct Share {
    account: Account,
    bytes_max: usize,
    charge: Charge,
}

impl Share {
    pub(super) fn new(account: Account, bytes_max: usize) -> Self {
        Self { charge: account.call(0), account, bytes_max }
    }

    pub(super) fn resize(&mut self, bytes: usize) -> Result<(), Status> {
        let bytes_max = self.bytes_max;
        if bytes > bytes_max {
            let text = format!("the request is larger than the limit of {bytes_max} bytes of JSON");
            return Err(Status::resource_exhausted(text));
        }
        self.charge.set(bytes.min(self.charge.bytes()));
        let becomes_large = (self.charge.bytes()..bytes).contains(&SMALL_BYTES);
        let admitted = if becomes_large { self.account.admit(0).map(drop) } else { Ok(()) };
        admitted.and_then(|()| self.charge.grow(bytes - self.charge.bytes())).map_err(|_| {
            self.account.report(Reason::Memory);
            Status::resource_exhausted(
                "too many large requests are arriving; try again later, or raise --memory-budget-bytes",
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use detcd_budget::Budget;
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[test]
    fn the_bodies_of_one_connection_leave_room_for_others() {
        const MIB: usize = 1 << 20;
        let budget = Budget::new::<TokioRuntime>(32 * MIB);
        let careless = budget.account("careless");
        let mut bodies = [(); 8].map(|()| Share::new(careless.clone(), MIB));
        assert_eq!(bodies.iter_mut().filter_map(|it| it.resize(MIB).ok()).count(), 4);
        Share::new(budget.account("polite"), MIB).resize(MIB).unwrap();
        bodies[7].resize(SMALL_BYTES).unwrap();
        bodies[7].resize(SMALL_BYTES + 1).unwrap_err();
        bodies[0].resize(0).unwrap();
        bodies[7].resize(MIB).unwrap();
    }
}
