//! Tests the state that the storage recovers after a power loss at any disk operation.

use detcd_storage::LastApplied;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;

use super::model::{Model, Step, history, history_with_compaction, stage, steps_to};
use super::world::{OPTIONS, open, open_beside, spawn_flush};

/// How far a storage got before it stopped or failed.
#[derive(Debug, Default)]
struct Reached {
    /// The highest log index that a flush has reported as durable.
    acknowledged: Option<u64>,
    /// The highest log index that the log reported as durable, or was about to report.
    log_index: u64,
}

/// Writes `steps` to a storage on `disk`, and flushes after every five steps. Stops at the first error.
async fn live(disk: &TestDisk, steps: &[Step], rng: &mut Rng) -> Reached {
    let mut reached = Reached::default();
    let Ok(member) = open_beside(disk, OPTIONS, None).await else { return reached };
    for chunk in steps.chunks(5) {
        stage(&member.storage, chunk);
        reached.log_index = chunk.last().unwrap().last_applied.position.index;
        // Sometimes report only a part of the log as durable at first. The storage may then commit only the changes up
        // to that index, and must commit the rest later.
        if rng.below(2) == 0 {
            member.log.reach(reached.log_index - 3);
        }
        let flush = spawn_flush(&member.storage);
        tokio::task::yield_now().await;
        member.log.reach(reached.log_index);
        let Ok(last_applied) = flush.await.unwrap() else { return reached };
        assert_eq!(last_applied.position.index, reached.log_index);
        reached.acknowledged = Some(reached.log_index);
    }
    member.storage.stop().await;
    reached
}

/// Asserts that the state after a restart equals the state after some step, and is not older than the last successful
/// flush.
async fn check(disk: &TestDisk, history: &[Step], reached: &Reached) {
    let member = open(disk).await.unwrap();
    let last_applied = member.recovered.mark.clone();
    let steps = steps_to(history, last_applied.as_ref(), &Model::of(&member.storage).await);
    let index = last_applied.as_ref().map(|last_applied| last_applied.position.index);
    assert!(index <= Some(reached.log_index), "{index:?} is beyond {}", reached.log_index);
    assert!(index >= reached.acknowledged, "{index:?} is before {:?}", reached.acknowledged);
    member.assert_tidy(disk);
    // The storage can continue with the remaining steps.
    stage(&member.storage, &history[steps..]);
    if steps < history.len() {
        member.storage.flush().await.unwrap();
    }
    assert_eq!(Model::of(&member.storage).await, history.last().unwrap().after);
    member.storage.stop().await;
}

#[test]
fn power_loss_at_any_operation_leaves_a_consistent_state() {
    let seed = 1;
    let history = history_with_compaction(&mut Rng(seed), 120);
    let disk = TestDisk::new();
    run(live(&disk, &history, &mut Rng(seed)));
    let operations = disk.operations();
    assert!(operations > 200, "{operations} operations are too few to prove anything");
    let mut seen = std::collections::BTreeSet::new();
    for operation in 0..operations {
        let disk = TestDisk::new();
        disk.lose_power_at(operation);
        let mut rng = Rng(seed);
        let reached = run(live(&disk, &history, &mut rng));
        let disk = disk.lose_power(&mut Rng(operation));
        run(check(&disk, &history, &reached));
        seen.insert(reached.acknowledged);
    }
    assert!(seen.len() > 5, "power was lost at {} different states only", seen.len());
}

#[tokio::test]
async fn a_commit_never_covers_more_than_the_log() {
    let history = history(&mut Rng(2), 12);
    let disk = TestDisk::new();
    let member = open_beside(&disk, OPTIONS, None).await.unwrap();
    stage(&member.storage, &history);
    let flush = spawn_flush(&member.storage);
    let middle = &history[6].last_applied;
    member.log.reach(middle.position.index);
    while member.storage.durable().as_ref() != Some(middle) {
        assert_eq!(member.storage.durable(), None);
        tokio::task::yield_now().await;
    }
    assert!(!flush.is_finished());
    assert_eq!(Model::of(&member.storage).await, history[6].after);
    // After a restart, the state also contains no changes beyond the durable end of the log.
    let member = open(&disk.lose_power(&mut Rng(2))).await.unwrap();
    member.assert_recovered(&history[6]).await;
    flush.abort();
}

#[tokio::test]
async fn stopping_commits_only_up_to_the_durable_log_index() {
    let history = history(&mut Rng(3), 12);
    let disk = TestDisk::new();
    let member =
        open_beside(&disk, OPTIONS, Some(history[4].last_applied.position.index)).await.unwrap();
    assert!(member.recovered.created);
    stage(&member.storage, &history);
    member.storage.stop().await;
    let member = open(&disk).await.unwrap();
    assert!(!member.recovered.created);
    member.assert_recovered(&history[4]).await;
}

#[tokio::test]
async fn a_commit_does_not_cover_the_first_entry_before_the_log_does() {
    // Index 0 is a real entry, so an empty log (`None`) must not be treated as durable up to index 0.
    let last_applied = LastApplied::default();
    assert_eq!(last_applied.position.index, 0);
    let member = open_beside(&TestDisk::new(), OPTIONS, None).await.unwrap();
    member.storage.stage(last_applied.clone(), Vec::new());
    let flush = spawn_flush(&member.storage);
    for _ in 0..100 {
        tokio::task::yield_now().await;
        assert_eq!(member.storage.durable(), None);
    }
    member.log.reach(0);
    assert_eq!(flush.await.unwrap().unwrap(), last_applied);
}
