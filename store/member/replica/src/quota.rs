//! Enforces the database quota, and raises and clears the NOSPACE alarm.
//!
//! The alarm also protects the memory, because the index of all keys stays there, and because nobody can refuse the end
//! of a lease, which deletes all its keys at once.

use std::time::Duration;

use detcd_machine::{Alarm, AlarmCommand, AlarmKind, Command, Machine, Requester};
use detcd_runtime::Runtime;

use crate::{Replica, Unavailable};

/// How often a member checks whether it can clear its NOSPACE alarm.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest time between two checks of a growing database.
const GROWTH_PAUSE: Duration = Duration::from_millis(200);
/// Replaces `GROWTH_PAUSE` once the keys take an eighth of the memory limit. Long keys could fill the rest very fast.
const LARGE_INDEX_PAUSE: Duration = Duration::from_millis(20);

/// The memory that the stored keys take.
#[derive(Debug, Clone, Copy)]
struct KeyMemory {
    index_bytes: u64,
    /// What the end of the largest lease will take.
    revocation_bytes: u64,
}

impl KeyMemory {
    fn total(self) -> u64 {
        self.index_bytes + self.revocation_bytes
    }

    /// The free memory below which the alarm is raised.
    fn reserve(self) -> u64 {
        (self.index_bytes / 3).max(self.revocation_bytes)
    }

    /// False if the keys take at most a third of the `limit`, because something else has then caused the shortage.
    fn leaves_less_than<R: Runtime>(self, bytes: u64, limit: Option<u64>) -> bool {
        limit.is_some_and(|limit| self.total() > limit / 3)
            && R::free_memory().is_some_and(|free| free < bytes)
    }
}

/// The limit on the size of the database.
#[derive(Debug, Clone, Copy)]
pub struct Quota<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn quota(&self) -> Quota<'_, R> {
        Quota { replica: self }
    }
}

impl<R: Runtime> Quota<'_, R> {
    /// The unused part of this member's quota.
    pub fn free_bytes(self) -> u64 {
        let quota = u64::try_from(self.replica.config().quota()).unwrap_or(u64::MAX);
        quota.saturating_sub(self.replica.inner.state.storage().used_bytes())
    }

    /// Whether the database has room for `bytes` more bytes. If not, this raises an alarm before it returns.
    ///
    /// The check uses the size of the stored data, not the size of the files, which differs between members.
    pub async fn has_room(self, bytes: u64) -> bool {
        if bytes == 0 || bytes < self.free_bytes() {
            return true;
        }
        self.raise_no_space_alarm().await;
        false
    }

    async fn raise_no_space_alarm(self) {
        let activate = Command::Alarm(AlarmCommand::Activate(self.no_space_alarm()));
        let told = Box::pin(self.replica.propose(Requester::Member, activate)).await;
        if let Err(error @ (Unavailable::TooManyRequests | Unavailable::Stopped)) = told {
            tracing::warn!(%error, "failed to raise the NOSPACE alarm");
        }
    }

    /// Also takes the memory that the largest lease will need out of the clients' budget.
    fn measure_keys(self) -> KeyMemory {
        let measure = |it: &Machine| (it.memory_bytes(), it.leases().revocation_bytes());
        let (index_bytes, revocation_bytes) = self.replica.inner.state.with_machine(measure);
        self.replica.budget().set_aside(revocation_bytes);
        KeyMemory { index_bytes: index_bytes as u64, revocation_bytes: revocation_bytes as u64 }
    }

    /// Raises the alarm when the applied writes have filled this member's quota or memory. Runs until the member stops.
    pub(crate) async fn watch_growth(self) {
        let state = &self.replica.inner.state;
        loop {
            state.space().grown().await;
            let limit = R::memory_limit();
            let is_due = || {
                let keys = self.measure_keys();
                (self.free_bytes() == 0 || keys.leaves_less_than::<R>(keys.reserve(), limit))
                    && self
                        .replica
                        .maintenance()
                        .alarms()
                        .iter()
                        .all(|it| it.kind != AlarmKind::NoSpace)
            };
            // A member that lags must not raise the alarm for space that the others have freed.
            if is_due() && self.replica.read_barrier().await.is_ok() {
                let compacted = state.with_machine(|machine| machine.compact_revision());
                if state.compacted(compacted).await.is_ok() && is_due() {
                    if self.free_bytes() > 0 {
                        let keys = self.measure_keys();
                        tracing::error!(
                            "index-bytes" = keys.index_bytes,
                            "largest-lease-bytes" = keys.revocation_bytes,
                            "limit-bytes" = limit,
                            "the keys fill the memory, so writes stop with NOSPACE; \
                             delete keys and compact, or add memory"
                        );
                    }
                    self.raise_no_space_alarm().await;
                }
            }
            let is_large = limit.is_some_and(|limit| self.measure_keys().total() > limit / 8);
            R::sleep(if is_large { LARGE_INDEX_PAUSE } else { GROWTH_PAUSE }).await;
        }
    }

    /// Clears this member's NOSPACE alarm when enough space is free again. Runs until the member stops.
    pub(crate) async fn clear_no_space_alarm(self) {
        let alarm = self.no_space_alarm();
        loop {
            R::sleep(CHECK_INTERVAL).await;
            let quota = u64::try_from(self.replica.config().quota()).unwrap_or(u64::MAX);
            let (used, keys) =
                (self.replica.inner.state.storage().used_bytes(), self.measure_keys());
            let may_clear = self.replica.config().auto_disarm_no_space && used <= quota / 10 * 9;
            if !may_clear
                || !self.replica.maintenance().alarms().contains(&alarm)
                || self.replica.inner.state.space().is_frozen(alarm.member)
                || keys.leaves_less_than::<R>(keys.reserve() / 2 * 3, R::memory_limit())
            {
                continue;
            }
            let deactivate = Command::Alarm(AlarmCommand::Deactivate(alarm));
            match self.replica.propose(Requester::Member, deactivate).await {
                Ok(_) => tracing::info!(used, quota, "cleared the NOSPACE alarm"),
                Err(error) => tracing::debug!(%error, "failed to clear the NOSPACE alarm"),
            }
        }
    }

    /// Remembers across restarts whether a client has raised this member's NOSPACE alarm. Runs until the member stops.
    pub(crate) async fn remember_client_alarm(self) {
        let (space, evidence, member) =
            (self.replica.inner.state.space(), self.replica.evidence(), self.replica.member_id());
        let mut is_stored = evidence.findings().has_client_alarm;
        // If the alarm is not applied yet, the log repeats its command.
        if is_stored && self.replica.maintenance().alarms().contains(&self.no_space_alarm()) {
            space.freeze(member);
        }
        loop {
            let is_frozen = space.is_frozen(member);
            if is_frozen != is_stored {
                evidence.change(|it| it.has_client_alarm = is_frozen);
                if let Err(error) = evidence.store::<R>().await {
                    tracing::warn!(%error, "cannot store who has raised the NOSPACE alarm");
                }
                is_stored = is_frozen;
            }
            space.frozen_changed().await;
        }
    }

    fn no_space_alarm(self) -> Alarm {
        Alarm { kind: AlarmKind::NoSpace, member: self.replica.member_id() }
    }
}
