//! Tests that a storage can replace its state with a snapshot of another storage.

use bytes::Bytes;
use detcd_machine::{Change, Row};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{Error, LastApplied, SnapshotError, SnapshotReader, Storage};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;

use super::model::{Model, Step, history, large_history, stage, steps_to};
use super::world::{OPTIONS, member_with, open, open_beside, spawn_flush};

async fn chunks(reader: &mut SnapshotReader<TokioRuntime>, bytes_max: usize) -> Vec<Bytes> {
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next_chunk(bytes_max).await.unwrap() {
        assert!(chunk.len() <= bytes_max);
        chunks.push(chunk);
    }
    chunks
}

pub(crate) async fn install(
    storage: &Storage<TokioRuntime>,
    chunks: Vec<Bytes>,
) -> Result<LastApplied, Error> {
    let mut writer = storage.install().await?;
    for chunk in chunks {
        writer.write(chunk).await?;
    }
    writer.finish().await
}

/// Returns the chunks of a snapshot of the state after `steps`.
pub(crate) async fn snapshot_of(steps: &[Step], bytes_max: usize) -> Vec<Bytes> {
    let member = member_with(&TestDisk::new(), steps).await;
    let mut reader = member.storage.snapshot().await.unwrap();
    assert_eq!(reader.last_applied(), &steps.last().unwrap().last_applied);
    chunks(&mut reader, bytes_max).await
}

#[tokio::test]
async fn an_installed_snapshot_equals_its_source() {
    let history = history(&mut Rng(30), 50);
    for bytes_max in [1, 100, 4_096, usize::MAX] {
        let steps = if bytes_max == 1 { &history[..3] } else { &history[..40] };
        let chunks = snapshot_of(steps, bytes_max).await;
        let disk = TestDisk::new();
        let member = member_with(&disk, &history[..2]).await;
        let last_applied = install(&member.storage, chunks).await.unwrap();
        let source = steps.last().unwrap();
        assert_eq!(last_applied, source.last_applied);
        assert_eq!(member.storage.durable().as_ref(), Some(&last_applied));
        assert_eq!(Model::of(&member.storage).await, source.after);
        // Changes after the snapshot are kept, even after a restart.
        member.commit(&history[40..]).await;
        member.storage.stop().await;
        member.assert_tidy(&disk);
        let member = open(&disk).await.unwrap();
        assert_eq!(member.recovered.mark.as_ref(), Some(&history[49].last_applied));
        if steps.len() == 40 {
            assert_eq!(Model::of(&member.storage).await, history[49].after);
        }
    }
}

#[tokio::test]
async fn a_snapshot_does_not_change_while_staging_goes_on() {
    let history = history(&mut Rng(31), 60);
    let source = member_with(&TestDisk::new(), &history[..30]).await;
    // These changes are only in memory, not flushed yet. The snapshot must include them.
    stage(&source.storage, &history[30..32]);
    let mut reader = source.storage.snapshot().await.unwrap();
    assert_eq!(reader.last_applied(), &history[31].last_applied);
    let mut chunks = Vec::new();
    let mut rest = history[32..].chunks(3);
    while let Some(chunk) = reader.next_chunk(2_000).await.unwrap() {
        chunks.push(chunk);
        if let Some(steps) = rest.next() {
            source.commit(steps).await;
        }
    }
    let member = open(&TestDisk::new()).await.unwrap();
    assert_eq!(install(&member.storage, chunks).await.unwrap(), history[31].last_applied);
    assert_eq!(Model::of(&member.storage).await, history[31].after);
}

#[tokio::test]
async fn readers_of_the_old_state_finish_after_it_was_replaced() {
    let history = history(&mut Rng(32), 40);
    let member = member_with(&TestDisk::new(), &history[..20]).await;
    let mut old = member.storage.snapshot().await.unwrap();
    // These changes are never flushed. Installing the snapshot must discard them.
    stage(&member.storage, &history[20..22]);
    let new = snapshot_of(&history, 5_000).await;
    install(&member.storage, new).await.unwrap();
    let revision = *history[21].after.rows.keys().next().unwrap();
    let expected = history[39].after.rows.get(&revision).cloned();
    assert_eq!(member.storage.read(revision).unwrap(), expected);
    let chunks = chunks(&mut old, 3_000).await;
    drop(old);
    let copy = open(&TestDisk::new()).await.unwrap();
    assert_eq!(install(&copy.storage, chunks).await.unwrap(), history[19].last_applied);
    assert_eq!(Model::of(&copy.storage).await, history[19].after);
    assert_eq!(Model::of(&member.storage).await, history[39].after);
}

#[tokio::test]
async fn a_flush_that_waits_is_satisfied_by_a_newer_snapshot() {
    let history = history(&mut Rng(33), 20);
    let new = snapshot_of(&history, 5_000).await;
    let disk = TestDisk::new();
    let member = open_beside(&disk, OPTIONS, None).await.unwrap();
    stage(&member.storage, &history[..10]);
    let flush = spawn_flush(&member.storage);
    tokio::task::yield_now().await;
    install(&member.storage, new).await.unwrap();
    assert_eq!(flush.await.unwrap().unwrap(), history[19].last_applied);
}

#[tokio::test]
async fn a_snapshot_older_than_the_state_is_refused() {
    let history = history(&mut Rng(34), 20);
    let old = snapshot_of(&history[..10], 5_000).await;
    let member = member_with(&TestDisk::new(), &history[..8]).await;
    stage(&member.storage, &history[8..12]);
    let error = install(&member.storage, old).await.unwrap_err();
    assert!(matches!(error, Error::Snapshot(SnapshotError::Behind { .. })), "{error}");
    member.commit(&history[12..]).await;
    assert_eq!(Model::of(&member.storage).await, history[19].after);
}

#[tokio::test]
async fn a_damaged_snapshot_is_refused_and_changes_nothing() {
    let history = history(&mut Rng(35), 25);
    let whole = snapshot_of(&history, usize::MAX).await.concat();
    let disk = TestDisk::new();
    let member = member_with(&disk, &history[..5]).await;
    let mut rng = Rng(35);
    for round in 0..60 {
        let mut bytes = whole.clone();
        match round % 3 {
            0 => bytes.truncate(rng.below(whole.len() as u64) as usize),
            1 => {
                let at = rng.below(whole.len() as u64) as usize;
                bytes[at] ^= 1 << rng.below(8);
            }
            _ => bytes.push(4),
        }
        let mut writer = member.storage.install().await.unwrap();
        let error = match writer.write(bytes.into()).await {
            Err(error) => {
                writer.abort().await.unwrap();
                error
            }
            Ok(()) => writer.finish().await.unwrap_err(),
        };
        assert!(matches!(error, Error::Snapshot(_)), "{error}");
    }
    assert_eq!(Model::of(&member.storage).await, history[4].after);
    member.commit(&history[5..]).await;
    member.storage.stop().await;
    let member = open(&disk).await.unwrap();
    member.assert_tidy(&disk);
    assert_eq!(Model::of(&member.storage).await, history[24].after);
}

#[test]
fn installing_a_snapshot_fails_on_a_full_disk_and_can_be_retried() {
    let history = history(&mut Rng(38), 40);
    let chunks = run(snapshot_of(&history[..30], 8_000));
    let (mut refused, mut installed) = (0, 0);
    for room in (0..80_000).step_by(1_000) {
        let disk = TestDisk::new();
        run(async {
            let member = member_with(&disk, &history[..5]).await;
            disk.leave_room(Some(room));
            match install(&member.storage, chunks.clone()).await {
                Ok(_) => installed += 1,
                Err(Error::Full { file }) => {
                    assert!(detcd_storage::owns(&file), "{file}");
                    member.assert_tidy(&disk);
                    assert_eq!(Model::of(&member.storage).await, history[4].after);
                    refused += 1;
                    disk.leave_room(None);
                    install(&member.storage, chunks.clone()).await.unwrap();
                }
                Err(error) => panic!("with room for {room} bytes: {error}"),
            }
            disk.leave_room(None);
            assert_eq!(Model::of(&member.storage).await, history[29].after);
            member.commit(&history[30..]).await;
        });
    }
    assert!(refused > 3 && installed > 3, "{refused} refused, {installed} installed");
}

#[tokio::test]
async fn an_interrupted_transfer_continues_after_any_chunk() {
    let history = history(&mut Rng(37), 120);
    let source = member_with(&TestDisk::new(), &history).await;
    let first = snapshot_of(&history[..110], 5_000).await;
    let mut sizes = Vec::new();
    for count in 0..=first.len() {
        let disk = TestDisk::new();
        let member = member_with(&disk, &history[..10]).await;
        let mut interrupted = member.storage.install().await.unwrap();
        for chunk in &first[..count] {
            interrupted.write(chunk.clone()).await.unwrap();
        }
        drop(interrupted);
        let mut reader = source.storage.snapshot().await.unwrap();
        reader.build_on(member.storage.snapshot_base());
        let rest = chunks(&mut reader, 5_000).await;
        sizes.push(rest.concat().len());
        install(&member.storage, rest).await.unwrap();
        member.storage.stop().await;
        member.assert_tidy(&disk);
        open(&disk).await.unwrap().assert_recovered(&history[119]).await;
    }
    assert!(sizes.first() > sizes.last(), "{sizes:?}");
}

#[tokio::test]
async fn a_whole_snapshot_is_compared_with_the_rows_of_its_receiver() {
    // The model's revisions are text, which a receiver would not understand.
    let mut history = history(&mut Rng(38), 60);
    for step in &mut history {
        step.changes.retain(|it| matches!(it, Change::Put { .. }));
    }
    let member = member_with(&TestDisk::new(), &history[..40]).await;
    let is_contradicted_by = async |steps: &[Step]| {
        let mut writer = member.storage.install().await.unwrap();
        for chunk in snapshot_of(steps, 5_000).await {
            writer.write(chunk).await.unwrap();
        }
        writer.complete().await.unwrap();
        writer.contradicts_own_rows().await
    };
    assert!(!is_contradicted_by(&history).await);
    for place in (0..60).filter(|place| !history[*place].changes.is_empty()) {
        let (mut changed, mut lacking) = (history.clone(), history.clone());
        if let Change::Put { row, .. } = &mut changed[place].changes[0] {
            *row = Row::Tombstone { key: "other".into() };
        }
        lacking[place].changes.pop();
        assert_eq!(is_contradicted_by(&changed).await, place < 40, "changed in step {place}");
        assert_eq!(is_contradicted_by(&lacking).await, place < 40, "lacking in step {place}");
    }
}

#[test]
fn power_loss_during_an_installation_leaves_the_old_or_the_new_state() {
    let history = history(&mut Rng(36), 40);
    let chunks = run(snapshot_of(&history, 8_000));
    let live = async |disk: &TestDisk, lose_power_at: Option<u64>| {
        let member = member_with(disk, &history[..15]).await;
        let before = disk.operations();
        lose_power_at.inspect(|operation| disk.lose_power_at(before + *operation));
        let installed = install(&member.storage, chunks.clone()).await;
        let operations = disk.operations() - before;
        if installed.is_ok() {
            member.storage.stop().await;
        }
        (installed.is_ok(), operations)
    };
    let (installed, operations) = run(live(&TestDisk::new(), None));
    assert!(installed);
    let (mut old, mut new) = (0, 0);
    for operation in 0..operations {
        let disk = TestDisk::new();
        let (installed, _) = run(live(&disk, Some(operation)));
        let disk = disk.lose_power(&mut Rng(operation));
        run(async {
            let member = open(&disk).await.unwrap();
            let last_applied = member.recovered.mark.clone().unwrap();
            steps_to(&history, Some(&last_applied), &Model::of(&member.storage).await);
            member.assert_tidy(&disk);
            if last_applied == history[39].last_applied {
                new += 1;
            } else {
                assert_eq!(last_applied, history[14].last_applied);
                assert!(!installed, "an installed state was lost");
                old += 1;
            }
        });
    }
    assert!(old > 5, "{old}");
    assert!(new > 1, "{new}");
}

#[tokio::test]
async fn a_snapshot_builds_only_on_rows_that_equal_the_senders() {
    let history = large_history(&mut Rng(39), 12);
    let source = member_with(&TestDisk::new(), &history).await;
    for (place, is_missing) in [(0, false), (4, false), (9, false), (0, true), (4, true)] {
        let mut own = history[..10].to_vec();
        let Change::Put { revision, .. } = own[place].changes.remove(0) else { panic!() };
        let other = Change::Put { revision, row: Row::Tombstone { key: "other".into() } };
        own[place].changes.extend((!is_missing).then_some(other));
        let member = member_with(&TestDisk::new(), &own).await;
        let transfer = async || {
            let mut reader = source.storage.snapshot().await.unwrap();
            reader.build_on(member.storage.snapshot_base());
            install(&member.storage, chunks(&mut reader, 5_000).await).await
        };
        let result = transfer().await;
        assert!(matches!(result, Err(Error::Snapshot(_))), "row {place} gives {result:?}");
        transfer().await.unwrap();
        assert!(Model::of(&member.storage).await == history[11].after);
    }
}
