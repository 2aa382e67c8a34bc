//! Lets many linearizable reads share one round of leadership confirmation (ReadIndex).
//!
//! A round serves all readers that were waiting when it began. A reader that arrives later waits for the next round,
//! because the running round's index may miss a write that finished before the reader arrived (etcd #20418). A member
//! runs one round at a time, whatever the number of readers. The caller runs the rounds; this module only batches the
//! readers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot};

/// Maximum number of waiting readers; further ones are refused.
const READERS_MAX: usize = 100_000;

/// Readers that wait for the next round.
pub struct Readers<T> {
    /// The waiting readers; `None` after the task that runs the rounds has stopped.
    waiting: Mutex<Option<Vec<oneshot::Sender<T>>>>,
    arrived: Notify,
}

/// When this guard is dropped, all current and future readers get [`Unserved::Closed`].
pub struct Closing<T>(Arc<Readers<T>>);

/// The readers that share the result of one round of leadership confirmation.
#[must_use = "they wait for an answer"]
pub struct Round<T>(Vec<oneshot::Sender<T>>);

/// Why a reader was not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unserved {
    /// Too many readers are waiting.
    TooMany,
    /// The task that runs the rounds has stopped.
    Closed,
}

impl<T> Default for Readers<T> {
    fn default() -> Self {
        Self { waiting: Mutex::new(Some(Vec::new())), arrived: Notify::new() }
    }
}

impl<T> Readers<T> {
    fn waiting(&self) -> MutexGuard<'_, Option<Vec<oneshot::Sender<T>>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a guard for the task that runs the rounds. Once the guard is dropped, readers get [`Unserved::Closed`].
    pub fn closing(self: &Arc<Self>) -> Closing<T> {
        Closing(Arc::clone(self))
    }

    /// Waits for the result of the next round.
    pub async fn join(&self) -> Result<T, Unserved> {
        let (reader, answered) = oneshot::channel();
        {
            let mut waiting = self.waiting();
            let waiting = waiting.as_mut().ok_or(Unserved::Closed)?;
            if waiting.len() >= READERS_MAX {
                return Err(Unserved::TooMany);
            }
            waiting.push(reader);
        }
        self.arrived.notify_one();
        answered.await.map_err(|_dropped| Unserved::Closed)
    }

    /// Waits for a reader and starts a round.
    pub async fn next_round(&self) -> Round<T> {
        loop {
            // `Notify` stores a permit, so a reader that arrived before this call is not missed.
            self.arrived.notified().await;
            let round = self.waiting().as_mut().map(std::mem::take).unwrap_or_default();
            if !round.is_empty() {
                return Round(round);
            }
        }
    }
}

impl<T> Drop for Closing<T> {
    fn drop(&mut self) {
        let unserved = self.0.waiting().take();
        drop(unserved);
    }
}

impl<T: Clone> Round<T> {
    pub fn answer(self, answer: &T) {
        for reader in self.0 {
            // Sending fails if the reader has stopped waiting.
            _ = reader.send(answer.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_round_serves_only_readers_that_arrived_before_it_began() {
        let readers = Readers::default();
        let mut before = [Box::pin(readers.join()), Box::pin(readers.join())];
        for reader in &mut before {
            assert_eq!(reader.now_or_never(), None);
        }
        let round = readers.next_round().now_or_never().expect("a reader is waiting");
        let mut after = Box::pin(readers.join());
        assert_eq!((&mut after).now_or_never(), None);
        round.answer(&1);
        assert_eq!(before.each_mut().map(FutureExt::now_or_never), [Some(Ok(1)); 2]);
        assert_eq!((&mut after).now_or_never(), None);
        readers.next_round().now_or_never().expect("a reader is waiting").answer(&2);
        assert_eq!((&mut after).now_or_never(), Some(Ok(2)));
        assert!(readers.next_round().now_or_never().is_none());
    }

    #[test]
    fn closing_fails_waiting_and_later_readers() {
        let readers = Arc::new(Readers::<u8>::default());
        let closing = readers.closing();
        let mut served = Box::pin(readers.join());
        assert_eq!((&mut served).now_or_never(), None);
        let round = readers.next_round().now_or_never();
        let mut waiting = Box::pin(readers.join());
        assert_eq!((&mut waiting).now_or_never(), None);
        drop((round, closing));
        let closed = Some(Err(Unserved::Closed));
        assert_eq!(((&mut served).now_or_never(), (&mut waiting).now_or_never()), (closed, closed));
        assert_eq!(readers.join().now_or_never(), closed);
    }
}
