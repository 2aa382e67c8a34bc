//! Waits for the clients to recover after the faults.

use std::time::Duration;

use reports::Finding;
use tokio::time::sleep;

use super::Injector;

const POLL: Duration = Duration::from_millis(100);
/// A client in a loop of failing attempts can look healthy for a moment, so one clean poll is not enough.
const CLEAN_POLLS: u32 = 10;

impl Injector {
    /// Returns nothing as soon as the clients have recovered. Otherwise, returns the defects that remain after `limit`
    /// without a fault.
    pub async fn recovery(&self, limit: Duration) -> Vec<Finding> {
        let mut calm_since = self.monitor(|it| it.journal.now());
        let mut clean_polls = 0;
        loop {
            sleep(POLL).await;
            let monitor = &mut self.state().monitor;
            let (now, last_fault) = (monitor.journal.now(), monitor.journal.last_fault());
            if last_fault > calm_since {
                (calm_since, clean_polls) = (last_fault, 0);
                continue;
            }
            let (is_late, defects) = (now >= calm_since + limit, monitor.defects());
            clean_polls = if defects.is_empty() { clean_polls + 1 } else { 0 };
            let is_clean = clean_polls >= CLEAN_POLLS && (is_late || monitor.is_settled());
            if is_clean || (is_late && !defects.is_empty()) {
                return defects;
            }
        }
    }
}
