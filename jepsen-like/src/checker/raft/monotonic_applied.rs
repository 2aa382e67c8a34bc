//! The applied index "increases monotonically" while a member runs (Raft paper, figure 2, volatile
//! state; openraft, tests-turmoil, `monotonic_applied`): no entry is applied twice or out of order.

use super::Report;
use super::reported_state::Known;
use crate::observation::{Fact, Observation};

pub(super) fn look(seen: &Observation, known: &Known, report: &mut Report<'_>) {
    let Fact::Applied { entry, .. } = &seen.fact else { return };
    let before = known.of(seen.member).applied;
    if let Some(applied) = before.filter(|applied| entry.index <= *applied) {
        let text = format!("it applied index {} after index {applied}", entry.index);
        report("MONOTONIC_APPLIED", text);
    }
}
