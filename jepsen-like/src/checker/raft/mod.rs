//! The invariants of Raft, checked on what members report about themselves (Ongaro and Ousterhout 2014, figure 3 and
//! section 5.4; for membership changes, Ongaro's dissertation, chapter 4).
//!
//! | file | guarantee | sentence |
//! |---|---|---|
//! | `term` | `MONOTONIC_TERM` | a member's term never decreases |
//! | `vote` | `VOTE_ONCE` | a member votes for at most one candidate in a term |
//! | | `MONOTONIC_VOTE` | a member's durable vote is never replaced by an older one |
//! | | `VOTE_HAS_CANDIDATE` | a stored vote names a candidate of its term |
//! | `election_safety` | `ELECTION_SAFETY` | a term has at most one leader |
//! | `elected_by_quorum` | `ELECTED_BY_QUORUM` | a leader has the votes of a quorum of its configuration |
//! | `leader_completeness` | `LEADER_COMPLETENESS` | a leader's log contains everything committed in earlier terms |
//! | `log_matching` | `LOG_MATCHING` | members apply entries of the same term at the same index |
//! | `state_machine_safety` | `STATE_MACHINE_SAFETY` | members have the same state after the same index |
//! | `committed_immutable` | `COMMITTED_IMMUTABLE` | an index is committed with only one term |
//! | `committed_on_quorum` | `COMMITTED_ON_QUORUM` | what a leader commits is durable on a quorum |
//! | `commit_in_term` | `COMMIT_IN_TERM` | a leader commits earlier entries only with an entry of its term |
//! | `durable_bytes` | `DURABLE_BYTES` | what a member reports as durable survives a power loss |
//! | `committed_kept` | `COMMITTED_KEPT` | a member keeps committed entries that it has stored |
//! | `configuration` | `CONFIGURATION_MATCHING` | members have the same committed configuration at an index |
//! | | `ONE_CHANGE` | quorums of consecutive configurations have a common member |
//! | | `NEVER_RETURNS` | a removed member is in no later configuration |
//! | `single_step_change` | `SINGLE_STEP_CHANGE` | a change without joint consensus follows a commit in the leader's term |
//! | `monotonic_commit` | `MONOTONIC_COMMIT` | the commit index never decreases while a member runs |
//! | `monotonic_applied` | `MONOTONIC_APPLIED` | the applied index never decreases while a member runs |
//! | `monotonic_snapshot` | `MONOTONIC_SNAPSHOT` | a member never replaces a snapshot by an older one |
//! | `snapshot_matches_log` | `SNAPSHOT_MATCHES_LOG` | a member's log does not conflict with its installed snapshot |
//! | `state_ordering` | `STATE_ORDERING` | purged <= snapshot <= applied <= committed <= last |
//! | `read_index` | `READ_INDEX` | a confirmed read index covers everything committed before the read began |
//!
//! The rules for terms, votes, stored entries and snapshots also hold across restarts.
//!
//! openraft's own tests (tests-turmoil, `invariants`) also check that the revision and version of a key never decrease
//! on a member. Members do not report keys, so this module cannot check that. Instead,
//! [`convergence`](super::convergence) checks that all members have the same state at an index (`SAME_STATE`), and that
//! the store's revision never decreases (`MONOTONIC_REVISION`).
//! [`strict_serializability`](super::strict_serializability) and [`watch`](super::watch) compare responses and events
//! with a model. One bug would still go unnoticed: a key reverts to an older version on all members, and no client
//! reads or watches that key.
//!
//! A quorum is a majority of each set of voters. During joint consensus, there are two sets.
//! Learners and removed members do not count.

mod commit_in_term;
mod committed_immutable;
mod committed_kept;
mod committed_on_quorum;
mod configuration;
mod durable_bytes;
mod elected_by_quorum;
mod election_safety;
mod leader_completeness;
mod log_matching;
mod monotonic_applied;
mod monotonic_commit;
mod monotonic_snapshot;
mod read_index;
mod reported_state;
mod single_step_change;
mod snapshot_matches_log;
mod state_machine_safety;
mod state_ordering;
mod term;
mod vote;

use std::fmt::Debug;

use super::{Findings, Verdict, Violation};
use crate::history::{Event, History, Seconds};
use crate::observation::Observation;

use self::reported_state::Known;

const CHECKER: &str = "raft";

/// A callback that reports a violation. Its arguments are the name of the guarantee and a
/// description.
type Report<'a> = dyn FnMut(&'static str, String) + 'a;

/// Checks one guarantee, or a few related ones. [`Property::look`] receives each observation before
/// [`Known`] is updated with it.
trait Property: Debug + Send {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>);
}

/// A property that needs no state other than [`Known`].
#[derive(Debug)]
struct Stateless(fn(&Observation, &Known, &mut Report<'_>));

impl Property for Stateless {
    fn look(&mut self, seen: &Observation, known: &Known, report: &mut Report<'_>) {
        (self.0)(seen, known, report);
    }
}

/// Checks Raft's invariants on the facts that members report. The facts must be passed in chronological order.
#[derive(Debug)]
pub struct Invariants {
    properties: Vec<Box<dyn Property>>,
    known: Known,
    findings: Findings,
    any: bool,
}

fn properties() -> Vec<Box<dyn Property>> {
    vec![
        Box::<term::MonotonicTerm>::default(),
        Box::<vote::VoteOnce>::default(),
        Box::<vote::MonotonicVote>::default(),
        Box::<vote::VoteHasCandidate>::default(),
        Box::<election_safety::ElectionSafety>::default(),
        Box::<elected_by_quorum::ElectedByQuorum>::default(),
        Box::<leader_completeness::LeaderCompleteness>::default(),
        Box::<log_matching::LogMatching>::default(),
        Box::<state_machine_safety::StateMachineSafety>::default(),
        Box::<committed_immutable::CommittedImmutable>::default(),
        Box::new(Stateless(durable_bytes::look)),
        Box::new(Stateless(committed_on_quorum::look)),
        Box::<commit_in_term::CommitInTerm>::default(),
        Box::<committed_kept::CommittedKept>::default(),
        Box::<configuration::Configurations>::default(),
        Box::<single_step_change::SingleStepChange>::default(),
        Box::new(Stateless(monotonic_commit::look)),
        Box::new(Stateless(monotonic_applied::look)),
        Box::new(Stateless(monotonic_snapshot::look)),
        Box::new(Stateless(snapshot_matches_log::look)),
        Box::<state_ordering::StateOrdering>::default(),
        Box::<read_index::ReadIndex>::default(),
    ]
}

impl Default for Invariants {
    fn default() -> Self {
        let (known, findings) = (Known::default(), Findings::default());
        Self { properties: properties(), known, findings, any: false }
    }
}

impl Invariants {
    /// Checks only that a term has at most one leader, which has the entries committed in earlier terms.
    pub fn of_elections() -> Self {
        let properties: Vec<Box<dyn Property>> = vec![
            Box::<election_safety::ElectionSafety>::default(),
            Box::<leader_completeness::LeaderCompleteness>::default(),
        ];
        Self { properties, ..Self::default() }
    }

    pub fn look(&mut self, seen: &Observation) {
        self.any = true;
        let mut report = |guarantee, text: String| {
            let text = format!("member {}, {}: {text}", seen.member, Seconds(seen.time));
            self.findings.add(Violation::new(CHECKER, guarantee, text).at(None, seen.time));
        };
        for property in &mut self.properties {
            property.look(seen, &self.known, &mut report);
        }
        self.known.learn(seen);
    }

    fn look_at(&mut self, events: &[Event]) {
        for event in events {
            if let Event::Observed(seen) = event {
                self.look(seen);
            }
        }
    }

    /// Continues with these events, and returns their first violation. Earlier violations are forgotten.
    pub fn violation_in(&mut self, events: &[Event]) -> Option<&Violation> {
        self.findings = Findings::default();
        self.look_at(events);
        self.violation()
    }

    pub fn violation(&self) -> Option<&Violation> {
        self.findings.first()
    }

    fn verdict(self) -> Verdict {
        if self.any {
            self.findings.verdict()
        } else {
            Verdict::inconclusive("no member reported its Raft state")
        }
    }
}

pub fn check(history: &History) -> Verdict {
    let mut invariants = Invariants::default();
    invariants.look_at(&history.events);
    invariants.verdict()
}
