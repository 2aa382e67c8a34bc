//! Leader completeness: "if a log entry is committed in a given term, then that entry will be present in the logs of
//! the leaders for all higher-numbered terms" (Raft paper, figure 3; openraft, tests-turmoil, `leader_completeness`).

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation, Role};

#[derive(Debug, Default)]
pub(super) struct LeaderCompleteness {
    /// For each index, the term of its commit and the first member that reported it. The entry's own term may be earlier.
    committed: BTreeMap<u64, (u64, MemberId)>,
}

impl Property for LeaderCompleteness {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Committed { last } | Fact::Applied { entry: last, .. } => {
                let term = last.term.max(known.of(seen.member).term);
                self.committed.entry(last.index).or_insert((term, seen.member));
            }
            Fact::Role { role: Role::Leader, term } => {
                let earlier = self.committed.iter().rev().find(|(_, (since, _))| since < term);
                if let (Some((&index, &(since, by))), Some(last)) =
                    (earlier, known.of(seen.member).last)
                    && last.index < index
                {
                    let text = format!(
                        "it leads term {term} with a log that ends at index {}, but member {by} knew \
                         index {index} as committed in term {since}",
                        last.index
                    );
                    report("LEADER_COMPLETENESS", text);
                }
            }
            _ => {}
        }
    }
}
