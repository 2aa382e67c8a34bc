//! "Raft never commits log entries from previous terms by counting replicas" (Raft paper, section 5.4.2). A later leader
//! could still overwrite such an entry.

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation, Role};

#[derive(Debug, Default)]
pub(super) struct CommitInTerm {
    /// The highest index that any member has reported as committed.
    committed: u64,
    /// For each member, the last term in which it became leader.
    led_terms: BTreeMap<MemberId, u64>,
}

impl Property for CommitInTerm {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Role { role: Role::Leader, term } => {
                self.led_terms.insert(seen.member, *term);
            }
            Fact::Committed { last } if last.index > self.committed => {
                self.committed = last.index;
                let term = known.of(seen.member).term;
                if self.led_terms.get(&seen.member) == Some(&term) && last.term < term {
                    let text = format!(
                        "it leads term {term} and committed index {} of term {} without an entry of its own term",
                        last.index, last.term
                    );
                    report("COMMIT_IN_TERM", text);
                }
            }
            _ => {}
        }
    }
}
