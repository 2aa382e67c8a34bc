//! Catches panics of tasks on simulated machines.
//!
//! The executor ends the whole run at the first panic, before the run can report anything. After a call of
//! [`crate::World::keep_panics`], panics are caught instead. The run's main task receives the first one and decides
//! when to end the run. Until then, the panicked task stops, and tasks that wait for it keep waiting. Other effects of
//! the panic are not simulated.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::context;
use crate::memory::Account;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Panic {
    pub machine: String,
    /// When the task panicked, in simulated time since the start of the run.
    pub at: Duration,
    /// The message from the function given to [`crate::World::keep_panics`], or else the panic's own message.
    pub message: String,
}

/// Wraps a task to catch its panic, if [`crate::World::keep_panics`] was called. The task then stays pending forever.
///
/// The future is boxed, so that the executor's code is compiled once instead of for each type of future.
pub(crate) struct Caught<T> {
    future: Pin<Box<dyn Future<Output = T> + Send>>,
    has_panicked: bool,
    account: Option<Account>,
}

impl<T> Caught<T> {
    /// Wraps `future`. `account` counts the memory that the task allocates. `None` means that memory is not measured.
    pub(crate) fn new(
        future: impl Future<Output = T> + Send + 'static,
        account: Option<Account>,
    ) -> Self {
        Self { future: Box::pin(future), has_panicked: false, account }
    }
}

impl<T> Future for Caught<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<T> {
        let Self { future, has_panicked, account } = &mut *self;
        if *has_panicked {
            return Poll::Pending;
        }
        let mut poll =
            || context::in_task(|| catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(task))));
        let polled = match account {
            Some(account) => account.charge(poll),
            None => poll(),
        };
        polled.unwrap_or_else(|payload| {
            context::keep_panic(payload);
            *has_panicked = true;
            Poll::Pending
        })
    }
}

pub(crate) fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&'static str>().copied());
    text.unwrap_or("a panic without a message").to_owned()
}
