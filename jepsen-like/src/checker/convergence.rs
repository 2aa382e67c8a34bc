//! Convergence: members that applied the same index have the same state (state machine safety, Raft paper, figure 3).
//! The revision never decreases from one index to the next ("revisions are monotonically increasing over the lifetime
//! of a cluster": etcd's data model). After all faults are healed, all members reach the same index (a leader retries
//! "until all followers eventually store all log entries": Raft paper, section 5.3).

use std::collections::{BTreeMap, BTreeSet};

use super::{Findings, Options, Verdict, Violation};
use crate::history::{Applied, Event, History, MemberId, Micros, Seconds};
use crate::observation::Fact;

const CHECKER: &str = "convergence";

/// The state at each log index, as first reported by any member. Later reports must match this state.
#[derive(Debug, Default)]
pub struct States {
    first: BTreeMap<u64, Applied>,
    findings: Findings,
}

impl States {
    /// Compares the state of a member with the state that another member reported for the same index.
    pub fn look(&mut self, tap: &Applied) {
        match self.first.get(&tap.index) {
            Some(other) => findings_of_index(other, tap, &mut self.findings),
            None => {
                let before = self.first.range(..tap.index).next_back();
                let after = self.first.range(tap.index..).next();
                for (_, other) in before.into_iter().chain(after) {
                    findings_of_neighbours(other, tap, &mut self.findings);
                }
                self.first.insert(tap.index, tap.clone());
            }
        }
    }

    pub fn violation(&self) -> Option<&Violation> {
        self.findings.first()
    }
}

pub fn check(history: &History, options: &Options) -> Verdict {
    let mut states = States::default();
    let mut last: BTreeMap<MemberId, &Applied> = BTreeMap::new();
    let mut stopped: BTreeSet<MemberId> = BTreeSet::new();
    let mut memberships: BTreeMap<MemberId, (u64, BTreeSet<MemberId>)> = BTreeMap::new();
    for event in &history.events {
        match event {
            Event::Applied(tap) => {
                states.look(tap);
                last.insert(tap.member, tap);
            }
            Event::Observed(seen) => match &seen.fact {
                Fact::Started { .. } => _ = stopped.remove(&seen.member),
                Fact::Stopped => _ = stopped.insert(seen.member),
                Fact::Membership { index, voters, learners } => {
                    let members = voters.iter().flatten().chain(learners).copied().collect();
                    memberships.insert(seen.member, (*index, members));
                }
                _ => {}
            },
            _ => {}
        }
    }
    if states.first.is_empty() {
        return Verdict::inconclusive("no member reported an applied entry");
    }
    let mut findings = states.findings;
    let end = history.events.iter().map(Event::time).max().unwrap_or(0);
    if history.healed().is_some_and(|healed| end >= healed.saturating_add(options.watch_grace)) {
        last.retain(|member, _| !stopped.contains(member));
        // Removed members need not catch up, so leave them out. Use the newest membership that any member reported,
        // because a removed member may never learn of its own removal.
        let newest = memberships.into_values().max_by_key(|(index, _)| *index);
        last.retain(|member, _| newest.as_ref().is_none_or(|(_, all)| all.contains(member)));
        findings_of_ends(history, &last, end.saturating_sub(options.watch_grace), &mut findings);
    }
    findings.verdict()
}

fn findings_of_index(a: &Applied, b: &Applied, findings: &mut Findings) {
    let difference = if a.term != b.term {
        format!("term {} and term {}", a.term, b.term)
    } else if a.revision != b.revision {
        format!("revision {} and revision {}", a.revision, b.revision)
    } else if a.digest != b.digest {
        format!("digest {:016x} and digest {:016x}", a.digest, b.digest)
    } else {
        return;
    };
    let text = format!(
        "members {} and {} applied index {} with {difference}, at {} and {}",
        a.member,
        b.member,
        a.index,
        Seconds(a.time),
        Seconds(b.time)
    );
    findings.add(Violation::new(CHECKER, "SAME_STATE", text).at(a.op, a.time).at(b.op, b.time));
}

/// Checks that the revision does not decrease from one index to a later one.
fn findings_of_neighbours(a: &Applied, b: &Applied, findings: &mut Findings) {
    let (before, after) = if a.index < b.index { (a, b) } else { (b, a) };
    if after.revision < before.revision {
        let text = format!(
            "index {} left member {} at revision {}, and index {} member {} at revision {}",
            before.index, before.member, before.revision, after.index, after.member, after.revision
        );
        let violation = Violation::new(CHECKER, "MONOTONIC_REVISION", text);
        findings.add(violation.at(before.op, before.time).at(after.op, after.time));
    }
}

/// Checks that no member lags at the end of the run. Each member must have reached the highest index that was applied
/// by time `due`.
fn findings_of_ends(
    history: &History,
    last: &BTreeMap<MemberId, &Applied>,
    due: Micros,
    findings: &mut Findings,
) {
    let applied = history.events.iter().filter_map(|event| match event {
        Event::Applied(tap) if tap.time <= due && last.contains_key(&tap.member) => Some(tap),
        _ => None,
    });
    let ahead = applied.max_by_key(|tap| tap.index);
    let behind = last.values().min_by_key(|tap| tap.index);
    if let (Some(ahead), Some(behind)) = (ahead, behind)
        && ahead.index > behind.index
    {
        // The failure page details the member that the message names first.
        let text = format!(
            "at the end of the healed run member {} has applied only index {}, and member {} index {}",
            behind.member, behind.index, ahead.member, ahead.index
        );
        findings.add(Violation::new(CHECKER, "SAME_END", text).at(None, behind.time));
    }
}
