//! Commands for snapshot files: same output as etcdutl 3.6, and a complete restore.

#![expect(clippy::disallowed_methods, reason = "the tool under test works on real files")]

use std::path::{Path, PathBuf};

use detcd_ctl::offline::{self, cli::Cli};
use tempfile::TempDir;

use crate::member::{self, start};

/// A snapshot saved by etcd 3.6.14.
pub(crate) const SNAPSHOT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../common/bolt/tests/etcd-3.6.14.db");

async fn run(arguments: &[&str]) -> Result<String, String> {
    match offline::run(&Cli::from_arguments(arguments).unwrap()).await {
        Ok(text) => Ok(String::from_utf8(text).unwrap()),
        Err(failure) => Err(failure.text.unwrap_or_default()),
    }
}

/// A temporary folder, and paths in it that do not exist yet.
fn paths<const N: usize>(names: [&str; N]) -> (TempDir, [PathBuf; N]) {
    let folder = TempDir::new().unwrap();
    let paths = names.map(|name| folder.path().join(name));
    (folder, paths)
}

pub(crate) async fn restore(file: &str, to: &Path, more: &[&str]) -> Result<String, String> {
    run(&[&["snapshot", "restore", file, "--data-dir", to.to_str().unwrap()], more].concat()).await
}

/// Covers `snapshot status` (C53) and `hashkv` (C54).
#[tokio::test]
async fn snapshot_status_and_hashkv_match_etcdutl() {
    let status = async |format| run(&["snapshot", "status", SNAPSHOT, "-w", format]).await.unwrap();
    assert_eq!(status("simple").await, "2dd4a426, 207, 93, 262 kB, 3.6.0\n");
    assert_eq!(
        status("json").await,
        "{\"hash\":768910374,\"revision\":207,\"totalKey\":93,\"totalSize\":262144,\
         \"version\":\"3.6.0\"}\n"
    );
    assert_eq!(run(&["hashkv", SNAPSHOT]).await.unwrap(), "95253320, 207, 100\n");
    // detcdctl has the same command (C36).
    let printed = member::output("unused", &["snapshot", "status", SNAPSHOT]).await.unwrap();
    assert_eq!(printed, "2dd4a426, 207, 93, 262 kB, 3.6.0\n");
}

#[tokio::test]
async fn the_directory_of_a_crashed_member_is_restored_with_the_writes_in_its_log() {
    let (_folder, [source, copy, to, to_from_file]) =
        paths(["source", "copy", "from-directory", "from-file"]);
    restore(SNAPSHOT, &source, &[]).await.unwrap();
    assert!(source.join("member/snap/db").exists() && source.join("member/wal").is_dir());
    let database = std::fs::read(source.join("member/state.redb")).unwrap();
    let member = start(&source).await;
    member::output(&member.client_addresses()[0], &["put", "last", "write"]).await.unwrap();
    let refused = restore(source.to_str().unwrap(), &to, &[]).await.unwrap_err();
    assert!(refused.contains("the member is running") && !to.exists(), "{refused}");
    detcd_embed::stop(member).await;

    // As after a crash, the database lacks the last write.
    let file = copy.join("state.redb");
    std::fs::create_dir_all(&copy).unwrap();
    for entry in std::fs::read_dir(source.join("member")).unwrap().map(Result::unwrap) {
        if entry.path().is_file() {
            std::fs::copy(entry.path(), copy.join(entry.file_name())).unwrap();
        }
    }
    std::fs::write(&file, &database).unwrap();
    restore(copy.to_str().unwrap(), &to, &[]).await.unwrap();
    assert!(std::fs::read(&file).unwrap() == database, "the source has changed");
    let refused = restore(file.to_str().unwrap(), &to_from_file, &[]).await.unwrap_err();
    assert!(refused.contains("--skip-hash-check"), "{refused}");
    restore(file.to_str().unwrap(), &to_from_file, &["--skip-hash-check"]).await.unwrap();
    for (restored, revision) in [(&to, 208), (&to_from_file, 207)] {
        let member = start(restored).await;
        assert_eq!(member.replica().header().revision, revision);
        assert_eq!(
            member.replica().maintenance().hash_at(207).await.unwrap().hash.hash,
            95_253_320
        );
        detcd_embed::stop(member).await;
    }
}

#[tokio::test]
async fn restore_bumps_the_revision_and_marks_it_compacted() {
    let (_folder, [to]) = paths(["to"]);
    let refused = restore(SNAPSHOT, &to, &["--bump-revision", "1000"]).await.unwrap_err();
    assert_eq!(refused, "--mark-compacted required if --revision-bump > 0");
    restore(SNAPSHOT, &to, &["--bump-revision", "1000", "--mark-compacted"]).await.unwrap();
    let member = start(&to).await;
    member.replica().read_barrier().await.unwrap();
    member.replica().state().with_machine(|machine| {
        assert_eq!((machine.revision(), machine.compact_revision()), (1207, 1207));
    });
}

#[tokio::test]
async fn damaged_files_are_refused_and_nothing_is_left_behind() {
    let (_folder, [file, to, logs]) = paths(["file.db", "to", "logs"]);
    let whole = std::fs::read(SNAPSHOT).unwrap();
    let damaged = |at: usize| {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        bytes
    };
    for (bytes, flags, text) in [
        (whole[..100_000].to_vec(), &[][..], "snapshot missing hash but --skip-hash-check=false"),
        (whole[..100_000].to_vec(), &["--skip-hash-check"], "lies behind the end of the file"),
        (damaged(4096 * 20), &[], "expected sha256 ["),
        (damaged(6 * 4096 + 8), &["--skip-hash-check"], "page "),
        (vec![7; 4096], &["--skip-hash-check"], "invalid database"),
    ] {
        std::fs::write(&file, bytes).unwrap();
        let refused = restore(file.to_str().unwrap(), &to, flags).await.unwrap_err();
        assert!(refused.contains(text), "{refused}");
        assert!(!to.exists());
    }

    std::fs::write(&file, damaged(4096 * 20)).unwrap();
    std::fs::create_dir(&to).unwrap();
    let wal_dir = logs.join("wal");
    let flags = ["--wal-dir", wal_dir.to_str().unwrap()];
    let refused = restore(file.to_str().unwrap(), &to, &flags).await.unwrap_err();
    assert!(refused.contains("expected sha256"), "{refused}");
    assert_eq!(std::fs::read_dir(&to).unwrap().count(), 0, "the user's folder stays, and is empty");
    assert!(!logs.exists());
    restore(SNAPSHOT, &to, &flags).await.unwrap();
}

#[tokio::test]
async fn a_restore_can_be_repeated_after_the_wal_dir_could_not_be_created() {
    let (_folder, [dangling, to]) = paths(["link", "to"]);
    std::os::unix::fs::symlink("nowhere", &dangling).unwrap();
    let flags = ["--wal-dir", dangling.to_str().unwrap()];
    let refused = restore(SNAPSHOT, &to, &flags).await.unwrap_err();
    assert!(refused.contains("cannot make") && refused.contains("--wal-dir"), "{refused}");
    restore(SNAPSHOT, &to, &[]).await.unwrap();
}

#[tokio::test]
async fn a_refused_restore_keeps_data_that_it_finds_only_after_locking() {
    let (_folder, [to, detour]) = paths(["to", "missing/../to"]);
    restore(SNAPSHOT, &to, &[]).await.unwrap();
    let database = || std::fs::read(to.join("member/state.redb")).unwrap();
    let before = database();
    // This path leads to the data only after the restore has created `missing`.
    let refused = restore(SNAPSHOT, &detour, &[]).await.unwrap_err();
    assert!(refused.ends_with("is not empty"), "{refused}");
    assert!(database() == before);
}

/// Covers `defrag` (C55) and `migrate` (C56).
#[tokio::test]
async fn a_stopped_member_is_defragmented() {
    let (_folder, [to]) = paths(["to"]);
    let path = to.to_str().unwrap();
    restore(SNAPSHOT, &to, &[]).await.unwrap();
    let member = start(&to).await;
    let endpoint = member.client_addresses()[0].clone();
    let large = "v".repeat(1 << 20);
    for key in ["a", "b", "c"] {
        member::ctl(&endpoint, &["put", key, &large], &mut |_| ()).await.unwrap();
    }
    member::ctl(&endpoint, &["del", "a", "--from-key"], &mut |_| ()).await.unwrap();
    let revision = member.replica().state().with_machine(|machine| machine.revision()).to_string();
    let compact = ["compaction", &revision, "--physical"];
    member::ctl(&endpoint, &compact, &mut |_| ()).await.unwrap();
    let hash = member.replica().maintenance().hash_at(0).await.unwrap().hash.hash;

    let used = run(&["defrag", "--data-dir", path, "--timeout", "1ms"]).await.unwrap_err();
    assert!(used.contains("a member uses the data directory"), "{used}");
    detcd_embed::stop(member).await;
    let size = || -> u64 {
        let files = std::fs::read_dir(to.join("member")).unwrap().map(Result::unwrap);
        let own = files.filter(|file| detcd_storage::owns(&file.file_name().to_string_lossy()));
        own.map(|file| file.metadata().unwrap().len()).sum()
    };
    let before = size();
    run(&["defrag", "--data-dir", path]).await.unwrap();
    assert!(size() < before, "{} instead of less than {before} bytes", size());
    run(&["migrate", "--data-dir", path, "--target-version", "3.6"]).await.unwrap();
    for (format, magic) in [("1", &b"redb"[..]), ("1", b"redb"), ("2", b"detcd-db"), ("1", b"redb")]
    {
        run(&["migrate", "--data-dir", path, "--data-format", format]).await.unwrap();
        assert!(std::fs::read(to.join("member/state.redb")).unwrap().starts_with(magic));
    }
    let newer = ["migrate", "--data-dir", path, "--target-version", "3.9"];
    let refused = run(&newer).await.unwrap_err();
    assert_eq!(refused, "cannot create migration plan: version \"3.8.0\" is not supported");
    let refused =
        run(&["migrate", "--data-dir", path, "--target-version", "4.0"]).await.unwrap_err();
    assert!(refused.ends_with(": changing major storage version is not supported"), "{refused}");

    let member = start(&to).await;
    member.replica().read_barrier().await.unwrap();
    assert_eq!(member.replica().maintenance().hash_at(0).await.unwrap().hash.hash, hash);
    detcd_embed::stop(member).await;
    std::fs::remove_dir_all(&to).unwrap();
    let missing = run(&["defrag", "--data-dir", path]).await.unwrap_err();
    assert!(missing.contains("no such file or directory") && !to.exists(), "{missing}");
}

#[tokio::test]
async fn completion_scripts_name_every_command() {
    for shell in ["bash", "zsh", "fish", "powershell"] {
        let script = run(&["completion", shell]).await.unwrap();
        assert!(["snapshot", "hashkv", "defrag"].iter().all(|name| script.contains(name)));
    }
}

#[tokio::test]
async fn the_log_may_have_its_own_directory() {
    let (_folder, [data, wal, other]) = paths(["data", "wal", "other"]);
    let flag = format!("--wal-dir={}", wal.display());
    restore(SNAPSHOT, &data, &[&flag]).await.unwrap();
    let taken = restore(SNAPSHOT, &other, &[&flag]).await.unwrap_err();
    assert_eq!(taken, format!("wal-dir {wal:?} not empty or could not be read"));
    let defrag =
        async |flag: &str| run(&["defrag", "--data-dir", data.to_str().unwrap(), flag]).await;
    defrag(&flag).await.unwrap();
    assert!(defrag("--wal-dir=").await.unwrap_err().contains("--wal-dir names its directory"));
    let mistyped = defrag(&format!("--wal-dir={}", other.display())).await.unwrap_err();
    assert!(mistyped.contains("is not a directory") && !other.exists(), "{mistyped}");
}
