//! The time since a member last heard from its leader.
//!
//! openraft keeps reporting the old leader until it learns of a new one, so an isolated member must detect the loss
//! itself.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{AsyncRuntime, Instant};
use tokio::sync::Notify;

#[derive(Debug, Clone)]
pub struct LeaderContact<R: Runtime> {
    begin: <R as AsyncRuntime>::Instant,
    heard_ms: Arc<AtomicU64>,
    /// The highest term of any leader's message; 0 before the first message.
    term: Arc<AtomicU64>,
    stream_ended: Arc<Notify>,
    /// The term of the last leader that was suspected to be dead, and the time of the suspicion in milliseconds.
    suspected: Arc<Mutex<Option<(u64, u64)>>>,
}

/// Represents a stream of append requests from a leader. Dropping it reports the end of the stream.
#[derive(Debug)]
pub struct LeaderStream<R: Runtime>(LeaderContact<R>);

impl<R: Runtime> LeaderStream<R> {
    pub fn heard(&self, term: u64) {
        self.0.heard(term);
    }
}

impl<R: Runtime> Drop for LeaderStream<R> {
    fn drop(&mut self) {
        self.0.stream_ended.notify_one();
    }
}

impl<R: Runtime> Default for LeaderContact<R> {
    fn default() -> Self {
        Self {
            begin: Instant::now(),
            heard_ms: Arc::default(),
            term: Arc::default(),
            stream_ended: Arc::default(),
            suspected: Arc::default(),
        }
    }
}

impl<R: Runtime> LeaderContact<R> {
    /// Records a message from the leader of `term`, unless a newer leader has already sent one.
    pub fn heard(&self, term: u64) {
        if term >= self.term.fetch_max(term, Ordering::Relaxed) {
            self.heard_ms.store(self.now_ms(), Ordering::Relaxed);
        }
    }

    /// Whether a message from a leader arrived within the last `time`. False until the first message: after a restart,
    /// openraft reports the leader named in the stored vote, but that leader may be down.
    pub fn is_heard_within(&self, time: Duration) -> bool {
        self.term.load(Ordering::Relaxed) > 0 && self.silence() < time
    }

    /// The time since the leader's last message, or since this member started if there was none.
    pub fn silence(&self) -> Duration {
        let heard = self.heard_ms.load(Ordering::Relaxed);
        Duration::from_millis(self.now_ms().saturating_sub(heard))
    }

    pub fn stream(&self) -> LeaderStream<R> {
        LeaderStream(self.clone())
    }

    /// Waits until a [`LeaderStream`] is dropped. Only one task may wait.
    pub async fn stream_ended(&self) {
        self.stream_ended.notified().await;
    }

    pub fn suspect(&self, term: u64) {
        *self.suspected.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((term, self.now_ms()));
    }

    /// Whether the current leader has sent a message after it was suspected to be dead.
    pub fn is_suspicion_refuted(&self) -> bool {
        let suspected = *self.suspected.lock().unwrap_or_else(PoisonError::into_inner);
        suspected.is_some_and(|(term, since_ms)| {
            term == self.term.load(Ordering::Relaxed)
                && self.heard_ms.load(Ordering::Relaxed) > since_ms
        })
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
