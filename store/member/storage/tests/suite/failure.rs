//! Tests the storage with failing disks, damaged files and files of other members.

use std::sync::Arc;

use detcd_machine::Revision;
use detcd_runtime::Disk;
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{Error, Format, Identity, Storage};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;
use futures_util::FutureExt;
use openraft_rt::{AsyncRuntime, Watch};

use super::install::snapshot_of;
use super::lost_write::backup;
use super::model::{Model, history, large_history, stage};
use super::reads::Stored;
use super::world::{
    IDENTITY, Member, OPTIONS, disk_with, files_of, member_with, open, open_beside,
};

#[tokio::test]
async fn a_failed_sync_is_fatal_and_not_retried() {
    let history = history(&mut Rng(20), 20);
    let disk = TestDisk::new();
    let member = member_with(&disk, &history[..10]).await;
    disk.fail_sync_at(disk.syncs());
    stage(&member.storage, &history[10..]);
    assert!(matches!(member.storage.flush().await, Err(Error::Failed(_))));
    let Error::Failed(reason) = member.storage.failed().await else { panic!() };
    assert!(reason.contains(".seg"), "{reason}");
    assert!(reason.contains("the disk is broken"), "{reason}");
    let syncs = disk.syncs();
    assert!(matches!(member.storage.flush().await, Err(Error::Failed(_))));
    assert!(matches!(member.storage.fetch(vec![]).await, Err(Error::Failed(_))));
    assert!(matches!(member.storage.snapshot().await, Err(Error::Failed(_))));
    assert!(matches!(member.storage.install().await, Err(Error::Failed(_))));
    member.storage.room().await;
    member.storage.stop().await;
    assert_eq!(disk.syncs(), syncs);
    assert_eq!(member.storage.durable().as_ref(), Some(&history[9].last_applied));
    open(&disk.lose_power(&mut Rng(20))).await.unwrap().assert_recovered(&history[9]).await;
}

#[tokio::test]
async fn a_waiting_flush_fails_if_the_log_is_dropped() {
    let history = history(&mut Rng(21), 3);
    let member = open_beside(&TestDisk::new(), OPTIONS, None).await.unwrap();
    stage(&member.storage, &history);
    drop(member.log);
    assert!(matches!(member.storage.flush().await, Err(Error::Failed(_))));
}

#[tokio::test]
async fn an_empty_state_has_nothing_to_flush() {
    let member = open(&TestDisk::new()).await.unwrap();
    assert!(matches!(member.storage.flush().await, Err(Error::Empty)));
    assert!(matches!(member.storage.snapshot().await, Err(Error::Empty)));
    member.storage.stop().await;
    assert!(matches!(member.storage.flush().await, Err(Error::Stopped)));
    member.storage.stop().await;
}

/// Opens the file as the member `identity`, which must fail, and returns the error.
async fn open_as(disk: &TestDisk, identity: Identity) -> Error {
    let (_log, log_durable) = <TokioRuntime as AsyncRuntime>::Watch::channel(None);
    let disk = Arc::new(disk.clone());
    Storage::<TokioRuntime>::open(disk, identity, OPTIONS, log_durable).await.err().unwrap()
}

#[tokio::test]
async fn the_state_of_another_member_or_cluster_is_refused_and_left_alone() {
    let history = history(&mut Rng(22), 5);
    let disk = TestDisk::new();
    member_with(&disk, &history).await.storage.stop().await;
    let error = open_as(&disk, Identity { member_id: 9, ..IDENTITY }).await;
    assert_eq!(error.to_string(), "state.redb: belongs to member 11, this is member 9");
    let error = open_as(&disk, Identity { cluster_id: 9, ..IDENTITY }).await;
    assert_eq!(error.to_string(), "state.redb: belongs to cluster c1, not to cluster 9");
    let member = open(&disk).await.unwrap();
    assert_eq!(Model::of(&member.storage).await, history[4].after);
}

#[test]
fn a_file_that_is_no_database_is_refused_and_left_alone() {
    for bytes in [&b""[..], b"hello", &[0; 4096], &[7; 9000]] {
        let disk = TestDisk::new();
        disk.put("state.redb", bytes);
        let error = run(open_as(&disk, IDENTITY));
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
        assert!(error.to_string().starts_with("state.redb: "), "{error}");
        assert_eq!(disk.bytes("state.redb"), bytes);
    }
}

#[tokio::test]
async fn opening_removes_only_temporary_database_files() {
    let disk = TestDisk::new();
    for name in ["state.redb.new-3", "state.redb.new-", "state.redb.new-x", "other"] {
        disk.put(name, b"bytes");
    }
    let member = open(&disk).await.unwrap();
    assert_eq!(member.recovered.removed, ["state.redb.new-3"]);
    assert_eq!(disk.names(), ["other", "state.redb", "state.redb.new-", "state.redb.new-x"]);
}

#[test]
fn a_flipped_bit_is_noticed_or_harmless() {
    let history = history(&mut Rng(23), 40);
    let disk = TestDisk::new();
    run(async { member_with(&disk, &history).await.storage.stop().await });
    let files = files_of(&disk);
    let mut noticed = 0;
    let mut rng = Rng(23);
    for _ in 0..300 {
        let mut damaged = files.clone();
        let bytes = damaged.values_mut().nth(rng.below(files.len() as u64) as usize).unwrap();
        let at = rng.below(bytes.len() as u64) as usize;
        bytes[at] ^= 1 << rng.below(8);
        let disk = disk_with(&damaged);
        match run(async { open(&disk).await?.storage.replay(Model::default()).await }) {
            Ok(model) => assert_eq!(model, history[39].after),
            Err(_) => noticed += 1,
        }
    }
    assert!(noticed > 100, "{noticed}");
}

#[tokio::test]
async fn a_missing_row_is_fatal() {
    let history = history(&mut Rng(22), 10);
    let member = open(&TestDisk::new()).await.unwrap();
    stage(&member.storage, &history);
    let mut revisions: Vec<_> = history[9].after.rows.keys().copied().collect();
    assert_eq!(member.storage.fetch_all(revisions.clone()).await.unwrap(), history[9].after.rows);
    revisions.push(Revision { main: i64::MAX, sub: 0 });
    let error = member.storage.fetch_all(revisions).await.unwrap_err();
    assert!(error.to_string().contains("1 of"), "{error}");
    assert!(matches!(member.storage.flush().await, Err(Error::Failed(_))));
}

#[tokio::test]
async fn a_copy_that_lacks_a_file_is_refused_and_left_alone() {
    let disk = TestDisk::new();
    member_with(&disk, &history(&mut Rng(22), 40)).await.storage.stop().await;
    for name in disk.names() {
        let mut files = files_of(&disk);
        files.remove(&name);
        let copy = disk_with(&files);
        let error = open_as(&copy, IDENTITY).await.to_string();
        assert!(error.contains(&name) && error.contains("is missing"), "{error}");
        assert!(files_of(&copy) == files);
    }
}

const READS: [&str; 10] = [
    "fetch", "read", "values", "packed", "scan", "replay", "backup", "snapshot", "convert", "scrub",
];

async fn read_everything(member: &Member, way: &str, model: &Model) -> Result<(), Error> {
    let (storage, all) = (&member.storage, Vec::from_iter(model.rows.keys().copied()));
    match way {
        "fetch" => storage.fetch(all).await.map(drop),
        "read" => all.iter().try_for_each(|it| storage.read(*it).map(drop)),
        "values" => storage.values(all).await.map(drop),
        "packed" => storage.packed_values::<Stored>(all).await.map(drop),
        "scan" => storage.scan(all[0], Revision { main: 99, sub: 0 }, 99, 1 << 30).await.map(drop),
        "replay" => storage.replay(Model::default()).await.map(drop),
        "backup" => backup(member).await.map(drop),
        "convert" => storage.set_format(Format::Redb).await,
        "scrub" => storage.mend().await,
        _ => {
            let mut reader = storage.snapshot().await?;
            while reader.next_chunk(usize::MAX).await?.is_some() {}
            Ok(())
        }
    }
}

#[tokio::test]
async fn every_way_to_read_reports_a_damaged_block_and_ends_the_storage() {
    let (history, source) = (large_history(&mut Rng(24), 5), TestDisk::new());
    member_with(&source, &history).await.storage.stop().await;
    let segment = source.names().into_iter().find(|name| name.ends_with(".seg")).unwrap();
    for way in READS {
        let disk = disk_with(&files_of(&source));
        let member = open(&disk).await.unwrap();
        disk.open(&segment, false).unwrap().write_at(10_000, b"rot").unwrap();
        let error = read_everything(&member, way, &history[4].after).await.expect_err(way);
        assert!(error.to_string().contains(&format!("{segment}: damaged")), "{way}: {error}");
        assert!(member.storage.failed().now_or_never().is_some(), "{way}");
    }
}

#[tokio::test]
async fn a_stopped_or_failed_storage_refuses_all_work_and_leaves_the_disk_alone() {
    let history = large_history(&mut Rng(25), 8);
    for fails in [false, true] {
        let disk = TestDisk::new();
        let member = member_with(&disk, &history[..5]).await;
        let mut received = member.storage.install().await.unwrap();
        received.write(snapshot_of(&history, usize::MAX).await.concat().into()).await.unwrap();
        received.complete().await.unwrap();
        if fails {
            disk.fail_sync_at(disk.syncs());
            stage(&member.storage, &history[5..6]);
        }
        member.storage.stop().await;
        let operations = disk.operations();
        let mut errors =
            vec![received.finish().await.err(), member.storage.defragment().await.err()];
        for way in READS {
            errors.push(read_everything(&member, way, &history[4].after).await.err());
        }
        let is_refusal = |error: &Option<Error>| match error {
            Some(Error::Failed(_)) => fails,
            error => matches!(error, Some(Error::Stopped)) && !fails,
        };
        assert!(errors.iter().all(is_refusal), "{errors:?}");
        assert_eq!(disk.operations(), operations);
    }
}
