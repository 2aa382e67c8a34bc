//! Runs tasks that end when the member stops.

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use crate::Runtime;
use crate::stop::Stop;

/// Running tasks and their stop signal. Clones share both.
pub struct Tasks<R> {
    stop: Stop,
    running: Arc<Running>,
    runtime: PhantomData<fn() -> R>,
}

#[derive(Default)]
struct Running {
    count: AtomicUsize,
    none: Notify,
}

impl<R> Default for Tasks<R> {
    fn default() -> Self {
        Self { stop: Stop::default(), running: Arc::default(), runtime: PhantomData }
    }
}

impl<R> Clone for Tasks<R> {
    fn clone(&self) -> Self {
        Self { stop: self.stop.clone(), running: self.running.clone(), runtime: PhantomData }
    }
}

/// Counts a task as running until this guard is dropped, which also happens if the task panics.
struct Counted(Arc<Running>);

impl Counted {
    fn new(running: &Arc<Running>) -> Self {
        running.count.fetch_add(1, Ordering::AcqRel);
        Self(running.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.none.notify_waiters();
        }
    }
}

impl<R: Runtime> Tasks<R> {
    pub fn stop(&self) -> &Stop {
        &self.stop
    }

    /// Spawns a task that the stop signal does not cancel. The task is responsible for exiting on its own.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let counted = Counted::new(&self.running);
        drop(R::spawn(async move {
            let _counted = counted;
            task.await;
        }));
    }

    /// Runs a task until it ends or the stop signal fires.
    pub fn until_stop(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        self.spawn(async move {
            R::select2(stop.stopped(), task).await;
        });
    }

    /// Raises the stop signal and waits for all tasks, but not longer than `limit`. Returns whether all tasks have
    /// ended.
    pub async fn end(&self, limit: Duration) -> bool {
        self.stop.stop();
        R::timeout(limit, self.ended()).await.is_ok()
    }

    async fn ended(&self) {
        loop {
            // Subscribe before checking the count, so that the exit of the last task is not missed.
            let none = self.running.none.notified();
            if self.running.count.load(Ordering::Acquire) == 0 {
                return;
            }
            none.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tokio::TokioRuntime;

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn end_waits_for_tasks_and_their_child_tasks() {
        let tasks = Tasks::<TokioRuntime>::default();
        assert!(tasks.end(LONG).await, "an empty task group ends at once");
        let tasks = Tasks::<TokioRuntime>::default();
        let finished = Arc::new(AtomicUsize::new(0));
        let (of_task, of_child) = (finished.clone(), finished.clone());
        let (stop, parent) = (tasks.stop().clone(), tasks.clone());
        tasks.spawn(async move {
            stop.stopped().await;
            parent.spawn(async move {
                tokio::task::yield_now().await;
                of_child.fetch_add(1, Ordering::Relaxed);
            });
            of_task.fetch_add(1, Ordering::Relaxed);
        });
        tasks.until_stop(std::future::pending());
        assert!(tasks.end(LONG).await);
        assert_eq!(finished.load(Ordering::Relaxed), 2);
    }

    #[tokio::test]
    async fn end_times_out_if_a_task_keeps_running() {
        let tasks = Tasks::<TokioRuntime>::default();
        tasks.spawn(std::future::pending());
        assert!(!tasks.end(Duration::ZERO).await);
    }
}
