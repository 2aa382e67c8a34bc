//! A follower discards a log that conflicts with the leader's snapshot (Raft paper, figure 13). It must do so before the
//! snapshot is durable, because a crash could otherwise leave both on its disk (openraft 674e78aa).
//!
//! Members report only the end of their log. So the checker sees a conflict only if that end has an earlier term.

use super::Report;
use super::reported_state::Known;
use crate::observation::{Fact, Observation};

pub(super) fn look(seen: &Observation, known: &Known, report: &mut Report<'_>) {
    if let Fact::Snapshot { last, installed: true } = &seen.fact
        && let Some(end) = known.of(seen.member).last
        && end.index >= last.index
        && end.term < last.term
    {
        let text = format!(
            "it installed a snapshot up to index {} of term {}, but its log still ends with index {} of term {}",
            last.index, last.term, end.index, end.term
        );
        report("SNAPSHOT_MATCHES_LOG", text);
    }
}
