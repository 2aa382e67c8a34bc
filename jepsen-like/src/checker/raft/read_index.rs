//! ReadIndex: the leader must "make sure it has the latest information on which entries are
//! committed", and "make sure it hasn't been superseded by a newer leader of which it is unaware"
//! (dissertation, 6.4).
//!
//! The leader takes its commit index as the read index, and asks a quorum to confirm that it still leads. This round
//! must fail if a newer leader committed an entry before the round began: a quorum has voted for the newer leader, so
//! at least one member of any quorum refuses to confirm. A leader elected during the round does not invalidate the
//! read, because the read began before the election.
//!
//! The read index must also cover every entry that any member knew as committed when the round began, because the
//! reader may know of that entry. The same rules apply when a follower asks the leader for a read index.

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation};

#[derive(Debug, Default)]
pub(super) struct ReadIndex {
    newest: Newest,
    /// For each leader with a ReadIndex round in progress, the newest commits at the start of the round.
    begun: BTreeMap<MemberId, Newest>,
    /// For each follower that waits for a read index, the newest commits at the time of its request. This map is
    /// separate from `begun`, because a leader that was just deposed may wait in both roles.
    asked: BTreeMap<MemberId, Newest>,
}

/// The committed entry with the highest term, and the committed entry with the highest index. Each is paired with the
/// member that reported it first.
#[derive(Debug, Clone, Copy, Default)]
struct Newest {
    by_term: (LogId, MemberId),
    by_index: (LogId, MemberId),
}

impl Property for ReadIndex {
    fn look(&mut self, seen: &Observation, _known: &Known, report: &mut Report<'_>) {
        match &seen.fact {
            Fact::Committed { last } | Fact::Applied { entry: last, .. } => {
                if last.term > self.newest.by_term.0.term {
                    self.newest.by_term = (*last, seen.member);
                }
                if last.index > self.newest.by_index.0.index {
                    self.newest.by_index = (*last, seen.member);
                }
            }
            Fact::ReadBegun => _ = self.begun.insert(seen.member, self.newest),
            Fact::ReadGranted { last } => {
                if let Some(newest) = self.begun.remove(&seen.member) {
                    judge(*last, newest, report);
                }
            }
            Fact::ReadAsked => _ = self.asked.insert(seen.member, self.newest),
            Fact::ReadAnswered { last } => {
                if let Some(newest) = self.asked.remove(&seen.member) {
                    judge(*last, newest, report);
                }
            }
            Fact::Started { .. } | Fact::Stopped => {
                self.begun.remove(&seen.member);
                self.asked.remove(&seen.member);
            }
            _ => {}
        }
    }
}

fn judge(granted: LogId, newest: Newest, report: &mut Report<'_>) {
    let is_newer = newest.by_term.0.term > granted.term;
    let (committed, by) = if is_newer { newest.by_term } else { newest.by_index };
    if is_newer || committed.index > granted.index {
        let text = format!(
            "the leader of term {0} granted read index {1} in a round that began when member {by} knew \
             index {2} of term {3} as committed",
            granted.term, granted.index, committed.index, committed.term
        );
        report("READ_INDEX", text);
    }
}
