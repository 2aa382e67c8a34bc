//! Checks that a restarted member still knows the commit index that its log has stored.
//!
//! A member that forgets it answers correctly, but serves older data until it has heard from a leader.

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

#[derive(Default)]
struct Log {
    last_term: u64,
    committed: u64,
    /// The last index of an unfinished append, and the commit index that is written before it.
    writing: Option<(u64, u64)>,
    stored: u64,
}

/// Returns the first start that has lost a commit index, and a description. The records must come from intact disks.
pub(crate) fn first_loss<'a>(
    records: impl Iterator<Item = &'a Record>,
) -> Option<(&'a Record, String)> {
    let mut logs = BTreeMap::<usize, Log>::new();
    for record in records {
        let log = logs.entry(record.member).or_default();
        match record.observation {
            Observation::Committed { index, term } if term == log.last_term => {
                log.committed = index
            }
            // The index may belong to a snapshot that contradicts the log, and recovery ignores such an index.
            Observation::Committed { .. } => {
                *log = Log { last_term: log.last_term, ..Log::default() }
            }
            Observation::Appended { from, last, last_term, .. } => {
                log.last_term = last_term;
                log.writing = (log.committed < from).then_some((last, log.committed));
            }
            Observation::Truncated { term, .. } => (log.last_term, log.writing) = (term, None),
            Observation::Durable { index, .. } => {
                if let Some((_, committed)) = log.writing.take_if(|(last, _)| *last == index) {
                    log.stored = committed;
                }
            }
            Observation::Started { applied, committed, last_term, .. } => {
                if committed.max(applied) < log.stored {
                    let (member, stored) = (record.member, log.stored);
                    let text = format!(
                        "member {member} starts with the commit index {committed}, but its log had stored {stored}"
                    );
                    return Some((record, text));
                }
                *log = Log { last_term, ..Log::default() };
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::{record, started};

    fn loses(is_durable: bool, committed: u64) -> bool {
        let appended =
            |index| Observation::Appended { from: index, from_term: 1, last: index, last_term: 1 };
        let durable = Observation::Durable {
            index: 5 + u64::from(is_durable),
            term: 1,
            reach: Default::default(),
        };
        let (commit, start) =
            (Observation::Committed { index: 5, term: 1 }, started([2, committed, 6], 0));
        let records = [appended(5), commit, appended(6), durable, start].map(|it| record(0, it));
        first_loss(records.iter()).is_some()
    }

    #[test]
    fn a_commit_index_survives_once_a_later_entry_is_durable() {
        assert!(loses(true, 4));
        assert!(!loses(true, 5));
        assert!(!loses(false, 4));
    }
}
