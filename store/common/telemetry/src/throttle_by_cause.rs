//! Limits the log lines about failed connections to one per cause and minute.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(60);
/// Limits the lines per minute, because a cause may quote the remote side.
const CAUSES_MAX: usize = 32;

/// Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct CauseThrottle(Arc<Mutex<BTreeMap<String, Cause>>>);

#[derive(Debug)]
struct Cause {
    logged_at: Duration,
    skipped: u64,
}

impl CauseThrottle {
    /// If a line about `cause` is due, returns how many were skipped since the last one. `now` is the wall clock.
    pub fn due(&self, cause: &str, now: Duration) -> Option<u64> {
        let is_recent = |known: &Cause| known.logged_at.abs_diff(now) < INTERVAL;
        let mut causes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = causes.get_mut(cause).filter(|known| is_recent(known)) {
            known.skipped += 1;
            return None;
        }
        let skipped = causes.remove(cause).map_or(0, |known| known.skipped);
        if causes.len() >= CAUSES_MAX {
            causes.retain(|_, known| is_recent(known));
        }
        (causes.len() < CAUSES_MAX).then(|| {
            causes.insert(cause.to_owned(), Cause { logged_at: now, skipped: 0 });
            skipped
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_due_once_a_minute() {
        let log_throttle = CauseThrottle::default();
        let due = |cause: &str, seconds: u64| log_throttle.due(cause, Duration::from_secs(seconds));
        assert_eq!([100, 101, 159].map(|at| due("a", at)), [Some(0), None, None]);
        assert_eq!(due("b", 159), Some(0));
        assert_eq!(due("a", 160), Some(2));
        assert_eq!(due("a", 0), Some(0), "the clock was set back");
    }

    #[test]
    fn ever_new_causes_are_limited_too() {
        let log_throttle = CauseThrottle::default();
        for now in [Duration::ZERO, INTERVAL] {
            let due =
                (0..100).filter_map(|cause| log_throttle.due(&format!("{now:?}{cause}"), now));
            assert_eq!(due.count(), CAUSES_MAX);
        }
    }
}
