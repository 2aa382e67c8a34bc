//! Tests the checker that compares responses and snapshots with the member's applied state.

use jepsen_like::checker::Verdict;
use jepsen_like::history::{Applied, Event, MaintenanceLine, MaintenanceRecord};
use jepsen_like::observation::{Fact, Observation};

use crate::checkers::support::story::{Story, done, kv, put};

fn applied(mut story: Story, revision: i64) -> Story {
    let (time, index) = (story.tick(), revision.unsigned_abs());
    story.event(Event::Applied(Applied {
        time,
        member: 1,
        index,
        term: 1,
        revision,
        digest: index,
        op: None,
    }))
}

/// A put that the member applies and then acknowledges.
fn written(mut story: Story, value: &str, revision: i64) -> Story {
    let op = story.call(put("k", value));
    let mut story = applied(story, revision);
    story.answer(op, done(revision));
    story
}

fn first_write() -> Story {
    written(Story::default(), "1", 2)
}

fn snapshot_of_first_write(mut story: Story) -> Story {
    let (called, time) = (story.tick(), story.tick());
    let record = MaintenanceRecord::Snapshot { revision: 2, kvs: vec![kv("k", "1", [2, 2, 1])] };
    story.event(Event::Upkeep(MaintenanceLine { time, called, member: 1, record }))
}

#[test]
fn a_snapshot_may_lack_a_write_that_the_member_has_lost_in_a_restart() {
    snapshot_of_first_write(first_write()).is_legal();
    snapshot_of_first_write(applied(written(first_write(), "2", 3), 2)).is_legal();
}

#[test]
fn a_new_member_may_answer_at_the_address_of_a_stopped_one() {
    let mut story = first_write();
    let stop = Observation { time: story.tick(), member: 1, fact: Fact::Stopped };
    let report = story.event(Event::Observed(stop)).ok(put("k", "2"), done(3)).check();
    assert_eq!(report.verdict("local_state"), Some(&Verdict::Pass));
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, Story)> {
    vec![
        ("APPLIED_FIRST", applied(first_write().ok(put("k", "2"), done(3)), 3)),
        ("FRESH_SNAPSHOT", snapshot_of_first_write(written(first_write(), "2", 3))),
    ]
}
