//! Keeps the history of one prefix or user smaller than the free part of the quota, so that it never fills the database.

use detcd_config::LimitSubject;
use detcd_machine::AlarmKind;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_state::{HistoryUsage, ReadError};
use tokio::sync::Mutex;

use super::key_ranges::{self, KeyRange};

#[derive(Debug, Default)]
pub(super) struct History(Mutex<(Vec<KeyRange>, HistoryUsage)>);

impl History {
    /// Whether the rule still holds after puts of `written` bytes, which may supersede as many.
    pub(super) async fn has_room<R: Runtime>(
        &self,
        replica: &Replica<R>,
        subject: &LimitSubject,
        written: u64,
    ) -> Result<bool, ReadError> {
        let state = replica.state();
        let fits =
            |history: u64| history + written < replica.quota().free_bytes().saturating_sub(written);
        // Nothing is read while half of the quota is free. Under NOSPACE, the client must get that error.
        if fits(state.storage().used_bytes())
            || replica.maintenance().alarms().iter().any(|it| it.kind == AlarmKind::NoSpace)
        {
            return Ok(true);
        }
        let (ranges, usage) = &mut *self.0.lock().await;
        let current = state.with_machine(|machine| key_ranges::of(subject, machine.auth()));
        if *ranges != current {
            (*ranges, *usage) = (current, HistoryUsage::default());
        }
        Ok(fits(usage.bytes(state, |key| key_ranges::contain(ranges, key)).await?))
    }
}
