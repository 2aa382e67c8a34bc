//! Logs when another member stops answering, and when it answers again.
//!
//! openraft logs every failed request, which is ten lines a second for each dead member.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft_rt::Instant;

/// Interval between repeated warnings about the same unresponsive member.
const REMINDER: Duration = Duration::from_secs(600);

/// The longest expected gap between two requests to an unresponsive member. Must exceed openraft's longest retry delay
/// (`backoff` in `config.rs`).
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The members that have not answered their last request. Clones share the list.
#[derive(Clone)]
pub(super) struct OutageLog<I> {
    silences: Arc<Mutex<BTreeMap<u64, Silence<I>>>>,
    /// An outage is logged only after it has lasted this long.
    patience: Duration,
    /// A longer pause between two requests resets the start of an outage. Time without requests does not show that the
    /// peer is down.
    pause_max: Duration,
}

struct Silence<I> {
    /// When the first unanswered request was sent.
    begin: I,
    last_request: I,
    last_line: Option<I>,
    error: Option<String>,
}

impl<I: Instant> OutageLog<I> {
    pub(super) fn new(election_timeout: Duration) -> Self {
        Self {
            silences: Arc::default(),
            patience: election_timeout,
            pause_max: 2 * election_timeout + PAUSE_MAX,
        }
    }

    /// Records a request to `member`. Returns true if this call logged that the member is unresponsive.
    pub(super) fn asks(&self, member: u64) -> bool {
        self.asks_at(member, I::now())
    }

    fn asks_at(&self, member: u64, now: I) -> bool {
        let mut silences = self.lock();
        let new = || Silence { begin: now, last_request: now, last_line: None, error: None };
        let silence = silences.entry(member).or_insert_with(new);
        if now - silence.last_request > self.pause_max {
            silence.begin = now;
        }
        // The member may have come up during a pause. This request will show that, unless the outage is proven already.
        let is_outdated = now - silence.last_request > self.patience / 2
            && silence.last_request < silence.begin + self.patience;
        silence.last_request = now;
        let is_due = silence.last_line.is_none_or(|line| now - line > REMINDER);
        let silent_for = now - silence.begin;
        if !is_due || is_outdated || silent_for < self.patience {
            return false;
        }
        silence.last_line = Some(now);
        let error = silence.error.as_deref().unwrap_or("the request timed out");
        tracing::warn!(
            member = format!("{member:x}"),
            ?silent_for,
            error,
            "a member does not answer"
        );
        true
    }

    pub(super) fn fails(&self, member: u64, error: &impl Display) {
        if let Some(silence) = self.lock().get_mut(&member) {
            silence.error = Some(error.to_string());
        }
    }

    /// Records a response from `member`. If its outage was logged, also logs the recovery and returns true.
    pub(super) fn answers(&self, member: u64) -> bool {
        let Some(silence) = self.lock().remove(&member) else { return false };
        if silence.last_line.is_some() {
            let silent_for = silence.begin.elapsed();
            tracing::info!(member = format!("{member:x}"), ?silent_for, "a member answers again");
        }
        silence.last_line.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Silence<I>>> {
        self.silences.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use openraft_rt::AsyncRuntime;

    use super::*;

    type Now = <TokioRuntime as AsyncRuntime>::Instant;

    #[test]
    fn an_outage_and_its_end_are_each_logged_once() {
        let contacts = OutageLog::<Now>::new(Duration::ZERO);
        assert_eq!([1, 1, 2, 1].map(|member| contacts.asks(member)), [true, false, true, false]);
        assert_eq!([1, 1].map(|member| contacts.answers(member)), [true, false]);
        assert!(contacts.asks(1));
    }

    #[test]
    fn a_short_silence_is_not_logged() {
        let contacts = OutageLog::<Now>::new(REMINDER);
        assert!(!contacts.asks(1) && !contacts.asks(1) && !contacts.answers(1));
    }

    /// Sends a request to a dead member at each of `seconds`, and returns the seconds at which a warning was logged.
    fn logged(seconds: impl Iterator<Item = u64>) -> Vec<u64> {
        let (contacts, begin) = (OutageLog::new(Duration::from_secs(2)), <Now as Instant>::now());
        seconds.filter(|second| contacts.asks_at(1, begin + Duration::from_secs(*second))).collect()
    }

    #[test]
    fn a_long_silence_gets_a_reminder_every_ten_minutes() {
        assert_eq!(logged(0..1500), [2, 603, 1204]);
    }

    #[test]
    fn time_without_requests_does_not_count_as_an_outage() {
        assert_eq!(logged([0, 60, 120, 121, 122].into_iter()), [122]);
    }

    #[test]
    fn an_old_failure_needs_a_new_one_to_confirm_it() {
        assert_eq!(logged([0, 3, 6, 9].into_iter()), [6]);
    }
}
