//! Starts founders late, or without their data.

use crate::operator::*;

const LOST_DATA: &str = "has already been bootstrapped";

async fn assert_no_files(op: &Operator, members: [usize; 2]) {
    wait(2_000).await;
    assert_eq!(members.map(|member| op.disk(member).names().len()), [0, 0]);
}

#[test]
fn only_a_majority_founds_the_cluster_and_a_removed_founder_creates_no_files() {
    operate(1, settings(5, |_| {}), async |op| {
        (3..=5).for_each(|member| op.cluster.kill(member));
        op.cluster.restart_founder_with(3, |it| it.initial_cluster_token = "other".into());
        assert_no_files(op, [1, 2]).await;
        op.cluster.kill(3);
        op.cluster.restart_founder_with(3, |_| {});
        op.await_service(1).await;
        remove(&op.api(1).await, op.id(4)).await.unwrap();
        op.restart_all();
        op.await_removal(4).await;
        assert!(op.disk(4).names().is_empty());
        op.await_service(5).await;
    });
}

#[test]
fn founders_with_lost_disks_are_no_majority_of_a_grown_cluster() {
    operate(1, settings(3, |_| {}), async |op| {
        op.ready().await;
        let (voter, _, learner) = (op.grow(false).await, op.grow(false).await, op.grow(true).await);
        wait(500).await;
        op.cluster.lose_disk(learner);
        // This leader has never seen the learner's log.
        op.make_leader(voter).await;
        op.cluster.restart(learner);
        op.await_failure(learner, LOST_DATA).await;

        op.cluster.kill(3);
        for founder in [1, 2] {
            op.cluster.lose_disk(founder);
            op.cluster.restart(founder);
        }
        assert_no_files(op, [1, 2]).await;
        op.cluster.kill(2);
        op.cluster.restart(3);
        op.await_failure(1, LOST_DATA).await;
    });
}
