//! Tests lost writes: the disk reports success, but keeps the old data.
//!
//! A stale value still matches its per-value checksum, and redb does not verify its page checksums. At startup, the
//! checksum of the whole database detects the lost write. Later, the page checksums in memory detect it.

use detcd_machine::Revision;
use detcd_runtime::Disk;
use detcd_storage::ChunkSize;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;

use super::model::{Model, Step, history, stage, steps_to};
use super::world::{Member, OPTIONS, open, open_beside};

const FILE: &str = "state.redb";
const PAGE: usize = 4_096;

/// Commits a history, `steps` steps at a time. Returns the file before and after each commit.
fn commits(history: &[Step], steps: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
    let disk = TestDisk::new();
    run(async {
        let member = open(&disk).await.unwrap();
        let mut commits = Vec::new();
        for steps in history.chunks(steps) {
            let before = disk.bytes(FILE);
            member.commit(steps).await;
            commits.push((before, disk.bytes(FILE)));
        }
        std::mem::forget(member.storage);
        commits
    })
}

/// For each page that a commit changed, returns the file as if the write of this page had been lost.
fn without_a_page<'a>(before: &'a [u8], after: &'a [u8]) -> impl Iterator<Item = Vec<u8>> + 'a {
    let page = |bytes: &[u8], at: usize| {
        let mut page = bytes.get(at..(at + PAGE).min(bytes.len())).unwrap_or_default().to_vec();
        page.resize(PAGE, 0);
        page
    };
    (0..after.len() / PAGE).map(|number| number * PAGE).filter_map(move |at| {
        let old = page(before, at);
        let mut lost = after.to_vec();
        lost[at..at + PAGE].copy_from_slice(&old);
        (old != page(after, at)).then_some(lost)
    })
}

/// Whether the storage detects the damage in this file. If it does not, asserts that the damage is harmless: the file
/// holds exactly the state after some step of `history`.
async fn is_noticed(file: &[u8], history: &[Step]) -> bool {
    let disk = TestDisk::new();
    disk.put(FILE, file);
    let Ok(member) = open(&disk).await else { return true };
    let found = member.storage.replay(Model::default()).await;
    assert_eq!(
        reads_through(&member).await,
        found.is_ok(),
        "a backup and a restart must detect the same damage"
    );
    // Closing the database would write to the damaged file, and redb may then abort.
    std::mem::forget(member.storage);
    let Ok(model) = found else { return true };
    steps_to(history, member.recovered.mark.as_ref(), &model);
    false
}

/// Whether all rows can be read in the way that a backup reads them.
async fn reads_through(member: &Member) -> bool {
    let Ok(mut pinned) = member.storage.pinned::<Vec<_>>().await else { return false };
    loop {
        match pinned.rows(ChunkSize { rows: 16, bytes: usize::MAX }).await {
            Ok(None) => return true,
            Ok(Some(_)) => {}
            Err(_) => return false,
        }
    }
}

#[test]
fn a_page_that_was_not_written_is_noticed_or_harmless() {
    let (mut noticed, mut harmless) = (0, 0);
    for seed in 60..63 {
        let history = history(&mut Rng(seed), 120);
        // Skips the first two commits. They overwrite hardly any data, so a lost write would change little.
        for (before, after) in commits(&history, 8).iter().skip(2) {
            for file in without_a_page(before, after) {
                match run(is_noticed(&file, &history)) {
                    true => noticed += 1,
                    false => harmless += 1,
                }
            }
        }
    }
    assert!(noticed > harmless && harmless > 0, "{noticed} were noticed, {harmless} are harmless");
}

/// Commits `history`, and undoes the write of the last commit's changed page number `lost` while the storage is open.
/// Returns whether a scan fails afterwards; `None` if the commit changed fewer pages.
async fn scan_fails(history: &[Step], lost: usize) -> Option<bool> {
    let (disk, mut options) = (TestDisk::new(), OPTIONS);
    options.sizes.page_cache_bytes = 0;
    let storage = open_beside(&disk, options, Some(u64::MAX)).await.unwrap().storage;
    let mut before = Vec::new();
    for steps in history.chunks(4) {
        before = disk.bytes(FILE);
        stage(&storage, steps);
        storage.flush().await.unwrap();
    }
    let end = Revision { main: i64::MAX, sub: 0 };
    let scan = || storage.scan(Revision::default(), end, usize::MAX, usize::MAX);
    let expected = scan().await.unwrap();
    let file = without_a_page(&before, &disk.bytes(FILE)).nth(lost)?;
    disk.open(FILE, false).unwrap().write_at(0, &file).unwrap();
    let scanned =
        scan().await.map(|rows| assert!(rows == expected, "the scan returned other rows"));
    std::mem::forget(storage);
    Some(scanned.is_err())
}

#[test]
fn an_open_storage_never_returns_the_rows_of_a_stale_page() {
    for seed in 60..66 {
        let history = history(&mut Rng(seed), 60);
        let outcomes: Vec<bool> = (0..).map_while(|lost| run(scan_fails(&history, lost))).collect();
        assert!(outcomes.contains(&true), "seed {seed}: no scan noticed a lost write");
    }
}
