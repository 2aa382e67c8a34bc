//! Asks for the health pages, and judges them by the model's alarms.

use std::future::poll_fn;

use detcd_api::etcdserverpb::AlarmType::{self, Corrupt, Nospace};
use tonic::body::Body;
use tower_service::Service;

use super::caller::{Caller, Route};
use super::{Log, Moment, Options, Position, Problem, Timeline};
use crate::workload::World;

#[derive(Debug)]
pub(super) struct Page {
    path: &'static str,
    /// Each of these makes the check fail.
    alarms: &'static [AlarmType],
    needs_quorum: bool,
}

pub(super) static PAGES: [Page; 6] = [
    Page { path: "/health", alarms: &[Nospace, Corrupt], needs_quorum: true },
    Page { path: "/health?serializable=true", alarms: &[Nospace, Corrupt], needs_quorum: false },
    Page { path: "/health?exclude=NOSPACE", alarms: &[Corrupt], needs_quorum: true },
    Page { path: "/health?exclude=CORRUPT", alarms: &[Nospace], needs_quorum: true },
    Page { path: "/readyz", alarms: &[Corrupt], needs_quorum: true },
    Page { path: "/livez", alarms: &[], needs_quorum: false },
];

/// An answered request for a page.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) page: &'static Page,
    pub(super) member: usize,
    pub(super) begin: Position,
    pub(super) end: Position,
    pub(super) passes: bool,
}

impl<W: World, L: Log> Caller<W, L> {
    /// Returns `None` without an answer.
    pub(super) async fn probe(&self, route: &Route<W::Channel>, page: &'static Page) -> Option<()> {
        let (member, mut channel) = (route.member, route.channel.clone());
        let request = http::Request::get(format!("http://member{}", page.path));
        let request = request.body(Body::empty()).expect("the path is valid");
        let asking = async move {
            poll_fn(|task| channel.poll_ready(task)).await.ok()?;
            Some(channel.call(request).await.ok()?.status().is_success())
        };
        let begin = self.log.position(member);
        let passes = self.machine.timeout(self.short_patience(), asking).await.ok()??;
        let end = self.log.position(member);
        self.calls.lock().probes.push(Probe { page, member, begin, end, passes });
        Some(())
    }
}

pub(super) fn check(timeline: &Timeline, probe: &Probe, options: &Options) -> Option<Problem> {
    let &Probe { page, member, begin, end, passes } = probe;
    let moments = timeline.between(begin.local, end.committed);
    let has_alarm =
        |moment: &Moment| moment.tables.alarms.iter().any(|(kind, _)| page.alarms.contains(kind));
    let problem = match passes {
        true if moments.iter().all(has_alarm) => "passes during an alarm",
        true if page.needs_quorum && options.lacks_quorum(begin, end) => {
            "passes without asking a quorum"
        }
        false if options.is_healthy(begin, end) && !moments.iter().any(has_alarm) => {
            "fails in a healthy cluster"
        }
        _ => return None,
    };
    Some(Problem {
        period: begin.time..end.time,
        summary: format!("{} {problem}", page.path),
        details: format!(
            "member {member} answered between the log indexes {} and {}",
            begin.local, end.committed
        ),
    })
}
