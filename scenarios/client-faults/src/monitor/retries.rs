//! The check `no-backoff`.

use std::collections::BTreeMap;
use std::time::Duration;

use reports::Finding;

use super::{Check, TRACKED_MAX};

/// etcd's Go client makes up to 100 attempts for one call, and pauses for 25 ms after every second or third one.
const ATTEMPTS: u32 = 150;
/// The least sum of the pauses between these attempts.
const PAUSES_MIN: Duration = Duration::from_millis(300);

/// Calls that overlap come from different workers. Several workers can fill each other's pauses.
const OVERLAPS_MAX: u32 = 10;

struct Streak {
    overlaps: u32,
    attempts: u32,
    pauses: Duration,
    last_failure: Duration,
}

#[derive(Default)]
pub(super) struct Retries {
    streaks: BTreeMap<String, Streak>,
    pub(super) finding: Option<Finding>,
}

impl Retries {
    pub(super) fn succeeded(&mut self, request: &str) {
        self.streaks.remove(request);
    }

    pub(super) fn failed(&mut self, request: &str, error: &str, began: Duration, now: Duration) {
        if self.streaks.len() == TRACKED_MAX {
            self.streaks.clear();
        }
        let new =
            || Streak { attempts: 0, overlaps: 0, pauses: Duration::ZERO, last_failure: began };
        let streak = self.streaks.entry(request.to_owned()).or_insert_with(new);
        match began.checked_sub(streak.last_failure) {
            Some(pause) => streak.pauses += pause,
            None => streak.overlaps += 1,
        }
        if streak.pauses >= PAUSES_MIN || streak.overlaps > OVERLAPS_MAX {
            *streak = new();
        }
        (streak.attempts, streak.last_failure) = (streak.attempts.saturating_add(1), now);
        if streak.attempts == ATTEMPTS {
            let message = format!(
                "`{request}` failed {ATTEMPTS} times in a row ({error}), and the pauses add up to only {} ms",
                streak.pauses.as_millis()
            );
            self.finding.get_or_insert(Check::NoBackoff.finding(now, message));
        }
    }
}
