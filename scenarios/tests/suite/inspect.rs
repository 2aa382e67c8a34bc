//! Tests that stopping a run for an inspection does not change the events before that moment.

use std::time::Duration;

use scenarios::campaign::find;
use scenarios::panics::Slot;
use scenarios::run::{Options, inspect, simulate};

use crate::support::plan_of;

#[test]
fn inspection_does_not_change_earlier_events() {
    let plan = find("power-loss-all").expect("it is in the library").plan(3);
    let options = Options { is_recorded: true, ..Options::default() };
    let whole = simulate(&plan, 3, &options).recording.events;
    let start = whole.last().unwrap().origin.true_time();
    assert!(!start.is_zero());
    for millis in [0, 5, 700, 3_000] {
        let at = Duration::from_millis(millis);
        let found = inspect(&plan, 3, at, None, &Slot::default());
        let before = whole.iter().filter(|event| event.at < start + at).count();
        let seen = found.digest.count as usize;
        assert_eq!(seen, before, "{at:?}");
        assert!(whole[..seen].ends_with(&found.events), "{at:?}");
        assert_eq!(found.at.as_millis(), at.as_millis());
        assert_eq!(found.members.len(), plan.cluster.members);
    }
}

#[test]
fn the_durable_log_covers_the_reported_index_and_is_within_the_current_log() {
    let plan = find("power-loss-all").expect("it is in the library").plan(3);
    let mut ahead = 0;
    for millis in (1_000..2_000).step_by(250) {
        let found = inspect(&plan, 3, Duration::from_millis(millis), None, &Slot::default());
        for member in found.members {
            let current = member.current.expect("a running member could start again");
            let durable = member.durable.expect("the member could start after a power loss");
            let last = |content: &sim::cluster::Content| content.log.last().map(|last| last.index);
            assert!(last(&durable) >= Some(member.status.durable), "{millis} ms {}", member.number);
            assert!(last(&durable) <= last(&current), "{millis} ms {}", member.number);
            assert!(durable.applied <= current.applied, "{millis} ms {}", member.number);
            assert!(durable.revision <= member.status.revision, "{millis} ms {}", member.number);
            ahead += usize::from(durable.applied < Some(member.status.applied));
        }
    }
    assert!(ahead > 0, "no member had applied more than its database covers");
}

#[test]
fn a_late_moment_of_a_random_run_belongs_to_the_same_run() {
    let (plan, seed) = (scenarios::swarm::long_plan(40_000_938), 40_000_938);
    let options = Options { is_recorded: true, ..Options::default() };
    let whole = simulate(&plan, seed, &options).recording.events;
    for seconds in [45, 60] {
        let found = inspect(&plan, seed, Duration::from_secs(seconds), Some(1), &Slot::default());
        let count = found.digest.count as usize;
        assert_eq!(whole[count - found.events.len()..count], found.events, "{seconds} s");
    }
}

#[test]
fn actors_take_the_same_course_in_an_inspection() {
    let plan = plan_of("clients 1\npace 200ms\nduration 1s\nquick-end yes\nactors callers undo\n");
    let options = Options { is_recorded: true, ..Options::default() };
    let whole = simulate(&plan, 1, &options).recording.events;
    let found = inspect(&plan, 1, Duration::from_secs(600), Some(1), &Slot::default());
    assert_eq!(found.digest.count as usize, whole.len());
}
