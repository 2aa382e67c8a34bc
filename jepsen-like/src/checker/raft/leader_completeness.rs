//! Leader completeness: "if a log entry is committed in a given term, then that entry will be present in the logs of
//! the leaders for all higher-numbered terms" (Raft paper, figure 3; openraft, tests-turmoil, `leader_completeness`).

use std::collections::BTreeMap;

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation, Role};

#[derive(Debug, Default)]
pub(super) struct LeaderCompleteness {
    /// The first report of a commit at each index.
    committed: BTreeMap<u64, Commit>,
    /// For each member and term, where its log ended before the entries of that term. A leader may report its role
    /// after its first entry, whose term would hide an outdated log.
    ends_before: BTreeMap<(MemberId, u64), LogId>,
}

#[derive(Debug)]
struct Commit {
    entry: LogId,
    /// The term of the commit. The entry's own term may be earlier.
    term: u64,
    by: MemberId,
}

impl Property for LeaderCompleteness {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        let member = known.of(seen.member);
        match &seen.fact {
            Fact::Committed { last: entry } | Fact::Applied { entry, .. } => {
                let (entry, term, by) = (*entry, entry.term.max(member.term), seen.member);
                self.committed.entry(entry.index).or_insert(Commit { entry, term, by });
            }
            Fact::Appended { from, .. } => {
                let precedes = |last: &LogId| last.term < from.term && last.index + 1 == from.index;
                if let Some(last) = member.last.filter(precedes) {
                    self.ends_before.insert((seen.member, from.term), last);
                }
            }
            Fact::Role { role: Role::Leader, term } => {
                let earlier = self.committed.values().rev().find(|commit| commit.term < *term);
                let last = self.ends_before.get(&(seen.member, *term)).copied().or(member.last);
                if let (Some(Commit { entry, term: since, by }), Some(last)) = (earlier, last)
                    && (last.index < entry.index || last.term < entry.term)
                {
                    let text = format!(
                        "it won term {term} with a log that ends at index {} of term {}, but member {by} knew \
                         index {} of term {} as committed in term {since}",
                        last.index, last.term, entry.index, entry.term
                    );
                    report("LEADER_COMPLETENESS", text);
                }
            }
            _ => {}
        }
    }
}
