//! Terms: "each server stores a current term number, which increases monotonically over time" (Raft
//! paper, section 5.1; openraft, tests-turmoil, `monotonic_term`). The term is on stable storage,
//! so a restart must not lower it.
//!
//! A member reports its role and its votes from different tasks, so the role of an old term may be reported after the
//! vote of a newer term. The checker therefore tracks two terms for each member: the term on its disk, and the term of
//! its last reported role.

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, Observation};

#[derive(Debug, Default)]
pub(super) struct MonotonicTerm {
    durable: BTreeMap<MemberId, u64>,
    /// The term of the member's last reported role, or its term at the last start.
    told: BTreeMap<MemberId, u64>,
}

impl Property for MonotonicTerm {
    fn look(&mut self, seen: &Observation, _known: &Known, report: &mut Report<'_>) {
        let terms = match &seen.fact {
            Fact::Started { term, .. } => {
                self.told.insert(seen.member, *term);
                &mut self.durable
            }
            Fact::Voted { .. } | Fact::Acknowledged { .. } => &mut self.durable,
            Fact::Role { .. } => &mut self.told,
            // Damage may look like a torn tail that held the term. The member then abstains in that term.
            Fact::Damaged => {
                self.durable.remove(&seen.member);
                return;
            }
            _ => return,
        };
        let (Fact::Started { term, .. }
        | Fact::Voted { term, .. }
        | Fact::Acknowledged { term, .. }
        | Fact::Role { term, .. }) = &seen.fact
        else {
            return;
        };
        let before = terms.entry(seen.member).or_default();
        if *term < *before {
            report("MONOTONIC_TERM", format!("its term went back from {before} to {term}"));
        }
        *before = *term;
    }
}
