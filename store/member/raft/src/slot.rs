//! Holds a shared connection, and lets one caller at a time try to open it.
//!
//! An async mutex would not do, because it hands the lock to the next waiter even if nobody polls that waiter. A leader
//! without a quorum stops polling its heartbeats, so one of them would block all other callers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_transport::Channel;
use tokio::sync::Notify;

#[derive(Default)]
pub(super) struct Slot {
    state: Mutex<State>,
    attempt_ended: Notify,
}

#[derive(Default)]
struct State {
    channel: Option<Channel>,
    is_connecting: bool,
}

impl State {
    fn living(&self) -> Option<Channel> {
        self.channel.as_ref().filter(|channel| !channel.is_closed()).cloned()
    }
}

/// The right to open the connection. Other callers wait until it is dropped.
pub(super) struct Attempt(Arc<Slot>);

impl Slot {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.state().living().is_some()
    }

    pub(super) async fn channel(self: &Arc<Self>) -> Result<Channel, Attempt> {
        loop {
            let ended = {
                let mut state = self.state();
                if let Some(channel) = state.living() {
                    return Ok(channel);
                }
                if !std::mem::replace(&mut state.is_connecting, true) {
                    return Err(Attempt(Arc::clone(self)));
                }
                self.attempt_ended.notified()
            };
            ended.await;
        }
    }
}

impl Attempt {
    pub(super) fn succeed(self, channel: Channel) {
        self.0.state().channel = Some(channel);
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.0.state().is_connecting = false;
        self.0.attempt_ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_caller_that_is_no_longer_polled_holds_up_nobody() {
        let slot = Arc::<Slot>::default();
        let attempt = slot.channel().now_or_never();
        let (mut forgotten, mut later) = (pin!(slot.channel()), pin!(slot.channel()));
        assert!(forgotten.as_mut().now_or_never().is_none());
        assert!(later.as_mut().now_or_never().is_none());
        drop(attempt);
        assert!(matches!(later.now_or_never(), Some(Err(Attempt(_)))));
    }
}
