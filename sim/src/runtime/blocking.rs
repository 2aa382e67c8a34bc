//! Runs blocking work in simulated time.
//!
//! The work runs in one piece, while simulated time stands still. The task sleeps as long as the I/O of the work would
//! take: before the work, after it, or half before and half after. The choice is random, which explores races between
//! pieces of work.
//!
//! Work without I/O takes no time, so nothing can happen between it and its caller. On a preempted machine, any work
//! may start or end late.
//!
//! The waiting task does the work when its first sleep ends. If the task is dropped earlier, another task does the
//! work. A future that is kept but not polled delays its work, unlike a real thread.

use std::any::TypeId;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::context::{self, Node};
use crate::runtime::panics::Caught;
use crate::runtime::sleep::Sleep;

thread_local! {
    static TIME: Cell<Option<BlockingTime>> = const { Cell::new(None) };
}

/// The maximum estimate for the duration of blocking work, in nanoseconds. It limits the sleep before the work. A
/// higher estimate would come from a disk stall that may be over by now.
const AHEAD_MAX: u64 = 1_000_000_000;

/// A delay of preempted work is 1 ms, doubled up to this many times.
const PREEMPTION_DOUBLINGS: u64 = 6;

/// The start and end of the current blocking work, in nanoseconds of simulated time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BlockingTime {
    /// When the I/O began. This is in the past if the task slept before the work.
    pub(crate) started: u64,
    /// When all I/O of the work so far will be done.
    pub(crate) done: u64,
}

/// Lets the simulated disk extend the current blocking work by the duration of its I/O. Does nothing outside blocking
/// work.
pub(crate) fn in_blocking_time(account: impl FnOnce(&mut BlockingTime)) {
    TIME.with(|cell| {
        if let Some(mut time) = cell.get() {
            account(&mut time);
            cell.set(Some(time));
        }
    });
}

pub(crate) fn is_in_blocking_work() -> bool {
    TIME.get().is_some()
}

pub(super) async fn blocking<T, W>(work: W) -> T
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    let node = context::node();
    // Estimates the duration separately for each closure type, so that a stalled log write does not delay database
    // work.
    let kind = TypeId::of::<W>();
    let guess = node.guess_blocking(kind);
    let ahead = match node.draw_blocking().below(3) {
        0 => 0,
        1 => guess / 2,
        _ => guess,
    };
    let late_start = preemption(&node);
    let started = context::true_nanos() + late_start;
    let ended = node.ended_count.load(Ordering::Relaxed);
    let mut due = Due { work: Some(work), started, at: started + ahead, node, ended };
    if late_start + ahead > 0 {
        Sleep::until_true(due.at).await;
    }
    let work = due.work.take().expect("the work is taken only once");
    let (value, done) = perform(started, work);
    if due.is_over() {
        // The machine lost power during the work. Never returns, because a dead process must not see the I/O error.
        return std::future::pending().await;
    }
    due.node.learn_blocking(kind, (done - started).min(AHEAD_MAX));
    let done = done.max(context::true_nanos()) + preemption(&due.node);
    if done > context::true_nanos() {
        Sleep::until_true(done).await;
    }
    value
}

/// Draws how many nanoseconds a thread waits for a processor. Most threads do not wait, so they overtake the others.
fn preemption(node: &Node) -> u64 {
    let is_preempted = context::true_nanos() < node.preempted_until.load(Ordering::Relaxed);
    if !is_preempted || node.draw_blocking().below(4) > 0 {
        return 0;
    }
    1_000_000 << node.draw_blocking().below(PREEMPTION_DOUBLINGS + 1)
}

/// Work that must be done even if the caller stops waiting.
struct Due<T: Send + 'static, W: FnOnce() -> T + Send + 'static> {
    work: Option<W>,
    started: u64,
    at: u64,
    node: Arc<Node>,
    /// `Node::ended_count` when the work was requested.
    ended: u64,
}

impl<T: Send + 'static, W: FnOnce() -> T + Send + 'static> Due<T, W> {
    /// Whether the requesting process has ended.
    fn is_over(&self) -> bool {
        self.node.ended_count.load(Ordering::Relaxed) != self.ended
    }
}

impl<T: Send + 'static, W: FnOnce() -> T + Send + 'static> Drop for Due<T, W> {
    fn drop(&mut self) {
        let Some(work) = self.work.take() else { return };
        // The work is dropped if its process or the whole run has ended.
        if self.is_over() || !context::is_running() {
            return;
        }
        let (started, at) = (self.started, self.at);
        let performing = async move {
            Sleep::until_true(at).await;
            perform(started, work);
        };
        drop(madsim::task::spawn(Caught::new(performing, self.node.account.clone())));
    }
}

fn perform<T>(started: u64, work: impl FnOnce() -> T) -> (T, u64) {
    let outer = TIME.replace(Some(BlockingTime { started, done: started }));
    assert!(outer.is_none(), "blocking work does not nest");
    let guard = TimeGuard;
    let value = work();
    let time = TIME.take().expect("nobody else takes the time of blocking work");
    drop(guard);
    (value, time.done)
}

/// Clears `TIME` if blocking work panics. A leftover value would make the next blocking work fail the assertion against
/// nesting.
struct TimeGuard;

impl Drop for TimeGuard {
    fn drop(&mut self) {
        TIME.take();
    }
}
