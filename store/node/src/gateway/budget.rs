//! Limits the memory that the incomplete request bodies of all clients take together.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// Bodies are counted in whole units. A smaller body is free, so large bodies cannot lock out ordinary requests.
const UNIT_BYTES: usize = 64 << 10;
/// This is more than the largest body that `--max-request-bytes` can allow.
const TOTAL_BYTES: usize = 256 << 20;

/// Clones share the budget.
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
    /// Fails if `bytes` exceeds the limit for one body or the rest of the budget.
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
