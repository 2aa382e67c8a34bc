//! Clears the alarms that a plan has raised, as an operator would.

use std::time::Duration;

use jepsen_like::history::{DeleteRangeRequest, Request};
use jepsen_like::workload::everything;

use super::liveness::Liveness;
use crate::workload::{MaintenanceSession, Session};

const PATIENCE: Duration = Duration::from_secs(2);

impl Liveness {
    /// Disarms all alarms through `member`, and deletes all keys if space may be short. The caller retries if a step
    /// fails.
    pub(super) async fn clear_alarms(&mut self, member: usize) {
        let spare = Session::new(self.session.machine().clone(), self.session.recorder());
        let mut operator =
            MaintenanceSession { session: std::mem::replace(&mut self.session, spare), member };
        // A CORRUPT alarm forbids deletions, so this comes first.
        operator.disarm().await;
        self.session = operator.session;

        // The read shows the checkers any lost write before the deletion hides it.
        if !self.may_lack_space
            || self.session.call(member, everything(false, 0), PATIENCE).await.is_none()
        {
            return;
        }
        let (key, range_end) = (vec![0].into(), vec![0].into());
        let all = DeleteRangeRequest { key, range_end, prev_kv: false };
        let Some(response) = self.session.call(member, Request::DeleteRange(all), PATIENCE).await
        else {
            return;
        };
        self.compact(member, response.header().revision, PATIENCE).await;
    }
}
