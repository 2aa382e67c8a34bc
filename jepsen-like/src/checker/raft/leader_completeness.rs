//! Leader completeness: "if a log entry is committed in a given term, then that entry will be present in the logs of
//! the leaders for all higher-numbered terms" (Raft paper, figure 3; openraft, tests-turmoil, `leader_completeness`).
//! An old leader may commit after its successor's election, so the checker compares the two reports in either order.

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
    /// The leader of each term, and the end of the log with which it won.
    elections: BTreeMap<u64, (MemberId, LogId)>,
}

#[derive(Debug, Clone, Copy)]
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
                let commit = Commit { entry, term, by };
                self.committed.entry(entry.index).or_insert(commit);
                for (term, (leader, last)) in self.elections.range(term + 1..) {
                    commit.expect_in(*last, &format!("member {leader} won term {term}"), report);
                }
            }
            Fact::Appended { from, .. } => {
                let precedes = |last: &LogId| last.term < from.term && last.index + 1 == from.index;
                if let Some(last) = member.last.filter(precedes) {
                    self.ends_before.insert((seen.member, from.term), last);
                }
            }
            Fact::Role { role: Role::Leader, term } => {
                let last = self.ends_before.get(&(seen.member, *term)).copied().or(member.last);
                let Some(last) = last else { return };
                self.elections.entry(*term).or_insert((seen.member, last));
                if let Some(commit) = self.committed.values().rfind(|commit| commit.term < *term) {
                    commit.expect_in(last, &format!("it won term {term}"), report);
                }
            }
            _ => {}
        }
    }
}

impl Commit {
    fn expect_in(self, last: LogId, election: &str, report: &mut Report<'_>) {
        let Self { entry, term, by } = self;
        if last.index < entry.index || last.term < entry.term {
            let text = format!(
                "{election} with a log that ends at index {} of term {}, but member {by} knew index {} of term {} \
                 as committed in term {term}",
                last.index, last.term, entry.index, entry.term
            );
            report("LEADER_COMPLETENESS", text);
        }
    }
}
