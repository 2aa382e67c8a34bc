//! The commit index "increases monotonically" while a member runs (Raft paper, figure 2, volatile
//! state; openraft, tests-turmoil, `monotonic_commit`). Members report Raft's own commit index when
//! Raft passes it to the log, before the entries are applied.

use super::Report;
use super::reported_state::Known;
use crate::observation::{Fact, Observation};

pub(super) fn look(seen: &Observation, known: &Known, report: &mut Report<'_>) {
    let Fact::Committed { last } = &seen.fact else { return };
    let before = known.of(seen.member).committed;
    if last.index < before {
        let text = format!("its committed index went back from {before} to {}", last.index);
        report("MONOTONIC_COMMIT", text);
    }
}
