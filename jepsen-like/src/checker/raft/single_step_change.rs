//! A leader may change the voters without joint consensus only after it has committed an entry of its term. Otherwise an
//! earlier leader's uncommitted change can win later, and the quorums of the two changes need not meet (Ongaro, "bug in
//! single-server membership changes", raft-dev, 2015).

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation, Role};

#[derive(Debug, Default)]
pub(super) struct SingleStepChange {
    /// For each member, the term of the last entry that it reported as committed.
    committed_terms: BTreeMap<MemberId, u64>,
    /// For each member, the last term in which it became leader.
    led_terms: BTreeMap<MemberId, u64>,
}

impl Property for SingleStepChange {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        let member = known.of(seen.member);
        match &seen.fact {
            Fact::Role { role: Role::Leader, term } => {
                self.led_terms.insert(seen.member, *term);
            }
            Fact::Committed { last } => {
                self.committed_terms.insert(seen.member, last.term);
            }
            Fact::Membership { index, voters, .. } => {
                let term = member.term;
                // A deposed leader may report its new term before its new role.
                if member.role == Some(Role::Leader)
                    && self.led_terms.get(&seen.member) == Some(&term)
                    && let Some(before) = member.configurations.last()
                    && let ([old], [new]) = (&before.voters[..], &voters[..])
                    && old != new
                    && before.index < *index
                    && self.committed_terms.get(&seen.member) < Some(&term)
                {
                    let text = format!(
                        "it changed the voters from {old:?} to {new:?} at index {index} in a single step, \
                         before it had committed an entry of its term {term}"
                    );
                    report("SINGLE_STEP_CHANGE", text);
                }
            }
            _ => {}
        }
    }
}
