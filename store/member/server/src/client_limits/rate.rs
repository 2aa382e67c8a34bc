//! A token bucket that holds the requests of one second.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const BURST: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Rate {
    full_at: Mutex<Duration>,
}

impl Rate {
    pub(super) fn take(&self, per_second: u64, now: Duration) -> bool {
        let Some(cost) = BURST.checked_div(per_second.try_into().unwrap_or(u32::MAX)) else {
            return false;
        };
        let mut full_at = self.full_at.lock().unwrap_or_else(PoisonError::into_inner);
        let later = now.max(*full_at) + cost;
        let is_allowed = later <= now + BURST;
        if is_allowed {
            *full_at = later;
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_requests_are_saved_for_one_second() {
        let rate = Rate::default();
        let taken =
            |millis| (0..100).filter(|_| rate.take(10, Duration::from_millis(millis))).count();
        assert_eq!([0, 50, 300, 60_000].map(taken), [10, 0, 3, 10]);
        assert!(!Rate::default().take(0, BURST));
    }
}
