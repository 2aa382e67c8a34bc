//! Lets tasks wait until a growing number, such as the applied index, reaches a value.
//!
//! Each task is woken once. A watch channel would wake every waiting task for every applied entry.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

#[derive(Debug)]
pub(super) struct Watermark<T>(Mutex<Inner<T>>);

#[derive(Debug)]
struct Inner<T> {
    value: T,
    /// The waiting tasks, keyed by the awaited value and a unique ticket.
    waiting: BTreeMap<(T, u64), Waker>,
    last_ticket: u64,
}

impl<T: Copy + Ord> Watermark<T> {
    pub(super) fn new(value: T) -> Self {
        Self(Mutex::new(Inner { value, waiting: BTreeMap::new(), last_ticket: 0 }))
    }

    pub(super) fn get(&self) -> T {
        self.lock().value
    }

    pub(super) fn raise(&self, value: T) {
        let mut inner = self.lock();
        inner.value = inner.value.max(value);
        let reached: Vec<_> = inner.waiting.extract_if(..=(value, u64::MAX), |_, _| true).collect();
        drop(inner);
        for (_, waker) in reached {
            waker.wake();
        }
    }

    pub(super) fn lower(&self, value: T) {
        let mut inner = self.lock();
        inner.value = inner.value.min(value);
    }

    pub(super) async fn reached(&self, value: T) {
        let mut waiter = Waiter { watermark: self, key: None };
        poll_fn(|task| {
            let mut inner = self.lock();
            if inner.value >= value {
                waiter.key = None;
                return Poll::Ready(());
            }
            inner.last_ticket += 1;
            let is_first = waiter.key.is_none();
            let key = *waiter.key.get_or_insert((value, inner.last_ticket));
            let replaced = inner.waiting.insert(key, task.waker().clone());
            assert!(!is_first || replaced.is_none(), "two tasks have the same ticket");
            Poll::Pending
        })
        .await;
    }

    fn lock(&self) -> MutexGuard<'_, Inner<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the entry of a task that has stopped waiting.
struct Waiter<'a, T: Copy + Ord> {
    watermark: &'a Watermark<T>,
    key: Option<(T, u64)>,
}

impl<T: Copy + Ord> Drop for Waiter<'_, T> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.watermark.lock().waiting.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn only_tasks_whose_value_is_reached_continue_and_cancelled_tasks_leave_nothing() {
        let watermark = Watermark::new(1);
        let mut waiting = [2, 2, 3].map(|value| Box::pin(watermark.reached(value)));
        assert_eq!(waiting.each_mut().map(FutureExt::now_or_never), [None; 3]);
        watermark.raise(2);
        assert_eq!(watermark.lock().waiting.len(), 1);
        assert_eq!(waiting.each_mut().map(FutureExt::now_or_never), [Some(()), Some(()), None]);
        drop(waiting);
        assert!(watermark.lock().waiting.is_empty());
    }
}
