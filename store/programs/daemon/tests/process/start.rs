//! Tests how a member starts, and when it refuses to start. A refusal must have a clear message and change no files.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use detcd_node::config::Config;
use detcd_node::runtime::tokio::DirectoryDisk;

use super::connections::{member, refused, refused_with};
use super::daemon::{Cluster, Member, Scratch, eventually, until_free};
use super::load::{self, Client};
use super::typed::{connected, launch};
use super::{BINARY, typed::Typed};

/// The member's files with their contents.
fn files(member: &Member) -> BTreeMap<PathBuf, Vec<u8>> {
    let listed = fs::read_dir(member.data_dir.join("member")).unwrap();
    listed
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

fn segments(member: &Member) -> Vec<PathBuf> {
    let is_segment = |path: &PathBuf| name_of(path).starts_with("wal-0");
    files(member).into_keys().filter(is_segment).collect()
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap().to_string_lossy().into_owned()
}

/// Starts the member, puts `writes` keys, and kills it.
async fn run_and_kill(member: &Member, writes: usize) {
    let mut client = launch(member).await;
    for number in 0..writes {
        client.put(&format!("k{number}"), "some value").await.unwrap();
    }
    member.kill();
}

/// Makes the member write several log segments. It runs inside the test process, so that it can use
/// a smaller segment size than the daemon.
async fn fill_segments(member: &Member) {
    let directory = member.data_dir.join("member");
    let config = Config {
        name: member.name.clone(),
        listen_client_urls: vec![member.client_url()],
        advertise_client_urls: vec![member.client_url()],
        listen_peer_urls: vec![member.peer_url()],
        initial_advertise_peer_urls: vec![member.peer_url()],
        wal_segment_bytes: 4096,
        ..Config::default()
    };
    let disk = Arc::new(DirectoryDisk::open(&directory).unwrap().with_etcd_marks());
    let node = detcd_embed::start_on(config, disk).await.unwrap();
    let mut client = connected(member).await;
    for number in 0..50 {
        client.put(&format!("k{number}"), &"long ".repeat(100)).await.unwrap();
    }
    drop(client);
    detcd_embed::stop(node).await;
    let released = async || DirectoryDisk::open(&directory).ok().map(drop);
    eventually("the end of the member in this process", released).await;
    until_free(member.client_port).await;
    until_free(member.peer_port).await;
}

/// One case is a name that is missing from the initial cluster (S96).
#[tokio::test]
async fn wrong_flags_are_refused_before_a_directory_is_created() {
    let not_listed = "couldn't find local name \"other\" in the initial cluster configuration";
    for (flag, code, parts) in [
        ("--no-such-flag", 2, &["--no-such-flag"][..]),
        ("--name=other", 1, &[not_listed, "alone; set --name"]),
    ] {
        let member = member(&[flag]);
        let said = refused(&member, code).await;
        assert!(parts.iter().all(|part| said.contains(part)), "{said}");
        assert!(!member.data_dir.exists(), "{flag} created a data directory");
    }
}

#[tokio::test]
async fn a_restarted_member_keeps_its_id_and_ignores_the_initial_flags() {
    // After the first start, the member reads its identity from the data directory and ignores the
    // `--initial-*` flags (K2).
    let mut member = member(&[]);
    run_and_kill(&member, 3).await;
    let before = launch(&member).await.status().await.unwrap();
    member.kill();
    member.flags = vec![
        "--initial-cluster-token=another".to_owned(),
        "--initial-cluster=somebody=http://127.0.0.1:1".to_owned(),
        "--initial-cluster-state=existing".to_owned(),
    ];
    let mut client = launch(&member).await;
    let after = client.status().await.unwrap();
    assert_eq!(after.member, before.member);
    client.put("k", "v").await.unwrap();
}

#[tokio::test]
async fn a_founder_that_lost_its_disk_refuses_to_bootstrap_again() {
    // Without its data, a founding member cannot bootstrap the cluster a second time (K1, K2).
    let cluster = Cluster::start_with(BINARY.as_ref(), 3, &["--self-repair=false"]);
    load::leader::<Typed>(&cluster).await;
    for member in &cluster.members {
        connected(member).await.put(&member.name, "v").await.unwrap();
    }
    let lost = &cluster.members[1];
    lost.kill();
    fs::remove_dir_all(&lost.data_dir).unwrap();
    refused_with(lost, "has already been bootstrapped").await;
    assert!(segments(lost).is_empty(), "the failed start created a log segment");
}

#[tokio::test]
async fn the_error_for_a_port_in_use_names_the_url() {
    for peers in [false, true] {
        let member = member(&[]);
        let (port, url) = if peers {
            (member.peer_port, member.peer_url())
        } else {
            (member.client_port, member.client_url())
        };
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        refused_with(&member, &format!("listening on {url}")).await;
        drop(listener);
        until_free(port).await;
        launch(&member).await;
    }
}

/// Starts a member, and a second one on the same data directory. Returns when the second member waits for the lock.
async fn two_on_one_directory() -> (Member, Typed, Member) {
    let (first, mut second) = (member(&[]), member(&[]));
    let client = launch(&first).await;
    second.data_dir = first.data_dir.clone();
    let before = first.log().len();
    second.start();
    eventually("the second process waits for the lock", async || {
        let said = first.log()[before..].to_owned();
        (said.contains("in use by another process")
            && said.contains(&first.data_dir.display().to_string()))
        .then_some(())
    })
    .await;
    (first, client, second)
}

#[tokio::test]
async fn a_second_process_waits_until_the_first_has_ended_and_goes_on_with_its_data() {
    let (first, mut client, second) = two_on_one_directory().await;
    client.put("k", "v").await.unwrap();
    assert!(Typed::connect(&second.address()).await.is_err(), "it serves without the lock");
    first.stop().await;
    let row = connected(&second).await.get("k", 0).await.unwrap().unwrap();
    assert_eq!(row.value, "v");
}

#[tokio::test]
async fn a_process_that_waits_for_its_data_directory_ends_when_it_is_asked_to() {
    let (_first, mut client, second) = two_on_one_directory().await;
    second.stop().await;
    client.put("k", "v").await.unwrap();
}

/// The file modes of a directory and of everything in it.
fn modes(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let mut modes = BTreeMap::from([(directory.to_owned(), mode(directory))]);
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => modes.extend(self::modes(&path)),
            false => _ = modes.insert(path.clone(), mode(&path)),
        }
    }
    modes
}

#[tokio::test]
async fn f2_only_the_owner_can_read_the_data() {
    let member = member(&[]);
    run_and_kill(&member, 1).await;
    let modes = modes(&member.data_dir);
    assert!(modes.len() >= 4, "{modes:?}");
    for (path, mode) in modes {
        let expected = if path.is_dir() { 0o700 } else { 0o600 };
        assert_eq!(mode, expected, "{} has mode {mode:o}", path.display());
    }
    assert!(!member.log().contains("check file permission"), "{}", member.log());
}

#[tokio::test]
async fn f2_the_mode_of_an_existing_directory_stays_and_a_warning_names_it() {
    let member = member(&[]);
    fs::create_dir(&member.data_dir).unwrap();
    fs::set_permissions(&member.data_dir, fs::Permissions::from_mode(0o755)).unwrap();
    run_and_kill(&member, 1).await;
    assert_eq!(modes(&member.data_dir)[&member.data_dir], 0o755);
    let log = member.log();
    let warning = log.lines().find(|line| line.contains("check file permission"));
    let warning = warning.unwrap_or_else(|| panic!("no warning: {log}"));
    assert!(warning.contains(&member.data_dir.display().to_string()), "{warning}");
    assert!(warning.contains("755"), "{warning}");
}

/// Asserts that the member refuses to start because of its log, and changes no files. The message must name `segment`
/// and an offset less than 4 KiB before `damaged`.
async fn refuses_its_log(member: &Member, segment: &Path, damaged: u64) {
    let before = files(member);
    let said = refused(member, 1).await;
    let expected = format!("segment {} is corrupt at offset ", name_of(segment));
    let (_, rest) = said.split_once(&expected).unwrap_or_else(|| panic!("{expected}: {said}"));
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    let offset: u64 = digits.parse().unwrap();
    assert!(offset <= damaged && damaged - offset < 4096, "damaged at {damaged}: {said}");
    assert!(files(member) == before, "files have changed");
}

#[tokio::test]
async fn a_flipped_bit_in_the_middle_of_the_log_is_located_and_nothing_is_changed() {
    let member = member(&[]);
    run_and_kill(&member, 40).await;
    let segment = segments(&member).pop().unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    let middle = end / 2;
    bytes[middle] ^= 0x10;
    fs::write(&segment, bytes).unwrap();
    refuses_its_log(&member, &segment, middle as u64).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_segment_in_the_middle_of_the_log_is_located_and_nothing_is_changed() {
    let member = member(&[]);
    fill_segments(&member).await;
    let segments = segments(&member);
    assert!(segments.len() >= 3, "{segments:?}");
    let segment = &segments[segments.len() / 2];
    let middle = fs::metadata(segment).unwrap().len() / 2;
    let file = fs::OpenOptions::new().write(true).open(segment).unwrap();
    file.set_len(middle).unwrap();
    drop(file);
    refuses_its_log(&member, segment, middle).await;
}

#[tokio::test]
async fn a_missing_segment_in_the_middle_of_the_log_is_named() {
    let member = member(&[]);
    fill_segments(&member).await;
    let segments = segments(&member);
    assert!(segments.len() >= 3, "{segments:?}");
    fs::remove_file(&segments[segments.len() / 2]).unwrap();
    let before = files(&member);
    let said = refused(&member, 1).await;
    assert!(said.contains("write-ahead log segment with sequence"), "{said}");
    assert!(said.contains("is missing"), "{said}");
    assert!(files(&member) == before, "files have changed");
}

#[tokio::test]
async fn a_log_that_ends_before_its_database_is_refused() {
    let member = member(&[]);
    let mut client = launch(&member).await;
    for number in 0..20 {
        client.put(&format!("k{number}"), "v").await.unwrap();
    }
    // A clean stop writes all entries to the database. After the truncation below, the database is
    // therefore ahead of the log.
    member.stop().await;
    let segment = segments(&member).pop().unwrap();
    let bytes = fs::read(&segment).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    fs::OpenOptions::new().write(true).open(&segment).unwrap().set_len(end as u64 / 2).unwrap();
    for _ in 0..2 {
        let said = refused(&member, 1).await;
        assert!(said.contains("the write-ahead log ends at index"), "{said}");
        assert!(said.contains("the database covers index"), "{said}");
    }
}

#[tokio::test]
async fn a_torn_tail_is_cut_off_and_everything_before_it_is_kept() {
    let member = member(&[]);
    run_and_kill(&member, 20).await;
    let segment = segments(&member).pop().unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    // Simulate a torn write, as after a power loss.
    let torn = (end + 64).next_multiple_of(8);
    bytes.resize(bytes.len().max(torn + 100), 0);
    bytes[torn..torn + 100].fill(0xa5);
    fs::write(&segment, bytes).unwrap();
    for _ in 0..2 {
        let mut client = launch(&member).await;
        for number in 0..20 {
            let row = client.get(&format!("k{number}"), 0).await.unwrap().unwrap();
            assert_eq!(row.revision, number + 2);
        }
        member.kill();
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_small_memory_limit_tunes_the_allocator_and_keeps_the_process_name() {
    for (ulimit, is_tuned) in [("-d 262144", true), ("-d 4000000", false)] {
        let folder = Scratch::new();
        let link = folder.path().join("etcd");
        std::os::unix::fs::symlink(BINARY, &link).unwrap();
        let mut member = Member::alone(&link);
        member.ulimit = Some(ulimit);
        launch(&member).await;
        let read = |name| fs::read_to_string(format!("/proc/{}/{name}", member.pid())).unwrap();
        assert_eq!(read("environ").contains("MIMALLOC_PURGE_DELAY=0"), is_tuned);
        assert_eq!(read("comm"), "etcd\n");
    }
}
