//! Decides when to compare logs because two members have no fingerprint of the same entry.
//!
//! Two members need fingerprints of the same entry. They usually have one a moment later. But members with different
//! histories may refuse each other's entries for good, and only their logs then show why.

use std::collections::BTreeMap;

use super::survey::Survey;

/// A comparison of the logs reads them whole, so a member that merely lags gets this many surveys to catch up.
const SURVEYS: u32 = 2;

/// For each undecided member: both applied indexes, and how many surveys in a row have seen one of them stand still.
#[derive(Debug, Default)]
pub(super) struct Stalls(BTreeMap<u64, ([u64; 2], u32)>);

impl Stalls {
    /// Returns true when one of two members has applied nothing for 2, 4, 8 and so on surveys, even if it is ahead.
    pub(super) fn need_logs(&mut self, survey: &Survey) -> bool {
        let count = |(id, [own, theirs]): (u64, [u64; 2])| {
            let earlier = self.0.get(&id).filter(|(was, _)| was[0] == own || was[1] == theirs);
            (id, ([own, theirs], earlier.map_or(1, |(_, surveys)| surveys.saturating_add(1))))
        };
        self.0 = survey.undecided().map(count).collect();
        self.0.values().any(|(_, surveys)| *surveys >= SURVEYS && surveys.is_power_of_two())
    }
}
