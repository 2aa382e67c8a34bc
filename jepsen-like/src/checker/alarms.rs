//! Alarms: while an alarm is active, members refuse the requests that it forbids. They refuse no other request because
//! of the alarm (etcd's maintenance API, alarms `NOSPACE` and `CORRUPT`).
//!
//! Alarms have no revision, so the checker uses real time. An alarm counts as active from the
//! response that lists it until a client or a repair disarms it. A forbidden request must be refused if
//! both its call and its response lie within this period.

use super::txn::operations as operations_of;
use super::{Findings, Verdict, Violation};
use crate::history::{
    AlarmKind, Event, History, LeaseRequest, LockRequest, MaintenanceLine, MaintenanceRecord,
    Micros, Operations, Outcome, RefusalKind, Request, RequestOp, Seconds,
};

const CHECKER: &str = "alarms";

/// A period in which an alarm was certainly active.
struct Window {
    kind: AlarmKind,
    from: Micros,
    to: Micros,
}

pub fn check(history: &History, operations: &Operations<'_>) -> Verdict {
    let windows = windows(history);
    let mut findings = Findings::default();
    for operation in &operations.list {
        let (op, call, request) = (operation.op, operation.call, operation.request);
        match (operation.outcome, operation.end) {
            (Outcome::Ok(_), Some(end)) => {
                let broken = windows.iter().find(|window| {
                    window.from <= call && end <= window.to && forbids(window.kind, request)
                });
                if let Some(window) = broken {
                    let text = format!(
                        "{request} by operation {op}, called at {call}, was carried out although \
                         {:?} was active from {} until its answer at {}",
                        window.kind,
                        Seconds(window.from),
                        Seconds(end),
                        call = Seconds(call)
                    );
                    findings
                        .add(Violation::new(CHECKER, "REFUSED_WHILE_ACTIVE", text).at(op, call));
                }
            }
            (Outcome::Fail(refusal), Some(end)) => {
                let kind = match refusal.kind {
                    RefusalKind::NoSpace => AlarmKind::NoSpace,
                    RefusalKind::Corrupt => AlarmKind::Corrupt,
                    _ => continue,
                };
                if !forbids(kind, request) {
                    let text = format!(
                        "{request} by operation {op}, called at {call}, was refused for {kind:?}, \
                         which allows it",
                        call = Seconds(call)
                    );
                    findings.add(Violation::new(CHECKER, "ALLOWED_IS_DONE", text).at(op, end));
                }
            }
            (Outcome::Ok(_) | Outcome::Fail(_) | Outcome::Info(_), _) => {}
        }
    }
    findings.verdict()
}

fn forbids(kind: AlarmKind, request: &Request) -> bool {
    match (request, kind) {
        (Request::Range(_), _) => false,
        (Request::Put(_), _) => true,
        (Request::Txn(txn), AlarmKind::NoSpace) => {
            operations_of(txn).any(|op| matches!(op, RequestOp::Put(_)))
        }
        (Request::Txn(txn), AlarmKind::Corrupt) => !txn.reads_only(),
        (
            Request::Lease(LeaseRequest::Grant { .. }) | Request::Lock(LockRequest::Lock { .. }),
            _,
        ) => true,
        (
            Request::Lease(
                LeaseRequest::KeepAlive { .. }
                | LeaseRequest::TimeToLive { .. }
                | LeaseRequest::List,
            ),
            _,
        ) => false,
        (
            Request::DeleteRange(_)
            | Request::Compact(_)
            | Request::Lease(LeaseRequest::Revoke { .. })
            | Request::Lock(LockRequest::Unlock { .. }),
            kind,
        ) => kind == AlarmKind::Corrupt,
    }
}

fn windows(history: &History) -> Vec<Window> {
    let lines = history.events.iter().filter_map(|event| match event {
        Event::Upkeep(line) => Some(line),
        _ => None,
    });
    let lines: Vec<&MaintenanceLine> = lines.collect();
    let mut windows = Vec::new();
    for line in &lines {
        let MaintenanceRecord::Alarms { active } = &line.record else { continue };
        for kind in active {
            let disarms = || disarms(&lines, *kind);
            let doubtful =
                |(called, ended): (Micros, Micros)| called <= line.time && ended >= line.called;
            if disarms().any(doubtful) {
                continue;
            }
            let next =
                disarms().map(|(called, _)| called).filter(|called| *called > line.time).min();
            windows.push(Window { kind: *kind, from: line.time, to: next.unwrap_or(Micros::MAX) });
        }
    }
    windows
}

/// The periods in which a request to disarm this kind of alarm may have taken effect.
fn disarms<'l>(
    lines: &'l [&'l MaintenanceLine],
    kind: AlarmKind,
) -> impl Iterator<Item = (Micros, Micros)> + 'l {
    lines.iter().filter_map(move |line| match line.record {
        MaintenanceRecord::Disarmed { kind: disarmed, done } if disarmed == kind => {
            Some((line.called, if done { line.time } else { Micros::MAX }))
        }
        _ => None,
    })
}
