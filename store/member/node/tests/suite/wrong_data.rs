//! A member has a wrong value with valid checksums. Only a majority may replace it.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_node::config::Config;

use crate::files::repairing;
use crate::operator::*;

/// A starting member gives up on the hashes of absent peers within this time.
const INITIAL_CHECK_MS: u64 = 12_000;

fn checked_each_second(it: &mut Config) {
    (it.corrupt_check_time, it.initial_corrupt_check) = (Duration::from_secs(1), false);
}

fn checked_at_start(it: &mut Config) {
    (it.corrupt_check_time, it.initial_corrupt_check) = (Duration::ZERO, true);
}

impl Operator {
    pub(crate) async fn set_corrupt_alarm(&self, member: usize, action: AlarmAction) {
        let (action, alarm) = (action.into(), AlarmType::Corrupt.into());
        let request = AlarmRequest { action, member_id: self.id(member), alarm };
        self.api(1).await.maintenance().alarm(request).await.unwrap();
    }
}

/// Stores the key "a" on all members, and returns its revision.
async fn store(op: &Operator) -> i64 {
    let revision = put(&op.ready().await, "a", 10).await;
    wait(COMMIT_MS).await;
    revision
}

/// Without a majority on either side, both members stop serving and keep their files.
async fn assert_dispute(op: &Operator, members: [usize; 2]) {
    for member in members {
        wait(5_000).await;
        let api = op.api(member).await;
        let errors = api.maintenance().status(StatusRequest {}).await.unwrap().into_inner().errors;
        assert!(errors.concat().contains("is fenced"), "member {member} reports {errors:?}");
        let read = RangeRequest { serializable: true, ..RangeRequest::all() };
        api.kv().range(read).await.unwrap_err();
        assert!(!op.has_set_aside(member));
    }
}

async fn assert_alarm(op: &Operator) {
    let refusal = op.api(1).await.kv().put(PutRequest::new("a", "")).await.map_err(known);
    assert_eq!(refusal.err(), Some(Error::Corrupt));
}

/// The member replaces its files, and the alarm ends.
async fn assert_repair(op: &Operator, member: usize, expected: &[KeyValue]) {
    op.await_replacement(member).await;
    op.assert_keys(expected).await;
    wait(3_000).await;
    put(&op.api(member).await, "last", 0).await;
    assert!((1..=3).all(|it| op.has_set_aside(it) == (it == member)));
}

#[test]
fn an_outvoted_member_is_replaced_even_if_it_leads_but_not_for_a_false_alarm() {
    for seed in 0..4 {
        operate(seed, repairing(seed, 3, checked_each_second), async move |op| {
            let (revision, member) = (store(op).await, 1 + seed as usize % 3);
            let expected = op.keys(1).await;
            op.set_corrupt_alarm(member, AlarmAction::Activate).await;
            wait(3_000).await;
            assert!(op.is_up(member), "a false alarm stops the member");
            op.set_corrupt_alarm(member, AlarmAction::Deactivate).await;
            if seed >= 2 {
                (1..=3).for_each(|member| op.kill(member));
            }
            op.falsify(member, revision).await;
            op.restart_all();
            assert_repair(op, member, &expected).await;
        });
    }
}

/// etcd's checks may blame a member that has the right data. Here, a client raises such an alarm.
#[test]
fn the_alarm_of_a_member_that_missed_the_conflict_ends_after_any_absence_and_restart() {
    for restarted in [3, 4] {
        operate(1, repairing(1, 5, checked_at_start), async move |op| {
            let revision = store(op).await;
            let expected = op.keys(1).await;
            op.kill(5);
            op.falsify(4, revision).await;
            op.await_replacement(4).await;
            op.set_corrupt_alarm(5, AlarmAction::Activate).await;
            op.make_leader(4).await;
            for member in 1..=restarted {
                wait(REACTION_MS).await;
                op.kill(member);
                op.restart(member);
            }
            wait(REACTION_MS).await;
            assert_alarm(op).await;
            op.restart(5);
            wait(REACTION_MS).await;
            assert_repair(op, 4, &expected).await;
        });
    }
}

#[test]
fn an_alarm_long_after_a_conflict_stays_even_if_the_cluster_was_idle() {
    operate(1, repairing(1, 3, checked_at_start), async |op| {
        let revision = store(op).await;
        op.falsify(3, revision).await;
        op.await_replacement(3).await;
        let remembers = || op.disk(1).names().iter().any(|name| name == "recent-conflict");
        assert!(remembers());
        wait(REACTION_MS).await;
        assert!(!remembers());
        op.set_corrupt_alarm(2, AlarmAction::Activate).await;
        wait(REACTION_MS).await;
        assert_alarm(op).await;
    });
}

#[test]
fn a_fenced_leader_can_transfer_its_leadership() {
    operate(1, settings(3, checked_each_second), async |op| {
        let revision = store(op).await;
        op.falsify(1, revision).await;
        wait(REACTION_MS).await;
        let request = MoveLeaderRequest { target_id: op.id(1) };
        op.api(op.leader().unwrap()).await.maintenance().move_leader(request).await.unwrap();
        assert!(op.status(1).await.errors.concat().contains("is fenced"));
        let request = MoveLeaderRequest { target_id: op.id(2) };
        op.api(1).await.maintenance().move_leader(request).await.unwrap();
        assert_eq!(op.leader(), Some(2));
    });
}

#[test]
fn a_third_member_decides_a_dispute_even_if_it_lags() {
    for seed in 0..4 {
        operate(seed, repairing(seed, 3, checked_at_start), async move |op| {
            let revision = store(op).await;
            op.kill(3);
            if seed >= 2 {
                put(&op.api(1).await, "b", 0).await;
                wait(COMMIT_MS).await;
            }
            let expected = op.keys(1).await;
            op.kill(2);
            op.falsify(1, revision).await;
            wait(pick(&[700, INITIAL_CHECK_MS])).await;
            op.restart(2);
            assert_dispute(op, [1, 2]).await;
            op.restart(3);
            assert_repair(op, 1, &expected).await;
        });
    }
}

#[test]
fn a_member_without_data_decides_no_dispute() {
    operate(1, repairing(1, 3, |it| it.initial_corrupt_check = false), async |op| {
        let revision = store(op).await;
        op.kill(3);
        op.falsify(1, revision).await;
        op.ruin(3);
        assert_dispute(op, [1, 2]).await;
    });
}

#[test]
fn a_disputed_leader_sends_no_snapshot() {
    let mut config = repairing(1, 3, checked_at_start);
    (config.member.snapshot_count, config.member.snapshot_catchup_entries) = (5, 2);
    operate(1, config, async |op| {
        let (api, mut revision) = (op.ready().await, 0);
        op.kill(3);
        for _ in 0..40 {
            revision = put(&api, "b", 1_000).await;
            wait(50).await;
        }
        wait(COMMIT_MS).await;
        op.kill(2);
        // With the longer log, only member 1 can lead.
        timeout(50, put(&api, "uncommitted", 0)).await;
        op.falsify(1, revision).await;
        for member in [2, 3] {
            wait(INITIAL_CHECK_MS).await;
            op.restart(member);
        }
        assert_dispute(op, [1, 2]).await;
        assert_eq!(op.observed().snapshots_installed(), 0);
        // The manual's remedy.
        op.lose_disk(1);
        op.restart(1);
        op.await_service(2).await;
        let keys = op.keys(2).await;
        assert!(keys[0].value == value_of("b", 1_000));
        op.assert_keys(&keys).await;
    });
}
