//! Tests how a member stops and how its process ends (K43).

use std::io::{ErrorKind, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use super::daemon::{Cluster, Member, eventually, send};
use super::load::{self, Client};
use super::typed::{connected, launch};
use super::{BINARY, typed::Typed};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_transfers_leadership_on_sigterm() {
    // The timeout is so long that no follower starts an election on its own during the test.
    let cluster = Cluster::start_with(BINARY.as_ref(), 3, &["--election-timeout=3000"]);
    let old = load::leader::<Typed>(&cluster).await;
    for member in &cluster.members {
        // Wait for each member, because leadership cannot be transferred to one that is still
        // starting.
        connected(member).await;
    }
    old.stop().await;
    // Without a transfer of leadership, the other members would still follow the old leader.
    let mut leads = false;
    for member in cluster.members.iter().filter(|member| member.name != old.name) {
        let status = Typed::connect(&member.address()).await.unwrap().status().await.unwrap();
        leads |= status.leader == status.member;
    }
    assert!(leads, "nobody has taken over from {}", old.name);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_restarted_in_turn_under_load_lose_no_acknowledged_write_and_no_event() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    load::members_are_restarted_in_turn::<Typed>(&cluster).await;
}

#[tokio::test]
async fn sigterm_and_sigint_are_reraised_after_shutdown() {
    for (name, number) in [("TERM", 15), ("INT", 2)] {
        let member = Member::alone(BINARY.as_ref());
        launch(&member).await;
        send(name, member.pid());
        let status = member.ended().await;
        assert_eq!(status.signal(), Some(number), "SIG{name}: {status}");
    }
}

#[tokio::test]
async fn the_first_process_of_a_container_exits_with_0() {
    let container = || {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--pid", "--fork", "--kill-child"]);
        command
    };
    if !container().arg("true").status().is_ok_and(|status| status.success()) {
        eprintln!("NOT TESTED: this machine does not let its users make PID namespaces");
        return;
    }
    let member = Member::alone(BINARY.as_ref());
    let mut command = container();
    command.arg(BINARY);
    member.start_as(command);
    connected(&member).await;
    let unshare = member.pid();
    let children = std::fs::read_to_string(format!("/proc/{unshare}/task/{unshare}/children"));
    send("TERM", children.unwrap().trim().parse().unwrap());
    assert_eq!(member.ended().await.code(), Some(0), "{}", member.log());
}

#[tokio::test]
async fn a_process_ends_even_if_it_hangs() {
    // The pipe is full, so the member hangs when it writes its first log line.
    let (mut pipe, _unread) = UnixStream::pair().unwrap();
    pipe.set_nonblocking(true).unwrap();
    while !pipe.write(&[b'x'; 1024]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {}
    pipe.set_nonblocking(false).unwrap();
    let member = Member::alone(BINARY.as_ref());
    let mut command = Command::new(BINARY);
    command.stderr(Stdio::from(OwnedFd::from(pipe)));
    member.start_with_log(command);
    let is_locked = async || member.data_dir.join("member/lock").exists().then_some(());
    eventually("the member has begun to start", is_locked).await;
    member.stop().await;
}
