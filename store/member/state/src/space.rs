//! Notes what the applied commands mean for the quota. Members have different sizes and quotas, so none of this may
//! affect a command's result.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_machine::{
    AlarmCommand, AlarmKind, Applied, Command, EventKind, LeaseCommand, Requester,
};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub struct Space {
    grown: Notify,
    /// The members whose active NOSPACE alarm a client has raised.
    frozen: Mutex<BTreeSet<u64>>,
    frozen_changed: Notify,
}

impl Space {
    pub(super) fn note(&self, by: &Requester, command: &Command, applied: &Applied) {
        match command {
            _ if applied.outcome.is_err() => {}
            Command::Alarm(AlarmCommand::Activate(alarm))
                if alarm.kind == AlarmKind::NoSpace && *by != Requester::Member =>
            {
                self.freeze(alarm.member);
            }
            Command::Alarm(AlarmCommand::Deactivate(alarm)) if alarm.kind == AlarmKind::NoSpace => {
                self.frozen().remove(&alarm.member);
                self.frozen_changed.notify_one();
            }
            Command::Lease(LeaseCommand::Grant(_)) => self.grown.notify_one(),
            _ if applied.events.iter().any(|it| it.kind == EventKind::Put) => {
                self.grown.notify_one()
            }
            _ => {}
        }
    }

    /// Returns once a key or a lease has been stored since the previous call.
    pub async fn grown(&self) {
        self.grown.notified().await;
    }

    /// Whether a client has raised the member's NOSPACE alarm.
    pub fn is_frozen(&self, member: u64) -> bool {
        self.frozen().contains(&member)
    }

    pub fn freeze(&self, member: u64) {
        self.frozen().insert(member);
        self.frozen_changed.notify_one();
    }

    /// Returns once [`Self::is_frozen`] may have changed since the previous call.
    pub async fn frozen_changed(&self) {
        self.frozen_changed.notified().await;
    }

    fn frozen(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.frozen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
