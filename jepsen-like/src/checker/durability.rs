//! Durability: acknowledged writes survive all faults of the run ("Any completed operations are durable": etcd's API
//! guarantees; Raft's state machine safety and leader completeness, seen from outside).
//!
//! The checker looks only at the time after all faults were healed. It uses the revisions that members applied and the
//! responses to linearizable reads.

use std::collections::BTreeMap;

use super::strict_serializability::{Committed, is_anchored_answer, is_newest_read};
use super::{Findings, Verdict, Violation};
use crate::history::{
    Applied, Event, History, MemberId, Micros, OpId, Operations, Outcome, Seconds,
};
use crate::model::difference;

const CHECKER: &str = "durability";

struct Acknowledged {
    revision: i64,
    op: OpId,
    time: Micros,
    text: String,
}

/// Checks that the state at the end of the run contains every write that was acknowledged before the faults ended.
pub fn check(
    history: &History,
    operations: &Operations<'_>,
    committed: Option<&Committed<'_>>,
) -> Verdict {
    let healed = history.healed();
    let Some(acknowledged) = newest(operations, healed) else {
        return Verdict::inconclusive("nothing was acknowledged");
    };
    let mut findings = Findings::default();
    let members = check_members(history, healed, &acknowledged, &mut findings);
    let reads = check_reads(operations, committed, healed, &acknowledged, &mut findings);
    let otherwise = if members + reads == 0 {
        Verdict::inconclusive("no read or applied entry followed the end of the faults")
    } else {
        Verdict::Pass
    };
    findings.verdict_or(otherwise)
}

fn newest(operations: &Operations<'_>, healed: Option<Micros>) -> Option<Acknowledged> {
    let acknowledged = operations.list.iter().filter_map(|operation| {
        let (Outcome::Ok(response), Some(time)) = (operation.outcome, operation.end) else {
            return None;
        };
        let before_the_end = healed.is_none_or(|healed| time <= healed);
        let known = is_anchored_answer(operation.request, response) && before_the_end;
        known.then(|| (response.header().revision, operation, time))
    });
    let (revision, operation, time) = acknowledged.max_by_key(|(revision, ..)| *revision)?;
    let text = operation.request.to_string();
    Some(Acknowledged { revision, op: operation.op, time, text })
}

fn lost(acknowledged: &Acknowledged, by: &str) -> Violation {
    let Acknowledged { revision, op, time, text } = acknowledged;
    let text = format!(
        "{text} by operation {op} was acknowledged with revision {revision} at {time}, but {by}",
        time = Seconds(time)
    );
    Violation::new(CHECKER, "LOST", text).at(*op, *time)
}

/// After all faults have ended, at least one member must reach the newest acknowledged revision.
/// Returns the number of members that reported their state.
fn check_members(
    history: &History,
    healed: Option<Micros>,
    acknowledged: &Acknowledged,
    findings: &mut Findings,
) -> usize {
    let mut last: BTreeMap<MemberId, &Applied> = BTreeMap::new();
    for event in &history.events {
        if let Event::Applied(tap) = event {
            last.insert(tap.member, tap);
        }
    }
    let ended = |tap: &&Applied| healed.is_some_and(|healed| tap.time > healed);
    let taps: Vec<&Applied> = last.into_values().filter(ended).collect();
    let highest = taps.iter().max_by_key(|tap| tap.revision);
    if let Some(tap) = highest.filter(|tap| tap.revision < acknowledged.revision) {
        let by = format!(
            "no member went further than revision {} (index {}) at the end",
            tap.revision, tap.index
        );
        findings.add(lost(acknowledged, &by));
    }
    taps.len()
}

/// After all faults have ended, linearizable reads must see every acknowledged write. Returns the
/// number of checked reads.
fn check_reads(
    operations: &Operations<'_>,
    committed: Option<&Committed<'_>>,
    healed: Option<Micros>,
    acknowledged: &Acknowledged,
    findings: &mut Findings,
) -> usize {
    let mut reads = 0;
    for operation in &operations.list {
        let Outcome::Ok(response) = operation.outcome else { continue };
        let ended = healed.is_some_and(|healed| operation.call >= healed);
        if !ended || !is_newest_read(operation.request) {
            continue;
        }
        reads += 1;
        let revision = response.header().revision;
        let (op, request) = (operation.op, operation.request);
        if revision < acknowledged.revision {
            let by =
                format!("{request} by operation {op} found only revision {revision} at the end");
            findings.add(lost(acknowledged, &by).at(op, operation.call));
            continue;
        }
        if let Some(committed) = committed
            && let Ok(right) = committed.state.answer_at(request, revision)
            && let Some(problem) = difference(&right, response)
        {
            let text = format!(
                "{request} by operation {op} at the end differs from what was acknowledged: \
                    {problem}"
            );
            findings.add(Violation::new(CHECKER, "LOST", text).at(op, operation.call));
        }
    }
    reads
}
