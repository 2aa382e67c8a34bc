//! Decides when to compare logs because two members have no fingerprint of the same entry.
//!
//! Two members need fingerprints of the same entry. They usually have one a moment later. But members with different
//! histories may refuse each other's entries for good, and only their logs then show why.

use std::collections::BTreeMap;

use super::survey::Survey;

/// A comparison of the logs reads them whole, so a member that merely lags gets this many surveys to catch up.
const SURVEYS: u32 = 2;

/// For each undecided member: the lower of the two applied indexes, and how many surveys have seen it.
#[derive(Debug, Default)]
pub(super) struct Stalls(BTreeMap<u64, (u64, u32)>);

impl Stalls {
    /// Returns true after 2, 4, 8 and so on surveys without progress.
    pub(super) fn need_logs(&mut self, survey: &Survey) -> bool {
        let count = |(id, index): (u64, u64)| {
            let earlier = self.0.get(&id).filter(|(earlier, _)| *earlier == index);
            (id, (index, earlier.map_or(1, |(_, surveys)| surveys.saturating_add(1))))
        };
        self.0 = survey.undecided().map(count).collect();
        self.0.values().any(|(_, surveys)| *surveys >= SURVEYS && surveys.is_power_of_two())
    }
}
