//! Limits the total memory used by partially received request bodies.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// A body's size is rounded down to a multiple of this unit before it counts against the budget. A body smaller than
/// one unit therefore needs no budget, and is accepted even when large requests have used it all.
const UNIT_BYTES: usize = 64 << 10;
/// The memory budget for all request bodies. It exceeds the largest body that `--max-request-bytes` can allow.
const TOTAL_BYTES: usize = 256 << 20;

/// The memory available for request bodies. Clones share the budget.
#[derive(Debug, Clone)]
pub(super) struct Budget(Arc<Semaphore>);

impl Default for Budget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(TOTAL_BYTES / UNIT_BYTES)))
    }
}

impl Budget {
    pub(super) fn share(&self, bytes_max: usize) -> Share {
        Share { budget: self.clone(), bytes_max, units: Vec::new() }
    }
}

/// The part of the budget that one body holds.
pub(super) struct Share {
    budget: Budget,
    bytes_max: usize,
    units: Vec<OwnedSemaphorePermit>,
}

impl Share {
    /// Reserves memory for a body of `bytes` bytes. Fails if `bytes` exceeds the limit for one body or the rest of the
    /// budget.
    pub(super) fn resize(&mut self, bytes: usize) -> Result<(), Status> {
        let bytes_max = self.bytes_max;
        if bytes > bytes_max {
            let text = format!("the request is larger than the limit of {bytes_max} bytes of JSON");
            return Err(Status::resource_exhausted(text));
        }
        self.units.truncate(bytes / UNIT_BYTES);
        while self.units.len() < bytes / UNIT_BYTES {
            self.units.push(self.budget.0.clone().try_acquire_owned().map_err(|_| {
                Status::resource_exhausted("too many large requests are arriving; try again later")
            })?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_budget_refuses_only_large_bodies() {
        let budget = Budget::default();
        let (mut first, mut second) = (budget.share(usize::MAX), budget.share(usize::MAX));
        first.resize(TOTAL_BYTES).unwrap();
        second.resize(UNIT_BYTES - 1).unwrap();
        second.resize(UNIT_BYTES).unwrap_err();
        first.resize(0).unwrap();
        second.resize(TOTAL_BYTES).unwrap();
    }
}
