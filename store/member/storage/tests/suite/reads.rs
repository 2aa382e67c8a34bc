//! Tests reads of rows in each phase: staged in memory, being written to the database, and durable.

use std::collections::BTreeMap;

use detcd_config::Sizes;
use detcd_machine::{Change, Revision, Row, RowRef};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{Encoding, Options, Storage};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;

use super::model::{Model, Step, history, stage};
use super::world::{OPTIONS, SIZES, member_with, open, open_beside, spawn_flush};

const END: Revision = Revision { main: i64::MAX, sub: 0 };

/// The revisions of all rows in the history, including removed ones.
fn revisions(history: &[Step]) -> Vec<Revision> {
    let changes = history.iter().flat_map(|step| &step.changes);
    let puts = changes.filter_map(|change| match change {
        Change::Put { revision, .. } => Some(*revision),
        Change::Remove { .. } | Change::SetMeta { .. } | Change::RemoveMeta { .. } => None,
    });
    puts.collect()
}

/// Scans all rows in pages of at most `rows_max` rows.
async fn scan_all(
    storage: &Storage<TokioRuntime>,
    rows_max: usize,
    bytes_max: usize,
) -> BTreeMap<Revision, Row> {
    let mut found = BTreeMap::new();
    let mut from = Revision::default();
    loop {
        let page = storage.scan(from, END, rows_max, bytes_max).await.unwrap();
        let Some((last, _)) = page.last() else { return found };
        assert!(page.len() <= rows_max);
        assert!(page.is_sorted_by_key(|(revision, _)| *revision));
        from = Revision { main: last.main, sub: last.sub + 1 };
        found.extend(page);
    }
}

/// Packs a row in its stored form.
pub(crate) struct Stored;

impl Encoding for Stored {
    fn len(row: RowRef<'_>) -> usize {
        row.to_row().encode().len()
    }

    fn encode(row: RowRef<'_>, out: &mut Vec<u8>) {
        row.encode(out);
    }
}

/// A list of values has the requested order. With a removed row or a tombstone, there is no list.
async fn check_list(storage: &Storage<TokioRuntime>, wanted: Vec<Revision>, model: &Model) {
    let value = |at| model.rows.get(at).filter(|row| matches!(row, Row::Value(_))).cloned();
    let expected: Option<Vec<Row>> = wanted.iter().map(value).collect();
    let values = storage.values(wanted.clone()).await.unwrap();
    assert_eq!(values.map(|it| it.into_iter().map(Row::Value).collect()), expected);
    let packed = storage.packed_values::<Stored>(wanted).await.unwrap();
    let rows = packed.map(|it| (0..it.rows()).map(|at| Row::decode(it.row(at)).unwrap()).collect());
    assert_eq!(rows, expected);
}

/// Asserts that every way to read rows agrees with the model.
async fn check(storage: &Storage<TokioRuntime>, history: &[Step], model: &Model) {
    let revisions = revisions(history);
    assert_eq!(storage.fetch(revisions.clone()).await.unwrap(), model.rows);
    for (rows_max, bytes_max) in [(1, usize::MAX), (7, usize::MAX), (usize::MAX, 2_000)] {
        assert_eq!(scan_all(storage, rows_max, bytes_max).await, model.rows);
    }
    let is_value = |at: &&Revision| matches!(model.rows.get(at), Some(Row::Value(_)));
    check_list(storage, revisions.iter().rev().filter(is_value).copied().collect(), model).await;
    for pair in revisions.chunks(2).rev().take(4) {
        check_list(storage, pair.to_vec(), model).await;
    }
    for revision in revisions {
        let expected = model.rows.get(&revision).cloned();
        assert_eq!(storage.read(revision).unwrap(), expected);
        if let Some(row) = storage.cached(revision) {
            assert_eq!(Some(row), expected);
        }
    }
}

#[tokio::test]
async fn every_way_to_read_merges_staged_and_durable_rows() {
    let history = history(&mut Rng(10), 60);
    let member = open(&TestDisk::new()).await.unwrap();
    for (number, step) in history.iter().enumerate() {
        stage(&member.storage, std::slice::from_ref(step));
        if number % 10 == 4 {
            member.storage.flush().await.unwrap();
        }
        if number % 4 == 0 {
            check(&member.storage, &history[..=number], &step.after).await;
        }
    }
}

#[tokio::test]
async fn scattered_rows_are_prefetched_unless_the_first_are_in_memory() {
    let disk = TestDisk::new();
    let options = Options { sizes: Sizes { row_cache_bytes: 0, ..SIZES }, ..OPTIONS };
    let storage = open_beside(&disk, options, Some(u64::MAX)).await.unwrap().storage;
    // Each row fills a block.
    let row = Row::Tombstone { key: vec![b'k'; 5_000].into() };
    let all = Vec::from_iter((1..=150).map(|main| Revision { main, sub: 0 }));
    let puts = all.iter().map(|&revision| Change::Put { revision, row: row.clone() });
    storage.stage(history(&mut Rng(1), 1).remove(0).last_applied, puts.collect());
    storage.flush().await.unwrap();
    let scattered = Vec::from_iter(all.into_iter().step_by(3));
    for (is_cold, prefetches) in [(true, 50), (false, 8)] {
        disk.set_cold(is_cold);
        assert_eq!(storage.fetch(scattered.clone()).await.unwrap().len(), 50);
        assert_eq!(disk.take_prefetches(), prefetches);
    }
}

#[tokio::test]
async fn rows_being_written_stay_readable_and_staging_goes_on() {
    let history = history(&mut Rng(11), 40);
    let disk = TestDisk::new();
    let member = member_with(&disk, &history[..10]).await;
    disk.hold_syncs();
    stage(&member.storage, &history[10..20]);
    let flush = spawn_flush(&member.storage);
    let operations = disk.operations();
    while disk.operations() < operations + 2 {
        assert!(!flush.is_finished());
        tokio::task::yield_now().await;
    }
    for number in 20..40 {
        stage(&member.storage, &history[number..=number]);
        check(&member.storage, &history[..=number], &history[number].after).await;
    }
    assert!(!flush.is_finished());
    assert_eq!(member.storage.durable().as_ref(), Some(&history[9].last_applied));
    disk.release_syncs();
    assert_eq!(flush.await.unwrap().unwrap(), history[19].last_applied);
    assert_eq!(Model::of(&member.storage).await, history[19].after);
    check(&member.storage, &history, &history[39].after).await;
}

#[tokio::test]
async fn rows_in_memory_are_read_without_the_disk() {
    let history = history(&mut Rng(12), 10);
    let disk = TestDisk::new();
    let member = open(&disk).await.unwrap();
    stage(&member.storage, &history);
    let operations = disk.operations();
    for (revision, row) in &history[9].after.rows {
        assert_eq!(member.storage.cached(*revision).as_ref(), Some(row));
    }
    let revisions = revisions(&history);
    assert_eq!(member.storage.fetch(revisions).await.unwrap(), history[9].after.rows);
    assert_eq!(disk.operations(), operations);
}

#[tokio::test]
async fn a_row_read_once_is_cached() {
    let history = history(&mut Rng(13), 10);
    let disk = TestDisk::new();
    member_with(&disk, &history).await.storage.stop().await;
    let member = open(&disk).await.unwrap();
    let (revision, row) = history[9].after.rows.first_key_value().unwrap();
    assert_eq!(member.storage.cached(*revision), None);
    assert_eq!(member.storage.read(*revision).unwrap().as_ref(), Some(row));
    assert_eq!(member.storage.cached(*revision).as_ref(), Some(row));
}

#[tokio::test]
async fn room_blocks_while_pending_bytes_is_exceeded() {
    let history = history(&mut Rng(14), 40);
    let disk = TestDisk::new();
    let options = Options { sizes: Sizes { pending_bytes: 10_000, ..SIZES }, ..OPTIONS };
    let member = open_beside(&disk, options, None).await.unwrap();
    member.storage.room().await;
    stage(&member.storage, &history);
    let room = TokioRuntime::spawn({
        let storage = member.storage.clone();
        async move { storage.room().await }
    });
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(!room.is_finished());
    // `pending_bytes` is exceeded, so the storage flushes by itself as soon as the log is durable.
    member.log.reach(u64::MAX);
    room.await.unwrap();
    assert_eq!(member.storage.durable().as_ref(), Some(&history[39].last_applied));
}

#[tokio::test]
async fn reaching_flush_changes_triggers_a_commit() {
    let history = history(&mut Rng(15), 20);
    let options = Options { sizes: Sizes { flush_changes: 10, ..SIZES }, ..OPTIONS };
    let member = open_beside(&TestDisk::new(), options, Some(u64::MAX)).await.unwrap();
    stage(&member.storage, &history);
    while member.storage.durable().as_ref() != Some(&history[19].last_applied) {
        tokio::task::yield_now().await;
    }
    let (total, in_use) = member.storage.size();
    assert!(in_use > 1_000, "{in_use}");
    assert!(total < 2 * in_use, "{total}");
}

#[tokio::test]
async fn a_read_that_overlaps_a_removal_leaves_no_row_in_the_cache() {
    let (history, disk) = (history(&mut Rng(16), 10), TestDisk::new());
    member_with(&disk, &history).await.storage.stop().await;
    let member = open(&disk).await.unwrap();
    for &revision in history[9].after.rows.keys() {
        let mut reading = Box::pin(member.storage.fetch(vec![revision]));
        let early = reading.as_mut().now_or_never();
        member.storage.stage(history[9].last_applied.clone(), vec![Change::Remove { revision }]);
        member.storage.flush().await.unwrap();
        if early.is_none() {
            reading.await.unwrap();
        }
        assert_eq!(member.storage.cached(revision), None);
    }
}
