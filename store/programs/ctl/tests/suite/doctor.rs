//! `doctor` against running members. Its unit tests cover the thresholds.

use std::time::Duration;

use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime as _;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::Value;
use tempfile::TempDir;

use crate::fixture::{Fixture, write};
use crate::member::Port;

/// Repeats `doctor` until it reports all `parts`, because elections take time. Returns its exit code.
async fn reports(store: &Fixture, flags: &str, parts: &[&str]) -> u8 {
    let mut text = String::new();
    for _ in 0..300 {
        let (code, json) = store.outcome(format!("doctor -wjson {flags}").trim()).await;
        let findings: Vec<Value> = serde_json::from_str(&json).unwrap();
        let line = |it: &Value| {
            ["level", "check", "text"].map(|name| it[name].as_str().unwrap()).join(" ") + "\n"
        };
        text = findings.iter().map(line).collect();
        if parts.iter().all(|part| text.contains(part)) {
            return code;
        }
        TokioRuntime::sleep(Duration::from_millis(200)).await;
    }
    panic!("{parts:?} not in:\n{text}");
}

#[tokio::test]
async fn lost_members_are_found_from_one_endpoint() {
    let ports = [(); 6].map(|()| Port::any());
    let mut all = Fixture::start_three("trio", &ports).await;
    let healthy = ["ok members 3 of 3", "tolerates 1 failure", "ok clocks", "ok quota", "ok files"];
    assert_eq!(reports(&all[0], "", &healthy).await, 0);
    for quorum in ["warn quorum 2 of 3", "fail quorum no quorum"] {
        all.pop().unwrap().stop().await;
        let parts = ["fail members trio-c does not answer", quorum];
        assert_eq!(reports(&all[0], "--command-timeout=2s", &parts).await, 1);
    }
}

#[tokio::test]
async fn alarms_and_foreign_endpoints_fail() {
    let full = Fixture::start_with(|config| config.quota_backend_bytes = 1).await;
    full.fails("put k v", 1, "space exceeded").await;
    full.fails("doctor", 1, "`detcdctl alarm disarm`").await;
    let other = Fixture::start_other().await;
    assert_eq!(reports(&other, "", &["ok members", "warn quorum"]).await, 0);
    other.fails("doctor --strict", 1, "0 failures").await;
    let parts = ["fail alarms NOSPACE on default", "fail quota", "belongs to another cluster"];
    reports(&full, &format!("--endpoints {}", other.endpoint), &parts).await;
}

#[tokio::test]
async fn expiring_and_expired_server_certificates_are_reported() {
    let files = TempDir::new().unwrap();
    let key = KeyPair::generate().unwrap();
    let issue = |hours: u64| {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let yesterday = date_time_ymd(1969, 12, 31) + TokioRuntime::wall_clock();
        params.not_after = yesterday + Duration::from_secs(hours * 3600);
        write(&files, "cert.pem", &params.self_signed(&key).unwrap().pem())
    };
    let cert = issue(21 * 24 + 12);
    let store = Fixture::start_with(|config| {
        config.listen_client_urls = vec!["https://127.0.0.1:0".to_owned()];
        config.client_tls.cert_file.clone_from(&cert);
        config.client_tls.key_file = write(&files, "key.pem", &key.serialize_pem());
    })
    .await;
    let (flags, endpoint) = (format!("--cacert {cert}"), &store.endpoint);
    reports(&store, &flags, &["ok clocks", &format!("warn certificates {endpoint}: 20 days left")])
        .await;
    issue(0);
    reports(&store, &flags, &["fail endpoints", &format!("fail certificates {endpoint}: expired")])
        .await;
}
