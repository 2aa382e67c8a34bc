//! Tests that a defragmentation returns free space while the storage stays in use (G73).

use std::pin::{Pin, pin};

use detcd_machine::{Change, Revision};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{ChunkSize, Error, Storage};
use detcd_testing::disk::{HeldSyncs, TestDisk};
use detcd_testing::rng::Rng;
use detcd_testing::task::run;
use futures_util::FutureExt;
use tokio::runtime::Builder;

use super::install::{install, snapshot_of};
use super::model::*;
use super::world::{Member, member_with, open};

/// Removes all rows except the newest 5 percent, and makes the removal durable.
async fn remove_most(storage: &Storage<TokioRuntime>, model: &mut Model) {
    let keep = model.rows.len() / 20;
    let old: Vec<Revision> = model.rows.keys().rev().skip(keep).copied().collect();
    let changes = old.iter().map(|revision| Change::Remove { revision: *revision });
    storage.stage(storage.durable().unwrap(), changes.collect());
    storage.flush().await.unwrap();
    old.iter().for_each(|revision| drop(model.rows.remove(revision)));
}

/// Commits the steps in two halves, so that later removals leave garbage.
async fn fragmented(disk: &TestDisk, steps: &[Step]) -> Member {
    let member = member_with(disk, &steps[..steps.len() / 2]).await;
    member.commit(&steps[steps.len() / 2..]).await;
    member
}

/// Advances a defragmentation until it syncs its first copy. The copy replaces its segments only at a later poll.
async fn run_until_first_sync(disk: &TestDisk, mut defragmenting: Pin<&mut impl Future>) {
    let _held = HeldSyncs::of(disk);
    while disk.syncs_held() == 0 {
        assert!(defragmenting.as_mut().now_or_never().is_none());
        tokio::task::yield_now().await;
    }
}

/// Finishes a defragmentation, and meanwhile writes and flushes `steps` one by one. Returns its result and the number of
/// steps written.
async fn write_beside(
    defragmenting: impl Future<Output = Result<(), Error>>,
    storage: &Storage<TokioRuntime>,
    steps: &[Step],
) -> (Result<(), Error>, usize) {
    let mut defragmenting = pin!(defragmenting);
    for (number, step) in steps.iter().enumerate() {
        stage(storage, std::slice::from_ref(step));
        tokio::select! {
            biased;
            done = &mut defragmenting => return (done, number + 1),
            flushed = storage.flush() => {
                if flushed.is_err() {
                    return (defragmenting.await, number + 1);
                }
            }
        }
    }
    (defragmenting.await, steps.len())
}

#[tokio::test]
async fn unused_space_is_given_back() {
    let history = large_history(&mut Rng(50), 800);
    let disk = TestDisk::new();
    let member = fragmented(&disk, &history).await;
    let mut model = history[799].after.clone();
    remove_most(&member.storage, &mut model).await;
    let (before, used) = member.storage.size();
    member.storage.defragment().await.unwrap();
    let (after, still_used) = (member.storage.size().0, member.storage.used_bytes());
    assert_eq!(still_used, used);
    assert!(after * 5 < before, "{before} bytes became {after}");
    assert!(after < used * 11 / 10, "{after} bytes for {used}");
    member.assert_tidy(&disk);
    assert_eq!(Model::of(&member.storage).await, model);
    // After a restart, the new file still has the last applied log position and all data.
    member.storage.stop().await;
    let member = open(&disk).await.unwrap();
    assert_eq!(member.recovered.mark.as_ref(), Some(&history[799].last_applied));
    assert_eq!(Model::of(&member.storage).await, model);
}

#[tokio::test]
async fn defragmenting_an_empty_database_succeeds() {
    let disk = TestDisk::new();
    let member = open(&disk).await.unwrap();
    member.storage.defragment().await.unwrap();
    member.assert_tidy(&disk);
    member.storage.stop().await;
    assert!(matches!(member.storage.defragment().await, Err(Error::Stopped)));
}

#[tokio::test]
async fn defragmentation_keeps_concurrent_writes_and_removals() {
    for seed in 0..6 {
        let history = compacted_history(seed, 500, 300);
        let begun = history.len() - 150;
        let disk = TestDisk::new();
        let member = fragmented(&disk, &history[..begun]).await;
        let (during_copy, later) = history[begun..].split_at(25 * (seed as usize + 1));
        let mut defragmenting = pin!(member.storage.defragment());
        run_until_first_sync(&disk, defragmenting.as_mut()).await;
        member.commit(during_copy).await;
        let (result, staged) = write_beside(defragmenting, &member.storage, later).await;
        result.unwrap();
        member.commit(&later[staged..]).await;
        let last = history.last().unwrap();
        assert_eq!(Model::of(&member.storage).await, last.after);
        for (revision, row) in &last.after.rows {
            assert_eq!(member.storage.read(*revision).unwrap().as_ref(), Some(row));
        }
        member.storage.stop().await;
        open(&disk).await.unwrap().assert_recovered(last).await;
    }
}

#[tokio::test]
async fn concurrent_defragmentations_succeed_and_open_readers_finish() {
    let history = history_with_compaction(&mut Rng(52), 40);
    let disk = TestDisk::new();
    let member = fragmented(&disk, &history[..30]).await;
    let mut pinned = member.storage.pinned().await.unwrap();
    let all = tokio::join!(
        member.storage.defragment(),
        member.storage.defragment(),
        member.storage.defragment(),
    );
    assert!(matches!(all, (Ok(()), Ok(()), Ok(()))), "{all:?}");
    let rows = pinned.rows(ChunkSize { rows: usize::MAX, bytes: usize::MAX }).await.unwrap();
    assert!(rows.unwrap_or_else(Vec::new).into_iter().eq(history[29].after.rows.clone()));
    member.commit(&history[30..]).await;
    assert_eq!(Model::of(&member.storage).await, history.last().unwrap().after);
}

#[tokio::test]
async fn the_last_reader_of_a_replaced_database_closes_it_without_disk_calls() {
    let disk = TestDisk::new();
    let member = fragmented(&disk, &history_with_compaction(&mut Rng(52), 40)).await;
    let reader = member.storage.snapshot().await.unwrap();
    member.storage.defragment().await.unwrap();
    let before = disk.operations();
    drop(reader);
    assert_eq!(disk.operations(), before);
}

#[tokio::test]
async fn a_snapshot_installed_during_defragmentation_is_kept() {
    let history = compacted_history(53, 400, 250);
    let source = member_with(&TestDisk::new(), &history).await;
    for waits in 0..12 {
        let disk = TestDisk::new();
        let member = fragmented(&disk, &history[..300]).await;
        let install = async {
            let mut reader = source.storage.snapshot().await.unwrap();
            let mut writer = member.storage.install().await.unwrap();
            while let Some(chunk) = reader.next_chunk(200_000).await.unwrap() {
                writer.write(chunk).await.unwrap();
            }
            writer.finish().await
        };
        let defragment = async {
            let (from, end) = (Revision::default(), Revision { main: 9, sub: 0 });
            for _ in 0..waits {
                member.storage.scan(from, end, 1, 1).await.unwrap();
            }
            member.storage.defragment().await
        };
        let (installed, defragmented) = tokio::join!(install, defragment);
        assert_eq!(installed.unwrap(), history[399].last_applied);
        defragmented.unwrap();
        assert_eq!(Model::of(&member.storage).await, history[399].after);
        member.storage.stop().await;
        let member = open(&disk).await.unwrap();
        assert_eq!(Model::of(&member.storage).await, history[399].after);
        member.assert_tidy(&disk);
    }
}

#[tokio::test]
async fn a_finished_copy_is_dropped_if_a_snapshot_has_replaced_its_segments() {
    let (history, disk) = (history_with_compaction(&mut Rng(58), 40), TestDisk::new());
    let member = fragmented(&disk, &history[..30]).await;
    let mut defragmenting = pin!(member.storage.defragment());
    run_until_first_sync(&disk, defragmenting.as_mut()).await;
    install(&member.storage, snapshot_of(&history, 5_000).await).await.unwrap();
    defragmenting.await.unwrap();
    member.storage.stop().await;
    open(&disk).await.unwrap().assert_recovered(history.last().unwrap()).await;
}

#[test]
fn power_loss_during_defragmentation_leaves_a_consistent_state() {
    let history = history_with_compaction(&mut Rng(54), 40);
    let begun = history.len() - 12;
    let live = async |disk: &TestDisk, lose_power_at: Option<u64>| {
        let member = fragmented(disk, &history[..begun]).await;
        let before = disk.operations();
        lose_power_at.inspect(|operation| disk.lose_power_at(before + *operation));
        let (result, _) =
            write_beside(member.storage.defragment(), &member.storage, &history[begun..]).await;
        let acknowledged = member.storage.durable().unwrap();
        let operations = disk.operations() - before;
        if result.is_ok() {
            member.storage.stop().await;
        }
        (acknowledged, operations)
    };
    let (_, operations) = run(live(&TestDisk::new(), None));
    assert!(operations > 20, "{operations}");
    for operation in 0..operations {
        let disk = TestDisk::new();
        let (acknowledged, _) = run(live(&disk, Some(operation)));
        let disk = disk.lose_power(&mut Rng(operation));
        run(async {
            let member = open(&disk).await.unwrap();
            let last_applied = member.recovered.mark.clone().unwrap();
            assert!(last_applied.position >= acknowledged.position, "{acknowledged:?} is lost");
            let steps = steps_to(&history, Some(&last_applied), &Model::of(&member.storage).await);
            member.assert_tidy(&disk);
            // The storage continues to work, and another defragmentation succeeds.
            stage(&member.storage, &history[steps..]);
            member.storage.defragment().await.unwrap();
            member.storage.flush().await.unwrap_or_default();
            assert_eq!(Model::of(&member.storage).await, history.last().unwrap().after);
        });
    }
}

#[test]
fn defragmentation_on_a_full_disk_keeps_the_old_file_and_can_be_retried() {
    let history = compacted_history(55, 300, 250);
    let mut refused = 0;
    for room in (0..200_000).step_by(10_000) {
        let disk = TestDisk::new();
        run(async {
            let member = fragmented(&disk, &history).await;
            disk.leave_room(Some(room));
            match member.storage.defragment().await {
                Ok(()) => {}
                Err(Error::Full { file }) => {
                    assert!(detcd_storage::owns(&file), "{file}");
                    refused += 1;
                }
                Err(error) => panic!("{error}"),
            }
            member.assert_tidy(&disk);
            assert_eq!(Model::of(&member.storage).await, history[299].after);
            disk.leave_room(None);
            let last_applied = member.storage.flush().await.unwrap();
            assert_eq!(last_applied, history[299].last_applied);
            member.storage.defragment().await.unwrap();
            assert_eq!(Model::of(&member.storage).await, history[299].after);
            member.storage.stop().await;
        });
        let member = run(open(&disk)).unwrap();
        assert_eq!(member.recovered.mark.as_ref(), Some(&history[299].last_applied));
        assert_eq!(member.recovered.removed, [""; 0]);
    }
    assert!((3..20).contains(&refused), "{refused} of 20 were refused");
}

#[test]
fn a_failed_sync_during_defragmentation_is_fatal_but_loses_no_data() {
    let history = history_with_compaction(&mut Rng(56), 30);
    let mut failed = 0;
    for sync in 0..12 {
        let disk = TestDisk::new();
        run(async {
            let member = fragmented(&disk, &history).await;
            disk.fail_sync_at(disk.syncs() + sync);
            if member.storage.defragment().await.is_err() {
                failed += 1;
                assert!(matches!(member.storage.flush().await, Err(Error::Failed(_))));
            }
        });
        let disk = disk.lose_power(&mut Rng(sync));
        run(async {
            let member = open(&disk).await.unwrap();
            assert_eq!(Model::of(&member.storage).await, history.last().unwrap().after);
            member.assert_tidy(&disk);
        });
    }
    assert!(failed > 3, "{failed}");
}

#[test]
fn a_cancelled_defragmentation_keeps_the_data_and_can_be_repeated() {
    // A cancelled step keeps its files until it has finished. On a single thread, it finishes before the next step.
    let runtime = Builder::new_current_thread().enable_time().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let history = compacted_history(57, 300, 250);
        let disk = TestDisk::new();
        let member = fragmented(&disk, &history).await;
        for polls in 0..8 {
            {
                let mut attempt = pin!(member.storage.defragment());
                for _ in 0..polls {
                    let flushed = member.storage.flush();
                    tokio::select! { biased; _ = &mut attempt => break, _ = flushed => {} }
                }
            }
            assert_eq!(Model::of(&member.storage).await, history[299].after);
        }
        member.storage.defragment().await.unwrap();
        member.assert_tidy(&disk);
    });
}
