//! Tests lost writes: the disk reports success, but keeps the old data.

use detcd_runtime::Disk;
use detcd_storage::{ChunkSize, Error};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;

use super::model::{Model, history, steps_to};
use super::world::{Files, Member, disk_with, files_of, open};

const SECTOR: usize = 512;

/// For each sector that a commit changed, returns the file's name and content as if that write had been lost.
fn without_a_sector(before: &Files, after: &Files) -> Vec<(String, Vec<u8>)> {
    let mut cases = Vec::new();
    for (name, new) in after {
        let mut old = before.get(name).cloned().unwrap_or_default();
        old.resize(new.len(), 0);
        for (number, sector) in old.chunks(SECTOR).enumerate() {
            let mut lost = new.clone();
            lost[number * SECTOR..][..sector.len()].copy_from_slice(sector);
            cases.extend((lost != *new).then(|| (name.clone(), lost)));
        }
    }
    cases
}

/// Reads the state in the way that a backup does.
pub(crate) async fn backup(member: &Member) -> Result<Model, Error> {
    let mut pinned = member.storage.pinned::<Vec<_>>().await?;
    let mut model = Model { meta: pinned.meta().iter().cloned().collect(), ..Model::default() };
    while let Some(rows) = pinned.rows(ChunkSize { rows: 16, bytes: usize::MAX }).await? {
        model.rows.extend(rows);
    }
    Ok(model)
}

#[tokio::test]
async fn a_sector_that_was_not_written_is_noticed_or_harmless() {
    let (mut noticed, mut harmless) = (0, 0);
    for seed in 60..63 {
        let (history, disk) = (history(&mut Rng(seed), 120), TestDisk::new());
        let member = open(&disk).await.unwrap();
        for steps in history.chunks(8) {
            let before = files_of(&disk);
            member.commit(steps).await;
            let after = files_of(&disk);
            for (name, lost) in without_a_sector(&before, &after) {
                let copy = disk_with(&after);
                let running = open(&copy).await.unwrap();
                copy.open(&name, false).unwrap().write_at(0, &lost).unwrap();
                assert!(backup(&running).await.ok().is_none_or(|it| it == steps[7].after));
                running.storage.stop().await;

                let restarted = async {
                    let member = open(&copy).await?;
                    backup(&member).await.map(|found| (member.recovered.mark, found))
                };
                if let Ok((last_applied, found)) = restarted.await {
                    steps_to(&history, last_applied.as_ref(), &found);
                    harmless += 1;
                } else {
                    noticed += 1;
                }
            }
        }
    }
    assert!(noticed > harmless && harmless > 0, "{noticed} were noticed, {harmless} are harmless");
}
