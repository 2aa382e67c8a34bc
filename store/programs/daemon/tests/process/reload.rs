//! Tests the signals that change a running member: SIGHUP and SIGUSR1.

use std::fs;

use detcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, StatusRequest, WatchCreateRequest, WatchRequest,
};
use tokio_stream::StreamExt as _;

use super::connections::{launch, logged, member, put, serving};
use super::daemon::{Member, Scratch, eventually, send};

/// Writes the member's configuration file with further `settings`, and returns the flag for it.
pub(super) fn configure(member: &Member, settings: &str) -> String {
    let (client, peer) = (member.client_url(), member.peer_url());
    let text = format!(
        "data-dir: {}\nlisten-client-urls: {client}\nadvertise-client-urls: {client}\n\
         listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\n{settings}",
        member.data_dir.display()
    );
    let path = member.data_dir.with_extension("yaml");
    fs::write(&path, text).unwrap();
    format!("--config-file={}", path.display())
}

pub(super) const RELOADED: &str = "reloaded the settings";
pub(super) const REFUSED: &str = "cannot reload";

/// Sends SIGHUP, and waits for a new log line with `result`.
pub(super) async fn reload(member: &Member, result: &str) {
    let before = member.log().matches(result).count();
    send("HUP", member.pid());
    logged(member, result, before + 1).await;
}

#[tokio::test]
async fn a_reload_applies_all_changes_or_none() {
    let mut member = member(&[]);
    member.flags.push(configure(&member, "max-request-bytes: 1000"));
    let client = launch(&member).await;
    let quota = async || {
        client.maintenance().status(StatusRequest {}).await.unwrap().into_inner().db_size_quota
    };
    let large = "v".repeat(1 << 20);
    put(&client, "k", &large).await.unwrap_err();

    let settings = "quota-backend-bytes: 90000000\nauto-compaction-retention: 100ms\nlog-level: debug\n\
                    snapshot-count: 7\n";
    configure(&member, &format!("{settings}max-txn-ops: many"));
    reload(&member, REFUSED).await;
    assert_eq!(quota().await, 2 << 30);
    assert!(!member.log().contains(r#""level":"debug""#));

    configure(&member, settings);
    reload(&member, RELOADED).await;
    assert!(member.log().contains(r#"only after a restart","flags":["snapshot-count"]"#));
    put(&client, "k", &large).await.unwrap();
    logged(&member, r#""level":"debug""#, 1).await;
    let old = RangeRequest { key: "k".into(), revision: 1, ..Default::default() };
    let refusal =
        eventually("a compaction", async || client.kv().range(old.clone()).await.err()).await;
    assert!(refusal.message().contains("compacted"), "{refusal}");

    fs::write(member.data_dir.with_extension("yaml"), "").unwrap();
    reload(&member, REFUSED).await;
    assert_eq!(quota().await, 90_000_000);
}

#[tokio::test]
async fn signals_switch_debug_logging_and_reopen_the_log_file() {
    let scratch = Scratch::new();
    let file = scratch.path().join("etcd.log");
    let (member, client) = serving(&[&format!("--log-outputs={},stderr", file.display())]).await;
    send("USR1", member.pid());
    logged(&member, "switched debug logging", 1).await;
    put(&client, "k", "v").await.unwrap();
    logged(&member, "\tdebug\t", 1).await;
    send("USR1", member.pid());
    logged(&member, "switched debug logging", 2).await;

    fs::remove_file(&file).unwrap();
    reload(&member, RELOADED).await;
    put(&client, "k", "v").await.unwrap();
    member.stop().await;
    let log = fs::read_to_string(file).unwrap();
    assert!(log.contains(RELOADED) && !log.contains("\tdebug\t"), "{log}");
}

#[tokio::test]
async fn only_an_accepted_reload_creates_certificates() {
    let mut member = member(&[]);
    let check = "peer-transport-security:\n  allowed-cn: [peer]\n";
    member.flags.push(configure(&member, check));
    launch(&member).await;
    let auto_tls = "client-transport-security:\n  auto-tls: true\n";
    for (rest, problem) in [("name: other", "another member"), ("", "allowed-cn for peers")] {
        configure(&member, &format!("{auto_tls}{rest}"));
        reload(&member, problem).await;
        assert!(!member.data_dir.join("fixtures").exists(), "{problem}");
    }
    configure(&member, &format!("{auto_tls}{check}"));
    reload(&member, RELOADED).await;
    assert!(member.data_dir.join("fixtures/client/cert.pem").exists());
}

#[tokio::test]
async fn an_open_watch_fragments_by_the_reloaded_request_limit() {
    let mut member = member(&[]);
    member.flags.push(configure(&member, ""));
    let client = launch(&member).await;
    for key in ["a", "b"] {
        put(&client, key, &"v".repeat(400 << 10)).await.unwrap();
    }
    let create = WatchCreateRequest {
        prev_kv: true,
        fragment: true,
        ..WatchCreateRequest::between("a", "c")
    };
    let requests = tokio_stream::once(WatchRequest::from(create)).chain(tokio_stream::pending());
    let mut watch = client.watch().watch(requests).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);

    configure(&member, "max-request-bytes: 1000");
    reload(&member, RELOADED).await;
    client.kv().delete_range(DeleteRangeRequest::between("a", "c")).await.unwrap();
    let first = watch.message().await.unwrap().unwrap();
    assert_eq!((first.events.len(), first.fragment), (1, true));
}
