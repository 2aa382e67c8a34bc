//! The time since a member last heard from its leader.
//!
//! openraft keeps reporting the old leader until it learns of a new one, so an isolated member must detect the loss
//! itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft_rt::{AsyncRuntime, Instant};

use crate::runtime::Runtime;

#[derive(Debug, Clone)]
pub struct LeaderContact<R: Runtime> {
    begin: <R as AsyncRuntime>::Instant,
    heard_ms: Arc<AtomicU64>,
}

impl<R: Runtime> Default for LeaderContact<R> {
    fn default() -> Self {
        Self { begin: Instant::now(), heard_ms: Arc::default() }
    }
}

impl<R: Runtime> LeaderContact<R> {
    /// Records a message from the leader.
    pub fn heard(&self) {
        self.heard_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// The time since the leader's last message, or since this member started if there was none.
    pub fn silence(&self) -> Duration {
        let heard = self.heard_ms.load(Ordering::Relaxed);
        Duration::from_millis(self.now_ms().saturating_sub(heard))
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
