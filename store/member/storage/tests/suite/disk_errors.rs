//! Repeats each kind of work with an error in another disk operation, and then cuts the power.

use detcd_machine::{Change, MetaKey};
use detcd_storage::{Error, StateBuilder};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use futures_util::FutureExt;

use super::install::{install, snapshot_of};
use super::model::{Model, Step, history, stage};
use super::world::{IDENTITY, disk_with, files_of, member_with, open};

/// A power loss keeps a random part of the unsynced data, so each error gets this many of them.
const POWER_LOSSES: u64 = 8;
/// The disk has these steps before the work.
const OLD_STEPS: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Build,
    Open,
    Commit,
    Stop,
    Defragment,
    Install,
}

fn build(disk: &TestDisk, Step { last_applied, after, .. }: &Step) -> Result<(), Error> {
    let mut builder = StateBuilder::new(disk, IDENTITY)?;
    builder.meta(after.meta.clone());
    after.rows.iter().try_for_each(|(revision, row)| builder.row(*revision, row.into()))?;
    builder.finish(last_applied)
}

/// Fails the work's operation `failing`. Returns whether the work has reached that operation, and its result.
async fn perform(
    work: Work,
    disk: &TestDisk,
    steps: &[Step],
    failing: u64,
) -> (bool, Result<(), Error>) {
    if let Work::Build | Work::Open = work {
        disk.fail_at(failing);
        let result = match work {
            Work::Build => build(disk, &steps[steps.len() - 1]),
            _ => open(disk).await.map(drop),
        };
        return (disk.operations() > failing, result);
    }
    let member = open(disk).await.unwrap();
    let (storage, failing) = (&member.storage, disk.operations() + failing);
    disk.fail_at(failing);
    if let Work::Commit | Work::Stop = work {
        stage(storage, &steps[OLD_STEPS..]);
    }
    let result = match work {
        Work::Commit => storage.flush().await.map(drop),
        Work::Defragment => storage.defragment().await,
        Work::Install => install(storage, snapshot_of(steps, 5_000).await).await.map(drop),
        _ => Ok(()),
    };
    storage.stop().await;
    let failure = storage.failed().now_or_never();
    assert!(result.is_ok() || failure.is_some(), "the storage works on after {result:?}");
    (disk.operations() > failing, result.and(failure.map_or(Ok(()), Err)))
}

#[tokio::test]
async fn an_error_in_any_operation_is_reported_and_leaves_the_old_or_the_new_state() {
    let mut steps = history(&mut Rng(80), OLD_STEPS + 6);
    // The manifest's header has no room for a copy of this record.
    let (key, value) = (MetaKey::Member(9), bytes::Bytes::from(vec![1; 2_000]));
    let last = steps.last_mut().unwrap();
    last.after.meta.insert(key.clone(), value.clone());
    last.changes.push(Change::SetMeta { key, value });
    let source = TestDisk::new();
    let member = member_with(&source, &steps[..OLD_STEPS / 2]).await;
    member.commit(&steps[OLD_STEPS / 2..OLD_STEPS]).await;
    member.storage.stop().await;
    source.put("state.redb.new-7", b"a leftover");
    let (files, empty) = (files_of(&source), Model::default());
    let (before, after) = (&steps[OLD_STEPS - 1].after, &steps[steps.len() - 1].after);

    for (work, old, new) in [
        (Work::Build, &empty, after),
        (Work::Open, before, before),
        (Work::Commit, before, after),
        (Work::Stop, before, after),
        (Work::Defragment, before, before),
        (Work::Install, before, after),
    ] {
        for attempt in 0.. {
            let failing = attempt / POWER_LOSSES;
            let disk = if work == Work::Build { TestDisk::new() } else { disk_with(&files) };
            let (has_struck, result) = perform(work, &disk, &steps, failing).await;
            let case = format!("{work:?} with an error in operation {failing} gives {result:?}");
            assert_eq!(result.is_err(), has_struck, "{case}");
            // An operator would replace a member whose files are called damaged.
            assert!(!case.to_lowercase().contains("damaged"), "{case}");
            let member = open(&disk.lose_power(&mut Rng(attempt))).await.expect(&case);
            let found = Model::of(&member.storage).await;
            assert!(found == *new || (has_struck && found == *old), "{case}");
            if !has_struck && (attempt + 1) % POWER_LOSSES == 0 {
                assert!(failing > 3, "{case}");
                break;
            }
        }
    }
}
