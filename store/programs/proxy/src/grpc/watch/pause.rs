//! Spaces the attempts to open an upstream watch while the proxy or the member lacks memory.

use std::task::Context;
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;

const SHORTEST: Duration = Duration::from_millis(100);
const LONGEST: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Pause {
    sleep: Option<BoxFuture<'static, ()>>,
    length: Duration,
}

impl Pause {
    /// Each pause is twice as long as the last one. Replace `self` after a success.
    pub(super) fn begin<R: Runtime>(&mut self) {
        self.length = (self.length * 2).clamp(SHORTEST, LONGEST);
        self.sleep = Some(Box::pin(R::sleep(self.length)));
    }

    /// Whether the last attempt has failed.
    pub(super) fn has_begun(&self) -> bool {
        !self.length.is_zero()
    }

    pub(super) fn lasts(&mut self, task: &mut Context<'_>) -> bool {
        self.sleep.take_if(|sleep| sleep.as_mut().poll(task).is_ready());
        self.sleep.is_some()
    }
}
