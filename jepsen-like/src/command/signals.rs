//! Ends a run after SIGINT or SIGTERM. The first signal ends the current round early, the second
//! ends the run at once. In both cases, the members stop and the page is written.

use std::io;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// The number of received SIGINT and SIGTERM signals.
#[derive(Debug, Clone)]
pub(super) struct Signals(watch::Receiver<u32>);

impl Signals {
    pub(super) fn listen() -> io::Result<Self> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let (count, counted) = watch::channel(0);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
                count.send_modify(|count| *count += 1);
            }
        });
        Ok(Self(counted))
    }

    pub(super) fn is_raised(&self) -> bool {
        *self.0.borrow() > 0
    }

    /// Waits for the second signal, which ends the run at once.
    pub(super) async fn second(mut self) {
        if self.0.wait_for(|count| *count > 1).await.is_err() {
            // The task that counts signals has ended, so no second signal can arrive. Wait forever.
            std::future::pending::<()>().await;
        }
    }
}
