//! Runs the requests of steps while the script continues.

use std::sync::Arc;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

const POLL: Duration = Duration::from_millis(100);

/// A set of tasks. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(super) struct Background {
    /// Each running task holds a clone of the inner `Arc`.
    tasks: Arc<Arc<()>>,
}

impl Background {
    pub(super) fn spawn(&self, task: impl Future + Send + 'static) {
        let running = Arc::clone(&*self.tasks);
        drop(SimRuntime::spawn(async move {
            task.await;
            drop(running);
        }));
    }

    pub(super) async fn ended(&self) {
        while Arc::strong_count(&*self.tasks) > 1 {
            SimRuntime::sleep(POLL).await;
        }
    }
}
