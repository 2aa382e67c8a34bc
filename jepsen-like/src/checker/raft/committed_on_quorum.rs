//! Commitment: "a log entry is committed once the leader that created the entry has replicated it
//! on a majority of the servers" (Raft paper, section 5.3). The leader uses the newest
//! configuration in its log; in a joint configuration, "agreement requires separate majorities from
//! both" (dissertation, 4.3). Replicated means durable (openraft, tests-turmoil,
//! `committed_on_quorum`).
//!
//! A leader reports a commit slightly late, when openraft passes the commit index to the log store. By then, the leader
//! may already use a newer configuration. So the checker accepts a quorum of the configuration in force at the entry's
//! index, or of any later configuration.

use super::Report;
use super::reported_state::Known;
use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation, Role};

pub(super) fn look(seen: &Observation, known: &Known, report: &mut Report<'_>) {
    let Fact::Committed { last } = &seen.fact else { return };
    let leader = known.of(seen.member);
    if leader.role != Some(Role::Leader) {
        return;
    }
    // The configuration in force at `last` may be unknown; then there is nothing to check.
    let before = leader.configurations.iter().rposition(|it| it.index <= last.index);
    let Some(before) = before else { return };
    let in_force = &leader.configurations[before..];
    let holds = |voter: MemberId| holds(known.durable(voter), *last);
    if in_force.iter().all(|configuration| configuration.lacks(holds).is_some())
        && let Some((holding, of)) = in_force[0].lacks(holds)
    {
        let text = format!(
            "it leads term {} and committed index {}, which is durable on {holding} of {of} voters",
            leader.term, last.index
        );
        report("COMMITTED_ON_QUORUM", text);
    }
}

/// Whether a log that is durable up to `durable` contains `last`.
fn holds(durable: Option<LogId>, last: LogId) -> bool {
    durable.is_some_and(|durable| durable.index >= last.index && durable.term >= last.term)
}
