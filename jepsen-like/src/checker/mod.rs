//! Checkers of recorded histories. The file or folder of each checker begins with the checked property and its source.
//!
//! | checker | property |
//! |---|---|
//! | [`strict_serializability`] | all responses fit one order of the writes, which agrees with real time |
//! | [`serializable_read`] | local reads show a committed state, and never an older one than before |
//! | [`watch`] | a watch gets every event once and in order, even if it is resumed |
//! | [`durability`] | acknowledged writes exist at the end of the run |
//! | [`convergence`] | members that applied the same index have the same state |
//! | [`raft`] | the invariants of Raft |
//! | [`validity`] | enough happened for a pass to count |
//! | [`hashes`] | members report the same hash for the same part of the history |
//! | [`snapshots`] | a snapshot contains the committed state at its revision |
//! | [`local_state`] | a member's responses and snapshots agree with the entries that it has applied |
//! | [`audit`] | an audit log lists exactly the committed changes, or names its gaps |
//! | [`alarms`] | an active alarm blocks exactly the requests that it forbids |
//! | [`access`] | a request is admitted exactly if its user has the permission |
//! | [`lease`] | a lease lives as long as promised, and its end deletes its keys |
//! | [`lock`] | a lock has one owner, and no former owner writes under it |
//! | [`election`] | an observer of an election sees its leaders in order |
//! | [`linearizability`] | linearizability of any model, by search, for histories without revisions |
//!
//! The [`online`] checkers run during a simulation and need no total order of writes: they check the members' reports,
//! stale responses, and each watch in isolation. All other checkers need a recorded history. [`check_beginning`] checks
//! an unfinished history and can be called repeatedly. [`check_cut_off`] adds the online checkers to it.
//!
//! Checkers never panic on a malformed history; they report a violation or are inconclusive.

pub mod access;
pub mod alarms;
pub mod audit;
pub mod convergence;
pub mod durability;
pub mod election;
mod guarantees;
pub mod hashes;
pub mod lease;
pub mod linearizability;
pub mod local_state;
pub mod lock;
pub mod online;
mod options;
pub mod raft;
mod running_maximum;
pub mod serializable_read;
pub mod snapshots;
pub mod strict_serializability;
mod txn;
pub mod validity;
mod verdict;
pub mod watch;

pub use guarantees::{GUARANTEES, Guarantee};
pub use options::{Clocks, Minimum, Options, Report, Statistics};
pub use verdict::{Findings, Verdict, Violation};

use crate::history::{History, Operations};

use self::strict_serializability::Committed;

pub fn check(history: &History, options: &Options) -> Report {
    let operations = history.operations();
    let analysis = strict_serializability::check(history, &operations, options);
    let committed = analysis.committed.as_ref();
    let mut verdicts = vec![("strict_serializability", analysis.verdict)];
    verdicts.extend(of_beginnings(history, &operations, committed, options));
    verdicts.extend([
        ("durability", durability::check(history, &operations, committed)),
        ("convergence", convergence::check(history, options)),
        ("raft", raft::check(history)),
        ("election", election::check(history, committed)),
        ("snapshots", snapshots::check(history, committed)),
        ("local_state", local_state::check(history, &operations)),
        ("audit", audit::check(history, committed)),
        ("alarms", alarms::check(history, &operations)),
        ("validity", validity::check(history, &operations, options)),
    ]);
    Report { verdicts, statistics: analysis.statistics }
}

/// Checks an unfinished history and returns the first violation that later events cannot make legal. Refusals,
/// elections and alarms are skipped, because later events may explain them. Snapshots are skipped, because they are
/// restored only after the run. The members' reports are left to the [`online`] checkers.
pub fn check_beginning(history: &History, options: &Options) -> Option<Violation> {
    let options = Options { is_beginning: true, ..options.clone() };
    let operations = history.operations();
    let analysis = strict_serializability::check(history, &operations, &options);
    let committed = analysis.committed.as_ref();
    let rest = of_beginnings(history, &operations, committed, &options);
    let mut verdicts = std::iter::once(analysis.verdict).chain(rest.map(|(_, verdict)| verdict));
    verdicts.find_map(|verdict| verdict.violation().cloned())
}

/// Checks a history that ends early, such as at a panic. Runs [`check_beginning`] and the [`online`] checkers.
pub fn check_cut_off(history: &History, options: &Options) -> Vec<Violation> {
    let mut online = online::Online::default();
    history.events.iter().for_each(|event| online.look(event));
    let first = check_beginning(history, options);
    let is_other = |it: &&Violation| first.as_ref().is_none_or(|first| first.checker != it.checker);
    first.iter().chain(online.violations().filter(is_other)).cloned().collect()
}

/// Runs the checkers that also work on an unfinished history.
fn of_beginnings(
    history: &History,
    operations: &Operations<'_>,
    committed: Option<&Committed<'_>>,
    options: &Options,
) -> [(&'static str, Verdict); 6] {
    [
        ("serializable_read", serializable_read::check(history, operations, committed)),
        ("watch", watch::check(history, committed, options)),
        ("lease", lease::check(history, operations, committed, options)),
        ("lock", lock::check(operations, committed)),
        ("hashes", hashes::check(history)),
        ("access", access::check(history, operations)),
    ]
}
