//! Checks that a leader counts only entries that a member has stored (Raft paper, figure 2, `matchIndex`).

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

use super::findings::DETAILS;
use crate::run::cluster::members::Members;

/// The highest index that each member has stored, by member and term. Lost entries still count, because a leader
/// learns of a loss only later.
#[derive(Debug, Default)]
pub(super) struct StoredEntries(BTreeMap<(usize, u64), u64>);

impl StoredEntries {
    pub(super) fn learn(&mut self, record: &Record) {
        if let Observation::Started { last_log: index, last_term: term, .. }
        | Observation::Restored { index, term, .. }
        | Observation::Durable { index, term, .. }
        | Observation::SnapshotInstalled { index, term, .. } = record.observation
        {
            let highest = self.0.entry((record.member, term)).or_default();
            *highest = index.max(*highest);
        }
    }

    /// Describes the first entry that a leader counts for a member which has never stored it.
    pub(super) fn wrong_match(&self, members: &Members) -> Option<String> {
        members.all().find_map(|leader| {
            members.cluster.matched(leader).into_iter().find_map(|(id, entry)| {
                let (member, index, term) = (members.number(id)?, entry.index, entry.term);
                (!self.has_stored(member, term, index)).then(|| {
                    format!(
                        "leader {leader} counts an entry that member {member} has never stored{DETAILS}index {index} of term {term}"
                    )
                })
            })
        })
    }

    /// Members report only their last entry, so a log that ends in a later term also counts.
    fn has_stored(&self, member: usize, term: u64, index: u64) -> bool {
        self.0.range((member, term)..=(member, u64::MAX)).any(|(_, highest)| *highest >= index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::{record, started};

    #[test]
    fn a_lost_entry_was_stored_but_a_later_one_was_not() {
        let mut stored = StoredEntries::default();
        [7, 3].into_iter().for_each(|last| stored.learn(&record(0, started([0, 0, last], 0))));
        let asked = [(1, 1, 7), (1, 0, 7), (1, 1, 8), (1, 2, 5), (2, 1, 1)];
        let answers = asked.map(|(member, term, index)| stored.has_stored(member, term, index));
        assert_eq!(answers, [true, true, false, false, false]);
    }
}
