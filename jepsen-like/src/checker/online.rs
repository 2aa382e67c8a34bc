//! Checks that run during a simulation, so that the run ends soon after a violation. They cover
//! Raft's invariants, equal state at every applied index, stale responses, and the order of events
//! within each watch.

use super::Violation;
use super::convergence::States;
use super::raft::Invariants;
use super::strict_serializability::RealTime;
use super::watch::Watches;
use crate::history::Event;

#[derive(Debug, Default)]
pub struct Online {
    invariants: Invariants,
    states: States,
    real_time: RealTime,
    watches: Watches,
}

impl Online {
    pub fn look(&mut self, event: &Event) {
        self.real_time.look(event);
        match event {
            Event::Watch(line) => self.watches.look(line),
            Event::Observed(seen) => self.invariants.look(seen),
            Event::Applied(tap) => self.states.look(tap),
            _ => {}
        }
    }

    pub fn violation(&self) -> Option<&Violation> {
        self.violations().next()
    }

    /// The first violation of each checker.
    pub(super) fn violations(&self) -> impl Iterator<Item = &Violation> {
        let Self { invariants, states, real_time, watches } = self;
        [invariants.violation(), states.violation(), real_time.violation(), watches.violation()]
            .into_iter()
            .flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Applied, WatchLine, WatchRecord};

    fn applied(member: u64, index: u64, digest: u64) -> Event {
        let (time, term, revision, op) = (index * 10 + member, 1, 5, None);
        Event::Applied(Applied { time, member, index, term, revision, digest, op })
    }

    #[test]
    fn a_state_mismatch_is_reported_immediately() {
        let mut online = Online::default();
        for event in [applied(1, 7, 70), applied(2, 7, 70), applied(1, 8, 80)] {
            online.look(&event);
            assert_eq!(online.violation(), None);
        }
        online.look(&applied(2, 8, 81));
        let violation = online.violation().expect("the members do not agree");
        assert_eq!((violation.guarantee, &violation.times[..]), ("SAME_STATE", &[81, 82][..]));
    }

    #[test]
    fn a_decreasing_progress_revision_is_reported() {
        let mut online = Online::default();
        let line =
            |time, record| Event::Watch(WatchLine { time, watch: 7, client: 1, member: 1, record });
        let created = WatchRecord::Created {
            key: "k".into(),
            range_end: "".into(),
            start_revision: 0,
            prev_kv: false,
            progress_notify: false,
            filters: Vec::new(),
            fragment: false,
            revision: 4,
        };
        online.look(&line(1, created));
        online.look(&line(2, WatchRecord::Progress { revision: 9 }));
        assert_eq!(online.violation(), None);
        online.look(&line(3, WatchRecord::Progress { revision: 8 }));
        let violation = online.violation().expect("the progress revision decreased");
        assert_eq!((violation.checker, violation.guarantee), ("watch", "BOOKMARKABLE"));
    }
}
