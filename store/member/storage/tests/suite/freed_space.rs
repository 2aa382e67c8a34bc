//! Tests that removed rows give their space back without a defragmentation.

use std::time::Duration;

use detcd_machine::Change;
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::Options;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use openraft_rt::AsyncRuntime;

use super::model::{Model, large_history};
use super::world::{OPTIONS, open, open_beside};

#[tokio::test]
async fn the_files_shrink_to_the_live_rows_and_small_files_are_merged() {
    let (history, disk, mut rng) = (large_history(&mut Rng(1), 600), TestDisk::new(), Rng(2));
    let options = Options { flush_interval: Duration::ZERO, ..OPTIONS };
    let member = open_beside(&disk, options, Some(u64::MAX)).await.unwrap();
    member.commit(&history).await;
    let (storage, mut model) = (&member.storage, history[599].after.clone());
    let files = disk.names().len();
    while model.rows.len() > 30 {
        let removed = model.rows.extract_if(.., |_, _| rng.below(4) == 0);
        let changes = removed.map(|(revision, _)| Change::Remove { revision }).collect();
        storage.stage(storage.durable().unwrap(), changes);
        storage.flush().await.unwrap();
        let shrinking = async {
            while storage.size().0 > storage.used_bytes() * 13 / 10 {
                TokioRuntime::sleep(Duration::from_millis(1)).await;
            }
        };
        TokioRuntime::timeout(Duration::from_secs(120), shrinking).await.unwrap();
    }
    storage.stop().await;
    member.assert_tidy(&disk);
    assert!(disk.names().len() < files / 2, "{files} files became {:?}", disk.names());
    assert!(Model::of(&open(&disk).await.unwrap().storage).await == model);
}
