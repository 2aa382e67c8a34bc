//! Tests members beside other programs, which remove their files, cut them short, or use their ports.

use std::fs;
use std::path::PathBuf;

use detcd_api::etcdserverpb::MemberAddRequest;
use detcd_node::runtime::tokio::TcpNetwork;
use detcd_node::wal;

use super::BINARY;
use super::connections::{logged, started};
use super::daemon::{Cluster, Member, send};
use super::data_dir::is_marked;
use super::load::Client as _;
use super::typed::connected;

const KEYS: usize = 10;
const READY: &str = "ready to serve client requests";

async fn write(member: &Member, round: &str) {
    let mut client = connected(member).await;
    for number in 0..KEYS {
        client.put(&format!("{round}{number}"), "v").await.unwrap();
    }
}

async fn expect(member: &Member, rounds: &[&str]) {
    let mut client = connected(member).await;
    for key in rounds.iter().flat_map(|round| (0..KEYS).map(move |it| format!("{round}{it}"))) {
        assert!(client.get(&key, 0).await.unwrap().is_some(), "{key} is lost");
    }
}

/// Leaves the keys `a*` in a segment, and the keys `b*` at least in the log.
async fn fill(member: &Member) {
    logged(member, READY, 1).await;
    write(member, "a").await;
    member.stop().await;
    member.start();
    logged(member, READY, 2).await;
    write(member, "b").await;
}

fn files(member: &Member, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(member.data_dir.join("member")).unwrap().map(Result::unwrap);
    let wanted = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    let paths: Vec<_> = wanted.map(|entry| entry.path()).collect();
    assert!(!paths.is_empty(), "no file begins with {prefix}");
    paths
}

/// On a slow machine, a running member could put files back before their folder is gone.
fn remove(member: &Member, paths: &[PathBuf]) {
    send("STOP", member.pid());
    for path in paths {
        fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).unwrap();
    }
    send("CONT", member.pid());
}

fn cut(member: &Member, prefix: &str, len: u64) {
    send("STOP", member.pid());
    for path in files(member, prefix) {
        fs::File::options().write(true).open(path).unwrap().set_len(len).unwrap();
    }
    send("CONT", member.pid());
}

#[tokio::test]
async fn removed_files_return_and_no_write_fails() {
    for prefix in ["wal-", "state.", "state-", "lock", "snap", ""] {
        let member = started(&[]);
        fill(&member).await;
        let paths = files(&member, prefix);
        remove(&member, &paths);
        write(&member, "c").await;
        member.stop().await;
        assert!(!member.data_dir.join("member").join(wal::TORN_TAIL).exists());
        assert!(paths.iter().all(|it| it.exists()) && is_marked(&member.data_dir.join("member")));
        member.start();
        expect(&member, &["a", "b", "c"]).await;
    }
}

#[tokio::test]
async fn a_lone_member_keeps_all_writes_if_its_log_or_its_manifest_is_cut() {
    for (prefix, len) in [("wal-", 0), ("wal-", 700), ("wal-", 1 << 16), ("state.", 0)] {
        let member = started(&[]);
        fill(&member).await;
        cut(&member, prefix, len);
        match prefix {
            "wal-" => logged(&member, READY, 3).await,
            _ => logged(&member, "the database is complete again", 1).await,
        }
        write(&member, "c").await;
        member.kill();
        member.start();
        expect(&member, &["a", "b", "c"]).await;
    }
}

#[tokio::test]
async fn the_only_voter_does_not_wait_for_a_learner_if_its_log_is_cut() {
    let member = started(&[]);
    fill(&member).await;
    let learner =
        MemberAddRequest { peer_ur_ls: vec!["unix://absent-learner:1".into()], is_learner: true };
    super::connections::connected(&member).await.cluster().member_add(learner).await.unwrap();
    cut(&member, "wal-", 0);
    logged(&member, READY, 3).await;
    expect(&member, &["a", "b"]).await;
}

#[tokio::test]
async fn the_other_members_replace_what_is_cut_off() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    let member = &cluster.members[0];
    fill(member).await;
    cut(member, "state-", 0);
    logged(member, "the database is complete again", 1).await;
    cut(member, "wal-", 0);
    logged(member, READY, 3).await;
    expect(member, &["a", "b"]).await;
}

#[tokio::test]
async fn a_member_without_its_directory_leaves_a_copy_and_ends() {
    let mut member = started(&[]);
    fill(&member).await;
    remove(&member, std::slice::from_ref(&member.data_dir));
    assert_eq!(member.ended().await.code(), Some(1));
    let copy = member.data_dir.with_file_name("detcd-rescued-1");
    assert!(member.log().contains(copy.to_str().unwrap()) && !member.data_dir.exists());
    member.data_dir = copy;
    member.start();
    expect(&member, &["a", "b"]).await;
}

#[tokio::test]
async fn the_log_keeps_its_suffix_until_all_members_know_format_3() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    let [member, absent, _] = &cluster.members[..] else { panic!("three members") };
    write(member, "a").await;
    connected(absent).await;
    absent.kill();
    member.kill();
    let log = files(member, "wal-0").remove(0);
    fs::rename(&log, log.with_extension("log")).unwrap();
    member.start();
    logged(member, "the data format stays 2", 1).await;
    assert!(!log.exists());
    absent.start();
    logged(member, "raised the data format to 3", 1).await;
    write(member, "b").await;
    assert_eq!(files(member, "wal-0"), [log]);
    assert!(!member.log().contains("another program"), "{}", member.log());
}

#[tokio::test]
async fn another_program_can_share_the_port_only_with_the_flag() {
    for is_shared in [false, true] {
        let member = started(&[&format!("--socket-reuse-port={is_shared}")]);
        connected(&member).await;
        let other = TcpNetwork::listen_shared(&format!("127.0.0.1:{}", member.client_port)).await;
        assert_eq!(other.is_ok(), is_shared);
    }
}
