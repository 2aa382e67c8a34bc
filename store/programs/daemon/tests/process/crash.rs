//! Tests that killed members lose no acknowledged write.

use super::connections::{connected, logged};
use super::daemon::{Cluster, eventually};
use super::typed::Typed;
use super::{BINARY, load};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_killed_under_load_loses_no_acknowledged_write_and_no_event() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    load::leader_is_killed::<Typed>(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_members_killed_under_load_lose_no_acknowledged_write_and_no_event() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    load::all_are_killed::<Typed>(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_killed_under_load_loses_no_acknowledged_write_and_no_event() {
    let cluster = Cluster::start(BINARY.as_ref(), 1);
    load::all_are_killed::<Typed>(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_logs_once_that_a_member_has_died_and_once_that_it_is_back() {
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    let leader = load::leader::<Typed>(&cluster).await;
    let other = cluster.members.iter().find(|member| member.name != leader.name).unwrap();
    // Wait for the other member first. While it starts, the leader may already log "a member does
    // not answer".
    connected(other).await;
    logged(leader, "serving client traffic insecurely", 1).await;
    let before = leader.log().lines().count();
    let logs = async |text: &str| {
        let logged = || leader.log().lines().skip(before).any(|line| line.contains(text));
        eventually(text, async || logged().then_some(())).await;
    };
    other.kill();
    logs("a member does not answer").await;
    other.start();
    logs("a member answers again").await;
    logs("established TCP streaming connection").await;
    let log = leader.log();
    let lines: Vec<&str> = log.lines().skip(before).collect();
    assert_eq!(lines.len(), 3, "{lines:#?}");
}
