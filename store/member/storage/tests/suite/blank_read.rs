//! Tests a commit in format 1 during which one disk read returns only zeros. redb panics on such a page. The storage
//! must return an error and avoid a second panic during unwinding, which would abort the process.

use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;

use super::model::{history, stage};
use super::world::{OPTIONS, open_beside};

#[test]
fn a_blank_page_in_any_read_of_a_commit_does_not_abort_the_process() {
    let history = history(&mut Rng(1), 60);
    let mut options = OPTIONS;
    options.sizes.page_cache_bytes = 0;
    let commit = async |reads| {
        let disk = TestDisk::new();
        let member = open_beside(&disk, options, Some(u64::MAX)).await.unwrap();
        member.commit(&history[..50]).await;
        member.storage.set_format(detcd_storage::Format::Redb).await.unwrap();
        disk.blank_read_after(reads);
        stage(&member.storage, &history[50..]);
        let flushed = member.storage.flush().await;
        let is_spared = disk.cancel_blank_read();
        member.storage.stop().await;
        (!is_spared).then_some(flushed)
    };
    let failed = (0..).map_while(|reads| run(commit(reads))).filter(Result::is_err).count();
    assert!(failed > 5, "only {failed} commits noticed the damage");
}
