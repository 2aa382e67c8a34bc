//! A durable committed entry stays in a member's log. Followers delete only entries that conflict
//! with a leader's (Raft paper, figure 2, AppendEntries 3), and no committed entry does (leader
//! completeness). Crashes, truncations and repairs of the log must keep it.
//!
//! Members report only the last entry of their durable log. If that entry has the same term as a committed entry, and
//! the same or a higher index, then the log contains the committed entry (log matching).
//!
//! There are four exceptions:
//!
//! - A voter whose disk was lost may start with an empty log, if a quorum of the others holds its committed entries.
//!   detcd allows this only for a member of the initial cluster that never published its name. Observations do
//!   not show names, so the simulator checks that.
//! - A member that never was a voter may start with an empty log after its disk was lost, because no quorum has counted
//!   that member. detcd allows this only if the current leader has no record of the member's log or name.
//! - A former leader may remove an entry from a member outside the quorum that committed it. For example, an entry of
//!   term 5 is committed in term 7. The leader of term 6 lacks it, and overwrites it on a member still in term 6.
//! - A member may truncate entries that it does not know as committed, once a quorum of the others holds a commit of a
//!   later term. openraft does that before it installs a snapshot that conflicts with the log.

use std::collections::{BTreeMap, BTreeSet};

use super::reported_state::Known;
use super::{Property, Report};
use crate::history::MemberId;
use crate::observation::{Fact, LogId, Observation};

#[derive(Debug, Default)]
pub(super) struct CommittedKept {
    committed: BTreeMap<u64, u64>,
    /// For each term, the last entry that a member in that term knew as committed.
    committed_in: BTreeMap<u64, LogId>,
    ends: BTreeMap<MemberId, LogId>,
    /// The last committed entry that each member certainly holds.
    held: BTreeMap<MemberId, LogId>,
    /// The members whose disk was damaged or replaced since their last start.
    damaged: BTreeSet<MemberId>,
    /// The members that are voters in any reported membership, committed or not.
    ever_voters: BTreeSet<MemberId>,
}

impl Property for CommittedKept {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        let term = known.of(seen.member).term;
        match &seen.fact {
            Fact::Damaged => {
                self.damaged.insert(seen.member);
            }
            Fact::Membership { voters, .. } => self.ever_voters.extend(voters.iter().flatten()),
            Fact::Started { last_log, .. } => {
                let is_erased = self.damaged.remove(&seen.member) && *last_log == LogId::default();
                let is_dispensable = self.others_hold(seen.member, known, |it, own| it >= own);
                if is_erased && (is_dispensable || self.was_never_voter(seen.member)) {
                    self.held.remove(&seen.member);
                }
                self.ends(seen.member, *last_log, report);
            }
            Fact::Durable { last } => self.ends(seen.member, *last, report),
            Fact::Truncated { last } => {
                self.forget_later_commits(seen.member, term);
                if last.index >= known.of(seen.member).committed
                    && self.others_hold(seen.member, known, |it, own| it.term > own.term)
                {
                    self.held.entry(seen.member).and_modify(|held| *held = (*last).min(*held));
                }
                self.ends(seen.member, *last, report);
            }
            Fact::Committed { last } | Fact::Applied { entry: last, .. } => {
                self.committed(*last, term)
            }
            _ => {}
        }
    }
}

impl CommittedKept {
    /// False if no membership was reported, because the voters are then unknown.
    fn was_never_voter(&self, member: MemberId) -> bool {
        !self.ever_voters.is_empty() && !self.ever_voters.contains(&member)
    }

    /// Whether a quorum of the other voters passes `is_enough`. That function gets the last committed entry of a voter,
    /// and that of `member`. By log matching, a voter also holds all earlier committed entries.
    fn others_hold(
        &self,
        member: MemberId,
        known: &Known,
        is_enough: fn(LogId, LogId) -> bool,
    ) -> bool {
        let own = self.held.get(&member).copied().unwrap_or_default();
        let holds =
            |voter| voter != member && self.held.get(&voter).is_some_and(|it| is_enough(*it, own));
        let configuration = known.of(member).configurations.last();
        configuration.is_some_and(|configuration| configuration.lacks(holds).is_none())
    }

    /// Stops requiring the entries that were committed after `term`. The leader of `term` may lack and overwrite them.
    fn forget_later_commits(&mut self, member: MemberId, term: u64) {
        let Some(held) = self.held.get_mut(&member).filter(|held| held.term < term) else { return };
        let required = self.committed_in.range(..=term).map(|(_, last)| *last).max();
        *held = required.unwrap_or_default().min(*held);
    }

    fn committed(&mut self, last: LogId, term: u64) {
        let known = self.committed_in.entry(term.max(last.term)).or_default();
        *known = last.max(*known);
        let index = self.committed.entry(last.term).or_default();
        if *index >= last.index {
            return;
        }
        *index = last.index;
        for (member, end) in &self.ends {
            hold(&mut self.held, &self.committed, *member, *end);
        }
    }

    fn ends(&mut self, id: MemberId, end: LogId, report: &mut Report<'_>) {
        if let Some(held) = self.held.get(&id)
            && (end.index < held.index || end.term < held.term)
        {
            let text = format!(
                "its log ends with index {} of term {}, but it had the committed index {} of term {} \
                 on its disk",
                end.index, end.term, held.index, held.term
            );
            report("COMMITTED_KEPT", text);
        }
        self.ends.insert(id, end);
        hold(&mut self.held, &self.committed, id, end);
    }
}

fn hold(
    held: &mut BTreeMap<MemberId, LogId>,
    committed: &BTreeMap<u64, u64>,
    member: MemberId,
    end: LogId,
) {
    let Some(index) = committed.get(&end.term) else { return };
    let sure = LogId { term: end.term, index: end.index.min(*index) };
    let held = held.entry(member).or_default();
    // Terms never decrease along a log, so the greater log id is the later entry.
    *held = sure.max(*held);
}
