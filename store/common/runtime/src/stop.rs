//! A stop signal for any number of tasks.

use std::sync::Arc;

use tokio::sync::Semaphore;

/// A signal that is raised once and stays raised. All clones share the signal.
// The semaphore never has permits, so waiting for a permit ends only when the semaphore is closed. Waiting tasks then
// continue in the order in which they began to wait.
#[derive(Debug, Clone)]
pub struct Stop {
    closed: Arc<Semaphore>,
}

impl Default for Stop {
    fn default() -> Self {
        Self { closed: Arc::new(Semaphore::new(0)) }
    }
}

impl Stop {
    pub fn stop(&self) {
        self.closed.close();
    }

    pub fn is_stopped(&self) -> bool {
        self.closed.is_closed()
    }

    pub async fn stopped(&self) {
        let closed = self.closed.acquire().await;
        assert!(closed.is_err(), "the semaphore has no permits to give");
    }
}
