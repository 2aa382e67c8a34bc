//! Order within a member: purged <= snapshot <= applied <= committed <= last (openraft,
//! tests-turmoil, `state_ordering`). Only committed entries are applied (Raft paper, section 5.3),
//! a snapshot covers only applied entries, and only entries that a snapshot covers are purged
//! (section 7).
//!
//! Reports can arrive out of order. After a member installs the leader's snapshot, it may build a snapshot of its own,
//! and report the built snapshot before the installed one. The built snapshot then seems ahead of the applied index.
//! The checker accepts this if the member reports an installed snapshot of at least that index before it applies
//! another entry.

use std::collections::BTreeMap;

use super::reported_state::{Known, Member};
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation};

#[derive(Debug, Default)]
pub(super) struct StateOrdering {
    /// For each member, a locally built snapshot that is ahead of its reported applied index.
    ahead: BTreeMap<MemberId, LogId>,
}

impl Property for StateOrdering {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        let member = known.of(seen.member);
        let broken = match &seen.fact {
            Fact::Committed { last } => committed(member, *last),
            Fact::Applied { entry, .. } => {
                let ahead = self.ahead.remove(&seen.member);
                ahead.map(|last| snapshot(member, last)).or_else(|| applied(member, *entry))
            }
            Fact::Snapshot { last, installed: false } => {
                if Some(last.index) > member.applied {
                    self.ahead.insert(seen.member, *last);
                }
                None
            }
            Fact::Snapshot { last, installed: true } => {
                self.ahead.retain(|id, ahead| *id != seen.member || ahead.index > last.index);
                None
            }
            Fact::Started { .. } | Fact::Stopped => {
                self.ahead.remove(&seen.member);
                None
            }
            Fact::Purged { last } => purged(member, *last),
            _ => None,
        };
        if let Some(text) = broken {
            report("STATE_ORDERING", text);
        }
    }
}

fn committed(member: &Member, last: LogId) -> Option<String> {
    let end = member.last.filter(|end| end.index < last.index)?;
    Some(format!("it committed index {}, but its log ends at {}", last.index, end.index))
}

fn applied(member: &Member, entry: LogId) -> Option<String> {
    (member.knows_commit() && entry.index > member.committed).then(|| {
        format!(
            "it applied index {}, but knows only {} as committed",
            entry.index, member.committed
        )
    })
}

fn snapshot(member: &Member, last: LogId) -> String {
    let applied = member.applied.unwrap_or(0);
    format!("its snapshot covers index {}, but it applied only {applied}", last.index)
}

fn purged(member: &Member, last: LogId) -> Option<String> {
    (last.index > member.snapshot).then(|| {
        format!(
            "it purged to index {}, but its snapshot reaches only {}",
            last.index, member.snapshot
        )
    })
}
