//! Strict serializability: all transactions take effect in one order, and that order agrees with real time (Herlihy and
//! Wing 1990; Papadimitriou 1979; etcd's KV API guarantees).
//!
//! Every response contains the store's revision. A write that changed something is the only operation that created its
//! revision. A read, or a write that changed nothing, saw exactly the state at its revision. So the revisions give the
//! order, and the check only has to verify this order. It searches only for the revisions of writes with unknown
//! outcomes. That makes the check nearly linear in the number of operations.
//!
//! 1. `anchor` assigns each acknowledged write to its revision (`UNIQUE`).
//! 2. `evidence` finds the writers of other revisions from members' reports, watches and read values
//!    (`DUPLICATE_APPLY`, `PHANTOM`). `replay` tries candidates for the remaining revisions.
//! 3. `real_time` checks that each operation comes after the revisions that were known at its call (`STALE_READ`,
//!    `REAL_TIME`).
//! 4. `replay` checks that the model gives the same answers, field by field (`ANSWER`).
//! 5. `refusal` checks that each error was legal at some moment of its operation (`REFUSAL`, `COMPACTED_READ`).

mod anchor;
mod committed;
mod compaction;
mod delivered_revisions;
mod evidence;
mod real_time;
mod refusal;
mod replay;
mod search;
mod unchanged_keys;

pub(super) use anchor::{may_delete, puts};
pub use committed::{Committed, Owner};
pub use compaction::Compactions;
pub use real_time::RealTime;

use super::{Findings, Options, Statistics, Verdict, Violation};
use crate::history::{History, Operations, Outcome, Request, Response};
use anchor::Anchors;
use evidence::Evidence;
use replay::{Ending, Replay};

const CHECKER: &str = "strict_serializability";

fn violation(guarantee: &'static str, message: String) -> Violation {
    Violation::new(CHECKER, guarantee, message)
}

/// The verdict on strict serializability, and the reconstructed log of revisions, which other checkers need.
#[derive(Debug)]
pub struct Analysis<'h> {
    pub verdict: Verdict,
    /// The reconstructed log. `None` if more revisions were observed than writes can have created,
    /// or if the search ran out of steps.
    pub committed: Option<Committed<'h>>,
    pub statistics: Statistics,
}

pub fn check<'h>(
    history: &'h History,
    operations: &'h Operations<'h>,
    options: &Options,
) -> Analysis<'h> {
    let mut findings = Findings::default();
    for sentence in &operations.malformed {
        findings.add(violation("WELL_FORMED", sentence.clone()));
    }
    let mut statistics = count(operations);
    let anchors = Anchors::new(history, &operations.list, &mut findings);
    if let Some(phantom) = anchors.too_many_revisions() {
        findings.add(phantom);
        return Analysis { verdict: findings.verdict(), committed: None, statistics };
    }
    let evidence = Evidence::new(history, &anchors, &mut findings, &mut statistics);
    real_time::check(&anchors, &evidence, &mut findings);
    let replay = Replay::new(&anchors, &evidence, options.search_steps_max);
    let (state, owners) = match replay.run(&mut findings, &mut statistics) {
        Ending::Explained { state, owners } => (state, owners),
        Ending::OutOfSteps { revision } => {
            let reason = format!(
                "the writer of revision {revision} was not found in {} steps",
                options.search_steps_max
            );
            let verdict = findings.verdict_or(Verdict::inconclusive(reason));
            return Analysis { verdict, committed: None, statistics };
        }
    };
    statistics.revisions = owners.len();
    let applied =
        |owner: &&Owner| matches!(owner, Owner::Operation(index) if anchors.is_unknown(*index));
    statistics.unknown_applied = owners.iter().filter(applied).count();
    let compactions = Compactions::new(history, &operations.list);
    let committed = Committed::new(
        history,
        &operations.list,
        state,
        (anchors.first, owners),
        anchors.sightings,
        compactions,
    );
    if !options.is_beginning {
        refusal::check(&committed, options, &mut findings);
    }
    Analysis { verdict: findings.verdict(), committed: Some(committed), statistics }
}

/// Counts the operations by their outcomes.
pub fn count(operations: &Operations<'_>) -> Statistics {
    let mut statistics = Statistics { operations: operations.list.len(), ..Statistics::default() };
    for operation in &operations.list {
        match operation.outcome {
            Outcome::Ok(_) => statistics.answered += 1,
            Outcome::Fail(_) => statistics.refused += 1,
            Outcome::Info(_) => statistics.unknown += 1,
        }
    }
    statistics
}

/// Whether a response shows that its operation changed something and created the revision in the header.
pub fn made_its_revision(request: &Request, response: &Response) -> bool {
    matches!(anchor::effect(request, response), Some(anchor::Effect::WriterCount))
}

/// Whether this is a serializable read, which is not part of the global order.
pub(super) fn is_local_answer(request: &Request, response: &Response) -> bool {
    matches!(anchor::effect(request, response), Some(anchor::Effect::Local))
}

/// Whether the revision in a response is the operation's place in the global order.
pub fn is_anchored_answer(request: &Request, response: &Response) -> bool {
    matches!(
        anchor::effect(request, response),
        Some(anchor::Effect::WriterCount | anchor::Effect::Saw)
    )
}

/// Whether the request is a linearizable read of the newest revision.
pub(super) fn is_newest_read(request: &Request) -> bool {
    matches!(request, Request::Range(range) if !range.serializable && range.revision <= 0)
}
