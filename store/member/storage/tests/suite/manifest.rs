//! Tests damage in every byte of the manifest.

use detcd_storage::{Error, STATE_FILE};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;

use super::model::history;
use super::world::{disk_with, files_of, open};

#[tokio::test]
async fn a_flipped_bit_is_refused_or_repaired_but_never_undoes_the_last_commit() {
    let (history, source) = (history(&mut Rng(81), 8), TestDisk::new());
    let member = open(&source).await.unwrap();
    for steps in history[..6].chunks(2) {
        member.commit(steps).await;
    }
    let files = files_of(&source);
    let len = files[STATE_FILE].len();
    for place in 0..len {
        let mut flipped = files.clone();
        flipped.get_mut(STATE_FILE).unwrap()[place] ^= 1 << (place % 8);
        let disk = disk_with(&flipped);
        match open(&disk).await {
            Ok(member) => {
                member.assert_recovered(&history[5]).await;
                // This commit drops the header's copy of the last record.
                member.commit(&history[6..]).await;
                open(&disk).await.unwrap().assert_recovered(&history[7]).await;
            }
            Err(error) => {
                assert!(matches!(error, Error::Damaged { .. }), "byte {place}: {error}");
                assert!(place < len - 1, "the header's copy does not repair the last record");
                assert!(files_of(&disk) == flipped, "byte {place}");
            }
        }
    }
}
