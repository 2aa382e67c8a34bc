//! Tracks the Raft state of each member, from the facts that the member has reported so far.

use std::collections::BTreeMap;

use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation, Role};

/// The membership set by the log entry at `index`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Configuration {
    pub(super) index: u64,
    /// The voters: normally one set, but the old and the new set during joint consensus.
    pub(super) voters: Vec<Vec<MemberId>>,
    pub(super) learners: Vec<MemberId>,
}

impl Configuration {
    /// Returns `None` if the voters for which `is_in` is true form a quorum. Otherwise, returns
    /// `(matching voters, all voters)` for the first voter set that lacks a majority.
    pub(super) fn lacks(&self, is_in: impl Fn(MemberId) -> bool) -> Option<(usize, usize)> {
        let count = |set: &Vec<MemberId>| set.iter().filter(|voter| is_in(**voter)).count();
        let counted = self.voters.iter().map(|set| (count(set), set.len()));
        counted.into_iter().find(|(count, of)| count * 2 <= *of)
    }

    /// Whether the member is a voter.
    pub(super) fn counts(&self, member: MemberId) -> bool {
        self.voters.iter().any(|set| set.contains(&member))
    }

    pub(super) fn members(&self) -> impl Iterator<Item = MemberId> {
        self.voters.iter().flatten().chain(&self.learners).copied()
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Member {
    pub(super) term: u64,
    /// Whether the history shows the start of the member, and so all its later reports.
    pub(super) has_started: bool,
    pub(super) started_in: u64,
    pub(super) role: Option<Role>,
    pub(super) last: Option<LogId>,
    pub(super) durable: Option<LogId>,
    pub(super) committed: u64,
    /// The last applied index; `None` if no entry was applied yet. 0 cannot express this, because
    /// the first entry has index 0.
    pub(super) applied: Option<u64>,
    pub(super) snapshot: u64,
    /// The last committed configuration and all later ones in the member's log.
    pub(super) configurations: Vec<Configuration>,
}

#[derive(Debug, Default)]
pub(super) struct Known {
    members: BTreeMap<MemberId, Member>,
    nobody: Member,
}

impl Known {
    pub(super) fn of(&self, member: MemberId) -> &Member {
        self.members.get(&member).unwrap_or(&self.nobody)
    }

    pub(super) fn durable(&self, member: MemberId) -> Option<LogId> {
        self.members.get(&member)?.durable
    }

    pub(super) fn learn(&mut self, seen: &Observation) {
        self.members.entry(seen.member).or_default().learn(&seen.fact);
    }
}

impl Member {
    fn learn(&mut self, fact: &Fact) {
        match fact {
            Fact::Started { term, last_log, applied, .. } => {
                *self = Self {
                    term: *term,
                    has_started: true,
                    started_in: *term,
                    last: Some(*last_log),
                    durable: Some(*last_log),
                    applied: Some(*applied).filter(|applied| *applied > 0),
                    // The state recovered at startup counts as a snapshot up to `applied`.
                    snapshot: self.snapshot.max(*applied),
                    ..Self::default()
                };
            }
            Fact::Stopped => self.role = None,
            Fact::Role { role, term } => {
                self.term = self.term.max(*term);
                self.role = Some(*role);
            }
            Fact::Voted { term, .. } | Fact::Acknowledged { term, .. } => {
                self.term = self.term.max(*term);
            }
            Fact::Appended { last, .. } => self.last = Some(*last),
            Fact::Truncated { last } => {
                self.last = Some(*last);
                self.durable = self.durable.map(|durable| durable.min(*last));
            }
            Fact::Durable { last } => self.durable = Some(*last),
            Fact::Committed { last } => {
                self.committed = self.committed.max(last.index);
                self.forget_configurations();
            }
            Fact::Applied { entry, .. } => self.applied = self.applied.max(Some(entry.index)),
            Fact::Snapshot { last, installed } => self.learn_snapshot(*last, *installed),
            Fact::Damaged => self.snapshot = 0,
            Fact::Purged { .. }
            | Fact::AtRisk { .. }
            | Fact::ReadBegun
            | Fact::ReadGranted { .. }
            | Fact::ReadAsked
            | Fact::ReadAnswered { .. } => {}
            Fact::Membership { index, voters, learners } => {
                // The new entry replaces all log entries from this index on, including their
                // configurations.
                self.configurations.retain(|before| before.index < *index);
                let (index, voters, learners) = (*index, voters.clone(), learners.clone());
                self.configurations.push(Configuration { index, voters, learners });
            }
        }
    }

    /// False if the history began after the member's start, and the member has not reported a commit since.
    pub(super) fn knows_commit(&self) -> bool {
        self.has_started || self.committed > 0
    }

    fn learn_snapshot(&mut self, last: LogId, installed: bool) {
        self.snapshot = self.snapshot.max(last.index);
        if installed {
            self.applied = self.applied.max(Some(last.index));
            if self.knows_commit() {
                self.committed = self.committed.max(last.index);
            }
            self.last = self.last.max(Some(last));
            self.durable = self.durable.max(Some(last));
        }
    }

    /// Keeps the last committed configuration and all later ones.
    fn forget_configurations(&mut self) {
        let committed = self.committed;
        let in_force = self.configurations.iter().rposition(|it| it.index <= committed);
        self.configurations.drain(..in_force.unwrap_or(0));
    }
}
