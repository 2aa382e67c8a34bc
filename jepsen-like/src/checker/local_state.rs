//! A member answers from its own applied state. It acknowledges a write only after it has applied that write, so its
//! later serializable reads and its snapshots contain the write.
//!
//! Only simulated members report what they have applied. Other members are not judged.

use std::collections::HashMap;

use super::{Findings, Verdict, Violation};
use crate::history::{
    Event, History, MaintenanceRecord, MemberId, Micros, Operation, Operations, Outcome,
    RefusalKind, Request, Response, Seconds,
};
use crate::observation::Fact;

const CHECKER: &str = "local_state";

/// The revisions of each member with their times, in chronological order. A restart can lower the revision. `None`
/// means that the process has stopped.
struct Timelines(HashMap<MemberId, Vec<(Micros, Option<i64>)>>);

impl Timelines {
    fn of(history: &History) -> Self {
        let mut members: HashMap<MemberId, Vec<_>> = HashMap::new();
        for event in &history.events {
            let (member, revision) = match event {
                Event::Applied(applied) => (applied.member, Some(applied.revision)),
                Event::Observed(seen) if seen.fact == Fact::Stopped => (seen.member, None),
                _ => continue,
            };
            members.entry(member).or_default().push((event.time(), revision));
        }
        members.values_mut().for_each(|timeline| timeline.sort_by_key(|(time, _)| *time));
        Self(members)
    }

    /// The revisions that `member` had between two times. Empty if it is down at the end, because a new member at its
    /// address may have answered.
    fn between(&self, member: MemberId, from: Micros, to: Micros) -> impl Iterator<Item = i64> {
        let timeline = self.0.get(&member).map_or(&[][..], Vec::as_slice);
        let after = |time| timeline.partition_point(|(at, _)| *at <= time);
        let during = timeline.get(after(from).saturating_sub(1)..after(to));
        let during = during.filter(|during| matches!(during.last(), Some((_, Some(_)))));
        during.into_iter().flatten().filter_map(|(_, revision)| *revision)
    }

    /// Whether one process of `member` is known to have run from one time to the other.
    fn keeps_running(&self, member: MemberId, from: Micros, to: Micros) -> bool {
        let stops =
            |(at, revision): &(Micros, Option<i64>)| revision.is_none() && (from..=to).contains(at);
        self.between(member, from, to).next().is_some() && !self.0[&member].iter().any(stops)
    }
}

pub fn check(history: &History, operations: &Operations<'_>) -> Verdict {
    let timelines = Timelines::of(history);
    let mut findings = Findings::default();
    let early =
        operations.list.iter().filter_map(|operation| answered_early(operation, &timelines));
    let outdated = history.events.iter().filter_map(|event| outdated_snapshot(event, &timelines));
    let compactions: Vec<_> = operations.list.iter().filter_map(compaction).collect();
    let stale = operations.list.iter().filter_map(|it| stale_read(it, &compactions, &timelines));
    early.chain(outdated).chain(stale).for_each(|violation| findings.add(violation));
    findings.verdict()
}

fn answered_early(operation: &Operation<'_>, timelines: &Timelines) -> Option<Violation> {
    let Operation { op, member, call, end, outcome, .. } = *operation;
    let Outcome::Ok(response @ (Response::Put(_) | Response::DeleteRange(_) | Response::Txn(_))) =
        outcome
    else {
        return None;
    };
    let (end, revision) = (end?, response.header().revision);
    let applied =
        timelines.between(member, call, end).max().filter(|applied| *applied < revision)?;
    let text = format!(
        "member {member} answered operation {op} with revision {revision} at {}, but had applied only \
         revision {applied}",
        Seconds(end)
    );
    Some(Violation::new(CHECKER, "APPLIED_FIRST", text).at(op, end))
}

/// An acknowledged compaction, and its revision.
type Compaction<'a> = (&'a Operation<'a>, i64);

fn compaction<'a>(operation: &'a Operation<'a>) -> Option<Compaction<'a>> {
    match (operation.request, operation.outcome) {
        (Request::Compact(compact), Outcome::Ok(_)) => Some((operation, compact.revision)),
        _ => None,
    }
}

/// A read of a given revision may lag behind the cluster, but not behind its own member.
fn stale_read(
    operation: &Operation<'_>,
    compactions: &[Compaction<'_>],
    timelines: &Timelines,
) -> Option<Violation> {
    let Operation { op, member, call, end, outcome, request: Request::Range(range), .. } =
        *operation
    else {
        return None;
    };
    let (end, revision) = (end?, Some(range.revision).filter(|revision| *revision > 0)?);
    let problem = match outcome {
        Outcome::Fail(refusal) if refusal.kind == RefusalKind::FutureRevision => {
            let applied =
                timelines.between(member, call, end).min().filter(|it| *it >= revision)?;
            format!("called revision {revision} a future one, although it had applied {applied}")
        }
        Outcome::Ok(_) => {
            let (_, compacted) = compactions.iter().find(|(earlier, compacted)| {
                earlier.member == member
                    && *compacted > revision
                    && earlier.end.is_some_and(|acknowledged| acknowledged < call)
                    && timelines.keeps_running(member, earlier.call, end)
            })?;
            format!("returned revision {revision}, although it had compacted to {compacted}")
        }
        Outcome::Fail(_) | Outcome::Info(_) => return None,
    };
    let text = format!("in operation {op}, member {member} {problem}");
    Some(Violation::new(CHECKER, "LOCAL_READ", text).at(op, end))
}

fn outdated_snapshot(event: &Event, timelines: &Timelines) -> Option<Violation> {
    let Event::Upkeep(line) = event else { return None };
    let MaintenanceRecord::Snapshot { revision, .. } = line.record else { return None };
    let applied = timelines.between(line.member, line.called, line.time).min();
    let applied = applied.filter(|applied| *applied > revision)?;
    let text = format!(
        "a snapshot of member {} has revision {revision}, although the member had applied revision \
         {applied} when the snapshot was requested at {}",
        line.member,
        Seconds(line.called)
    );
    Some(Violation::new(CHECKER, "FRESH_SNAPSHOT", text).at(None, line.time))
}
