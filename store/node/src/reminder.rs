//! Limits a frequent log message to one per minute.

use std::time::Duration;

use openraft_rt::{AsyncRuntime, Instant};

use crate::runtime::Runtime;

pub(crate) struct Reminder<R: Runtime>(Option<<R as AsyncRuntime>::Instant>);

impl<R: Runtime> Default for Reminder<R> {
    fn default() -> Self {
        Self(None)
    }
}

impl<R: Runtime> Reminder<R> {
    pub(crate) fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= Duration::from_secs(60));
        if is_due {
            self.0 = Some(<R as AsyncRuntime>::Instant::now());
        }
        is_due
    }
}
