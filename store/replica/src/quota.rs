//! Enforces the database quota, and raises and clears the NOSPACE alarm.

use std::time::Duration;

use detcd_machine::{Alarm, AlarmCommand, AlarmKind, Command, Requester};
use detcd_runtime::Runtime;

use crate::{Replica, Unavailable};

/// How often a member checks whether it can clear its NOSPACE alarm.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest time between two checks of a growing database.
const GROWTH_PAUSE: Duration = Duration::from_millis(200);

impl<R: Runtime> Replica<R> {
    /// The unused part of this member's quota.
    pub fn free_bytes(&self) -> u64 {
        let quota = u64::try_from(self.config().quota()).unwrap_or(u64::MAX);
        quota.saturating_sub(self.inner.state.storage().used_bytes())
    }

    /// Whether the database has room for `bytes` more bytes. If not, this raises an alarm before it returns.
    ///
    /// The check uses the size of the stored data, not the size of the files, which differs between members.
    pub async fn has_room(&self, bytes: u64) -> bool {
        if bytes == 0 || bytes < self.free_bytes() {
            return true;
        }
        self.raise_no_space_alarm().await;
        false
    }

    async fn raise_no_space_alarm(&self) {
        let activate = Command::Alarm(AlarmCommand::Activate(self.no_space_alarm()));
        let told = Box::pin(self.propose(Requester::Member, activate)).await;
        if let Err(error @ (Unavailable::TooManyRequests | Unavailable::Stopped)) = told {
            tracing::warn!(%error, "failed to raise the NOSPACE alarm");
        }
    }

    /// Raises the alarm when writes through other members have filled this member's quota. Runs until the member stops.
    pub(crate) async fn watch_growth(&self) {
        let state = &self.inner.state;
        let is_due = || {
            self.free_bytes() == 0 && self.alarms().iter().all(|it| it.kind != AlarmKind::NoSpace)
        };
        loop {
            state.space().grown().await;
            // A member that lags must not raise the alarm for space that the others have freed.
            if is_due() && self.read_barrier().await.is_ok() {
                let compacted = state.with_machine(|machine| machine.compact_revision());
                if state.compacted(compacted).await.is_ok() && is_due() {
                    self.raise_no_space_alarm().await;
                }
            }
            R::sleep(GROWTH_PAUSE).await;
        }
    }

    /// Clears this member's NOSPACE alarm when enough space is free again. Runs until the member stops.
    pub(crate) async fn clear_no_space_alarm(&self) {
        let alarm = self.no_space_alarm();
        loop {
            R::sleep(CHECK_INTERVAL).await;
            let quota = u64::try_from(self.config().quota()).unwrap_or(u64::MAX);
            let used = self.inner.state.storage().used_bytes();
            let may_clear = self.config().auto_disarm_no_space && used <= quota / 10 * 9;
            if !may_clear
                || !self.alarms().contains(&alarm)
                || self.inner.state.space().is_frozen(alarm.member)
            {
                continue;
            }
            let deactivate = Command::Alarm(AlarmCommand::Deactivate(alarm));
            match self.propose(Requester::Member, deactivate).await {
                Ok(_) => tracing::info!(used, quota, "cleared the NOSPACE alarm"),
                Err(error) => tracing::debug!(%error, "failed to clear the NOSPACE alarm"),
            }
        }
    }

    fn no_space_alarm(&self) -> Alarm {
        Alarm { kind: AlarmKind::NoSpace, member: self.member_id() }
    }
}
