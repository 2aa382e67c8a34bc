//! Snapshots: "the last included index" of a member's snapshot never decreases, because a newer snapshot replaces an
//! older one (Raft paper, section 7). The rule also holds across restarts, because the log before the snapshot may be
//! purged. The state that a member recovers at startup counts as a snapshot. If a member's disk is damaged or replaced,
//! the checker forgets the member's earlier snapshots.

use super::Report;
use super::reported_state::Known;
use crate::observation::{Fact, Observation};

pub(super) fn look(seen: &Observation, known: &Known, report: &mut Report<'_>) {
    let before = known.of(seen.member).snapshot;
    match &seen.fact {
        Fact::Snapshot { last, .. } if last.index < before => {
            let text = format!("its snapshot went back from index {before} to {}", last.index);
            report("MONOTONIC_SNAPSHOT", text);
        }
        Fact::Started { applied, .. } if *applied < before => {
            let text = format!(
                "it starts with the state of index {applied}, and had a snapshot of index {before}"
            );
            report("MONOTONIC_SNAPSHOT", text);
        }
        _ => {}
    }
}
