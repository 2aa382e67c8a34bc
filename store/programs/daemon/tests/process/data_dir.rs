//! Tests data directories that another program, or the same member with other flags, has written.

use std::fs;
use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;

use super::connections::refused_with;
use super::daemon::{Cluster, Member, Scratch};
use super::load::{self, Client};
use super::typed::{connected, launch};
use super::{BINARY, typed::Typed};

/// The files of a single member, as created by `etcdutl snapshot restore` of etcd 3.7.4.
const DATABASE: &[u8] = include_bytes!("etcd-restored/db");
const LOG: &[u8] = include_bytes!("etcd-restored/log");
const LOG_NAME: &str = "0000000000000000-0000000000000000.wal";
const FIRST_LOG: &str = "wal-0000000000000001-0000000000000000.log";

fn write(directory: &Path, name: &str, bytes: &[u8]) {
    fs::create_dir_all(directory).unwrap();
    fs::write(directory.join(name), bytes).unwrap();
}

/// A member whose directory has the files of etcd.
pub(super) fn after_etcd() -> Member {
    let member = Member::alone(BINARY.as_ref());
    write(&member.data_dir.join("member/snap"), "db", DATABASE);
    write(&member.data_dir.join("member/wal"), LOG_NAME, LOG);
    member
}

/// Asserts that the member has the last value of the key `greeting` and accepts writes, also after a restart.
async fn serves_greeting(member: &Member, value: &str, revision: i64) {
    for restart in 0..2 {
        let mut client = launch(member).await;
        let row = client.get("greeting", 0).await.unwrap().unwrap();
        assert_eq!((row.value.as_str(), row.revision), (value, revision));
        assert_eq!(client.put("later", "x").await.unwrap(), revision + 1 + restart);
        member.stop().await;
    }
}

#[tokio::test]
async fn an_etcd_directory_is_taken_over_and_its_files_stay() {
    let member = after_etcd();
    let folder = member.data_dir.join("member");
    serves_greeting(&member, "hello 4", 6).await;
    assert_eq!(fs::read(folder.join("etcd/snap/db")).unwrap(), DATABASE);
    assert_eq!(fs::read(folder.join("etcd/wal").join(LOG_NAME)).unwrap(), LOG);
    assert!(is_marked(&folder));
}

/// detcd wrote these files before its stored vote had a flag for a known leader.
#[tokio::test]
async fn the_directory_of_an_earlier_detcd_is_opened() {
    opens(&[
        ("state.redb", include_bytes!("earlier-detcd/state.redb.gz")),
        (FIRST_LOG, include_bytes!("earlier-detcd/log.gz")),
    ])
    .await;
}

#[tokio::test]
async fn a_directory_of_data_format_2_is_opened() {
    opens(&[
        ("state.redb", include_bytes!("format-2/manifest.gz")),
        ("state-0000000002.seg", include_bytes!("format-2/segment.gz")),
        (FIRST_LOG, include_bytes!("format-2/log.gz")),
    ])
    .await;
}

async fn opens(files: &[(&str, &[u8])]) {
    let member = Member::alone(BINARY.as_ref());
    for &(name, packed) in files {
        let mut bytes = Vec::new();
        GzDecoder::new(packed).read_to_end(&mut bytes).unwrap();
        write(&member.data_dir.join("member"), name, &bytes);
    }
    serves_greeting(&member, "hello 2", 3).await;
}

/// Whether supervisors find what they look for, and neither etcd nor a backup job can use it.
pub(super) fn is_marked(folder: &Path) -> bool {
    let database = folder.join("snap/db");
    let is_special = database.exists() && fs::File::open(database).is_err();
    is_special && folder.join("wal").is_dir() && folder.join("snap/.touch").is_dir()
}

#[tokio::test]
async fn new_and_existing_directories_are_marked_as_used() {
    let member = Member::alone(BINARY.as_ref());
    let folder = member.data_dir.join("member");
    for (revision, etcd_ran_by_mistake) in (2..).zip([false, true, false]) {
        assert_eq!(launch(&member).await.put("k", "v").await.unwrap(), revision);
        member.stop().await;
        assert!(is_marked(&folder));
        // Earlier releases made no marks.
        fs::remove_dir_all(folder.join("snap")).unwrap();
        fs::remove_dir_all(folder.join("wal")).unwrap();
        if etcd_ran_by_mistake {
            write(&folder.join("snap"), "db", DATABASE);
            let database = fs::File::options().write(true).open(folder.join("snap/db")).unwrap();
            database.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
    }
    assert_eq!(fs::read(folder.join("etcd-unused-1/snap/db")).unwrap(), DATABASE);
}

#[tokio::test]
async fn takeover_needs_wal_dir_if_etcds_wal_is_elsewhere() {
    let scratch = Scratch::new();
    let mut member = Member::alone(BINARY.as_ref());
    let (folder, elsewhere) = (member.data_dir.join("member"), scratch.path().join("wal"));
    write(&folder.join("snap"), "db", DATABASE);
    write(&elsewhere, LOG_NAME, LOG);
    refused_with(&member, "set --wal-dir as for etcd").await;
    assert_eq!(fs::read(folder.join("snap/db")).unwrap(), DATABASE);
    member.flags.push(format!("--wal-dir={}", elsewhere.display()));
    serves_greeting(&member, "hello 4", 6).await;
    assert_eq!(fs::read(elsewhere.join(LOG_NAME)).unwrap(), LOG);
}

#[tokio::test]
async fn f3_the_wal_is_in_wal_dir_and_a_wrong_wal_dir_prevents_startup() {
    let scratch = Scratch::new();
    let mut member = Member::alone(BINARY.as_ref());
    let wal_dir = scratch.path().join("fast/wal");
    let flag = format!("--wal-dir={}", wal_dir.display());
    member.flags.push(flag.clone());
    launch(&member).await.put("k", "v").await.unwrap();
    member.stop().await;
    let has_log = |directory: &Path| {
        let mut entries = fs::read_dir(directory).unwrap();
        entries.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("wal-"))
    };
    let folder = member.data_dir.join("member");
    assert!(has_log(&wal_dir) && !has_log(&folder));

    member.flags.clear();
    refused_with(&member, "set it again").await;
    member.flags.push(format!("--wal-dir={}", scratch.path().join("typo").display()));
    refused_with(&member, "correct --wal-dir").await;

    member.flags = vec![flag];
    assert!(launch(&member).await.get("k", 0).await.unwrap().is_some());
    member.stop().await;

    // With `--wal-dir`, the member must refuse to start while its log is still in the data
    // directory.
    for entry in fs::read_dir(&wal_dir).unwrap() {
        let entry = entry.unwrap();
        fs::rename(entry.path(), folder.join(entry.file_name())).unwrap();
    }
    refused_with(&member, "first move the files wal-* there").await;
    member.flags.clear();
    assert!(launch(&member).await.get("k", 0).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn k9_force_new_cluster_keeps_the_data_in_a_single_member_cluster() {
    let mut cluster = Cluster::start(BINARY.as_ref(), 3);
    let leader = load::leader::<Typed>(&cluster).await.client_port;
    let mut client = connected(&cluster.members[0]).await;
    // Otherwise the other two could commit the put before the survivor has written it.
    let follower = if cluster.members[1].client_port == leader { 2 } else { 1 };
    cluster.members.remove(follower).kill();
    let revision = client.put("k", "v").await.unwrap();
    cluster.members.iter().for_each(Member::kill);
    cluster.members.truncate(1);
    let member = &mut cluster.members[0];
    member.flags.push("--force-new-cluster".to_owned());
    for _ in 0..2 {
        let mut client = launch(member).await;
        let row = client.get("k", 0).await.unwrap().unwrap();
        assert_eq!((row.value.as_str(), row.revision), ("v", revision));
        client.put("later", "x").await.unwrap();
        member.stop().await;
        // After a restart without `--force-new-cluster`, the cluster must still have only this
        // member.
        member.flags.retain(|flag| flag != "--force-new-cluster");
    }
}
