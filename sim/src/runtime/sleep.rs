//! Timers that follow the clock of their machine.
//!
//! madsim's own sleep adds a timer at every poll and never removes one. Here, a sleep sets one timer, which wakes an
//! [`Alarm`]. The alarm holds the waker of the latest poll until the sleep is dropped, so the timer of a dropped sleep
//! wakes no task.

use std::fmt;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use madsim::time::TimeHandle;
use pin_project_lite::pin_project;

use crate::clock::SimInstant;
use crate::context::{self, Node};
use crate::memory::uncharged;

/// The shortest sleep, which is the granularity of tokio's timers.
const GRAIN: Duration = Duration::from_millis(1);

/// A future that waits for a deadline, either on a machine's clock or on the simulator's global clock.
#[derive(Debug)]
#[must_use = "futures do nothing unless polled"]
pub struct Sleep {
    deadline: Deadline,
    alarm: Option<Arc<Alarm>>,
}

#[derive(Debug)]
enum Deadline {
    Local(Arc<Node>, SimInstant),
    True(u64),
}

impl Deadline {
    /// When the timer has to fire, in nanoseconds of the simulator's global time. `None` if the deadline has passed.
    fn true_nanos(&self) -> Option<u64> {
        let now = context::true_nanos();
        match self {
            Self::Local(node, deadline) if node.clock.now() >= *deadline => None,
            // The deadline is still ahead. This also happens after a timer has fired, if the machine's clock slowed
            // down meanwhile. The result is at least `now + 1`, because `arm` needs a future time.
            Self::Local(node, deadline) => Some(node.clock.true_nanos_at(*deadline).max(now + 1)),
            Self::True(deadline) => (*deadline > now).then_some(*deadline),
        }
    }
}

impl Sleep {
    /// Sleeps for a duration by the machine's clock, at least a millisecond.
    pub(crate) fn of(duration: Duration) -> Self {
        let node = context::node();
        let deadline = node.clock.now() + duration.max(GRAIN);
        Self { deadline: Deadline::Local(node, deadline), alarm: None }
    }

    /// Sleeps until the machine's clock reaches `deadline`, which may have passed already.
    pub(crate) fn until(deadline: SimInstant) -> Self {
        Self { deadline: Deadline::Local(context::node(), deadline), alarm: None }
    }

    /// Sleeps until a time on the simulator's global clock, exact to the nanosecond. Only the simulator itself uses
    /// this.
    pub(crate) fn until_true(nanos: u64) -> Self {
        Self { deadline: Deadline::True(nanos), alarm: None }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        // While the timer is running, a poll only updates its waker and does not check the deadline.
        if let Some(alarm) = &self.alarm
            && alarm.will_wake(task.waker())
        {
            return Poll::Pending;
        }
        let Some(at) = self.deadline.true_nanos() else {
            return Poll::Ready(());
        };
        self.alarm = Some(arm(task.waker().clone(), at));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(alarm) = self.alarm.take() {
            alarm.replace(State::Done);
        }
    }
}

/// Calls a waker at a time on the simulator's global clock, or at once if that time has passed. The call cannot be
/// cancelled.
pub(crate) fn wake_at(nanos: u64, waker: Waker) {
    if nanos <= context::true_nanos() {
        waker.wake();
    } else {
        arm(waker, nanos);
    }
}

/// Sets a madsim timer that calls `waker` at the simulated time `at`, which must be in the future.
///
/// No machine is charged for the memory. madsim keeps the timers of all machines in one heap, and keeps a cancelled timer
/// until its deadline, so both would look like a leak.
fn arm(waker: Waker, at: u64) -> Arc<Alarm> {
    uncharged(|| {
        let alarm = Arc::new(Alarm { state: Mutex::new(State::Set(waker)) });
        let time = TimeHandle::current();
        let ahead = Duration::from_nanos(at.saturating_sub(context::true_nanos()));
        let mut timer = pin!(time.sleep(Duration::ZERO));
        // Resetting the timer gives an exact deadline. madsim would round a new sleep up to a millisecond.
        timer.as_mut().reset(time.now_instant() + ahead);
        let waker = Waker::from(Arc::clone(&alarm));
        let polled = timer.poll(&mut Context::from_waker(&waker));
        assert!(polled.is_pending(), "a timer {ahead:?} ahead cannot have elapsed");
        alarm
    })
}

#[derive(Debug)]
struct Alarm {
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// The timer is running and will call this waker.
    Set(Waker),
    /// The timer has fired, or the sleep was dropped.
    Done,
}

impl Alarm {
    fn replace(&self, state: State) -> State {
        std::mem::replace(&mut *self.state.lock().unwrap_or_else(PoisonError::into_inner), state)
    }

    /// Sets the waker of a running timer. Returns false if the timer has fired.
    fn will_wake(&self, waker: &Waker) -> bool {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut *state {
            State::Set(set) => {
                set.clone_from(waker);
                true
            }
            State::Done => false,
        }
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        if let State::Set(waker) = self.replace(State::Done) {
            waker.wake();
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("deadline has elapsed")
    }
}

impl std::error::Error for Elapsed {}

pin_project! {
    /// A future with a timeout. If the future is ready when the timeout expires, its result is returned.
    #[derive(Debug)]
    #[must_use = "futures do nothing unless polled"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        sleep: Sleep,
    }
}

impl<F> Timeout<F> {
    pub(crate) fn new(future: F, sleep: Sleep) -> Self {
        Self { future, sleep }
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let timeout = self.project();
        if let Poll::Ready(value) = timeout.future.poll(task) {
            return Poll::Ready(Ok(value));
        }
        Pin::new(timeout.sleep).poll(task).map(|()| Err(Elapsed))
    }
}
