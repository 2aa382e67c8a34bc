//! Tests what supervisors and start scripts learn from probes and from the log.

use super::BINARY;
use super::connections::connected;
use super::daemon::{Cluster, Member, eventually, free_port};
use super::http::{answer, get};
use super::monitoring::catch_up_by_snapshot;

/// Waits until the log has `text` after its first `skip` bytes. Returns the log from there up to the text.
async fn logged(member: &Member, skip: usize, text: &str) -> String {
    eventually(text, async || Some(member.log()[skip..].split_once(text)?.0.to_owned())).await
}

#[tokio::test]
async fn a_founder_that_waits_for_the_others_is_alive_but_not_ready() {
    let mut cluster = Cluster::plan(BINARY.as_ref(), 3);
    let (member, port) = (&mut cluster.members[0], free_port());
    member.flags.push(format!("--listen-metrics-urls=http://127.0.0.1:{port}"));
    member.start();
    logged(member, 0, "waiting for a quorum").await;
    for (path, expected) in [("/livez", "200"), ("/readyz", "503"), ("/health", "503")] {
        assert!(get(port, path).starts_with(&format!("HTTP/1.1 {expected}")), "{path}");
    }
    let sent = answer(member.peer_port, "GET /raft/stream/message/1", "X-Server-From: 2\r\n", &[]);
    assert!(sent.starts_with("HTTP/1.1 "), "{sent}");
    logged(member, 0, "the cluster mixes etcd and detcd").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_member_is_ready_after_it_has_caught_up_and_logs_no_error() {
    let flags = ["--snapshot-count=10", "--snapshot-catchup-entries=1"];
    let cluster = Cluster::start_with(BINARY.as_ref(), 3, &flags);
    let [first, _, restarted] = cluster.members.as_slice() else { panic!("three were asked for") };
    connected(restarted).await;
    let stop = async || restarted.stop().await;
    let skip = catch_up_by_snapshot(first, restarted, stop).await;
    let before_ready = logged(restarted, skip, "ready to serve client requests").await;
    for line in ["established TCP streaming connection with remote peer", "applied snapshot"] {
        assert!(before_ready.contains(line), "{before_ready}");
    }
    for member in &cluster.members {
        member.stop().await;
        assert!(!member.log().contains("\terror\t"), "{}", member.log());
    }
}
