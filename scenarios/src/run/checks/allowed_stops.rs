//! Records when a member is allowed to stop by itself, for example because its disk fails.
//!
//! The code that injects such a fault adds a permission to stop (an `AllowedStop`). A stop without permission is a
//! violation, unless its reason is a full disk.

use std::io::ErrorKind;
use std::time::Duration;

use crate::run::faults::fault_log::{FaultRecord, Outage};

/// A time that is longer than any run.
pub(crate) const FOREVER: Duration = Duration::from_secs(86_400);

/// Whether a member stopped because of a full disk, which only an injected fault causes. Such a stop has no time limit,
/// because pauses and slow disks delay it.
pub(crate) fn is_full_disk(reason: &str) -> bool {
    reason.contains(&ErrorKind::StorageFull.to_string())
}

#[derive(Debug, Clone, Copy)]
struct AllowedStop {
    member: usize,
    from: Duration,
    /// When the permission to stop expires. With `None`, it never expires, but allows only one stop.
    until: Option<Duration>,
}

impl AllowedStop {
    /// A pause extends a permission, because the member cannot stop meanwhile.
    fn has_expired(&self, at: Duration, faults: &[FaultRecord]) -> bool {
        let own = faults.iter().filter(|it| it.member == Some(self.member));
        let paused = own
            .filter(|it| it.outage == Some(Outage::Paused))
            .map(|it| it.to.unwrap_or(at).min(at).saturating_sub(it.from.max(self.from)));
        self.until.is_some_and(|until| until + paused.sum() < at)
    }
}

#[derive(Debug, Default)]
pub(crate) struct AllowedStops(Vec<AllowedStop>);

impl AllowedStops {
    /// Allows a member to stop between `from` and `until`. If `until` is `None`, allows one stop at any time after
    /// `from`.
    pub(crate) fn add(&mut self, member: usize, from: Duration, until: Option<Duration>) {
        self.0.push(AllowedStop { member, from, until });
    }

    /// Removes the permission to stop that began at `from`, because its fault did not occur.
    pub(crate) fn withdraw(&mut self, member: usize, from: Duration) {
        let same = |excuse: &AllowedStop| (excuse.member, excuse.from) == (member, from);
        if let Some(place) = self.0.iter().rposition(same) {
            self.0.remove(place);
        }
    }

    /// Makes the permission that began at `from` expire at `until`, unless a stop has already consumed it.
    pub(crate) fn limit(&mut self, member: usize, from: Duration, until: Duration) {
        let same = |excuse: &&mut AllowedStop| (excuse.member, excuse.from) == (member, from);
        if let Some(excuse) = self.0.iter_mut().rev().find(same) {
            excuse.until = Some(until);
        }
    }

    /// Whether the member may still stop at `at` or later.
    pub(crate) fn applies_after(
        &self,
        member: usize,
        at: Duration,
        faults: &[FaultRecord],
    ) -> bool {
        self.0.iter().any(|excuse| excuse.member == member && !excuse.has_expired(at, faults))
    }

    /// Returns whether the member was allowed to stop at `at`. A single-use permission is consumed only if no
    /// time-limited permission applies, because a member with a full disk and a failing read may stop twice.
    pub(crate) fn take(&mut self, member: usize, at: Duration, faults: &[FaultRecord]) -> bool {
        let begun = |excuse: &AllowedStop| excuse.member == member && excuse.from <= at;
        let lasts =
            |excuse: &AllowedStop| excuse.until.is_some() && !excuse.has_expired(at, faults);
        if self.0.iter().any(|excuse| begun(excuse) && lasts(excuse)) {
            return true;
        }
        let once = self.0.iter().position(|excuse| begun(excuse) && excuse.until.is_none());
        once.map(|place| self.0.remove(place)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::faults::fault_log::Place;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_time_limited_permission_is_used_before_a_single_use_permission() {
        let mut excuses = AllowedStops::default();
        excuses.add(1, at(2), None);
        excuses.add(1, at(3), Some(at(5)));
        assert!(!excuses.take(1, at(1), &[]), "no permission has begun");
        assert!(!excuses.take(2, at(4), &[]), "member 2 has no permission");
        assert!(excuses.take(1, at(4), &[]));
        assert!(excuses.take(1, at(5), &[]), "the time-limited permission includes its end");
        assert!(excuses.take(1, at(6), &[]), "the single-use permission is still unused");
        assert!(!excuses.take(1, at(6), &[]), "the single-use permission is consumed");
    }

    #[test]
    fn an_expired_permission_allows_no_stop() {
        let mut excuses = AllowedStops::default();
        excuses.add(1, at(2), None);
        excuses.limit(2, at(2), at(3));
        excuses.limit(1, at(2), at(9));
        assert!(excuses.take(1, at(9), &[]));
        assert!(!excuses.take(1, at(10), &[]));
        excuses.add(1, at(11), None);
        assert!(excuses.take(1, at(12), &[]));
        excuses.limit(1, at(11), at(20));
        assert!(!excuses.take(1, at(13), &[]), "a limit does not restore a consumed permission");
    }

    #[test]
    fn only_the_members_own_pause_during_a_permission_extends_it() {
        let pause = |member, from, to| FaultRecord {
            from: at(from),
            to: Some(at(to)),
            place: Place::Process,
            member: Some(member),
            outage: Some(Outage::Paused),
            text: String::new(),
        };
        let pauses = [pause(1, 0, 12), pause(2, 12, 30), pause(1, 40, 50)];
        let mut excuses = AllowedStops::default();
        excuses.add(1, at(5), Some(at(10)));
        assert!(excuses.take(1, at(17), &pauses));
        assert!(excuses.applies_after(1, at(17), &pauses));
        assert!(!excuses.applies_after(1, at(18), &pauses));
        assert!(!excuses.take(1, at(18), &pauses));
        assert!(!excuses.take(1, at(50), &pauses));
    }

    #[test]
    fn a_withdrawn_permission_allows_no_stop() {
        let mut excuses = AllowedStops::default();
        excuses.add(1, at(2), Some(at(9)));
        excuses.add(1, at(3), Some(at(9)));
        excuses.withdraw(1, at(3));
        excuses.withdraw(2, at(2));
        assert!(excuses.take(1, at(4), &[]), "the first permission remains");
        excuses.withdraw(1, at(2));
        assert!(!excuses.take(1, at(4), &[]));
    }
}
