//! Tracks the background tasks that steps such as `send` start, so that a run can wait for their end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

const POLL: Duration = Duration::from_millis(100);

/// A set of tasks. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(super) struct Background {
    running: Arc<AtomicUsize>,
}

impl Background {
    pub(super) fn spawn(&self, task: impl Future + Send + 'static) {
        let running = Arc::clone(&self.running);
        running.fetch_add(1, Ordering::Relaxed);
        drop(SimRuntime::spawn(async move {
            task.await;
            running.fetch_sub(1, Ordering::Relaxed);
        }));
    }

    pub(super) async fn ended(&self) {
        while self.running.load(Ordering::Relaxed) > 0 {
            SimRuntime::sleep(POLL).await;
        }
    }
}
