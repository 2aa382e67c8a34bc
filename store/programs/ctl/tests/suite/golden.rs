//! Runs the binaries through links named etcdctl and etcdutl, and compares their output with golden
//! files (C1 to C57). The files were recorded with etcd 3.6.14.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the tools under test use real sockets and files"
)]

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;

use tempfile::TempDir;

use crate::cases::{Tools, differences};
use crate::member;

const SINGLE: &str = include_str!("cases/single.txt");

/// Runs the cases against a new member, and returns the differences.
async fn check(etcdctl: &Path, etcdutl: &Path) -> Vec<String> {
    let folder = TempDir::new().unwrap();
    let node = member::start(&folder.path().join("data")).await;
    // This endpoint accepts connections but never answers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = SINGLE.replace("{silent}", &silent.local_addr().unwrap().to_string());
    let tools = Tools {
        etcdctl: etcdctl.to_owned(),
        etcdutl: etcdutl.to_owned(),
        endpoint: node.client_addresses()[0].clone(),
        folder: folder.path().to_owned(),
    };
    tokio::task::spawn_blocking(move || differences(&text, &tools)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tools_print_what_those_of_etcd_print() {
    let links = TempDir::new().unwrap();
    let (etcdctl, etcdutl) = (links.path().join("etcdctl"), links.path().join("etcdutl"));
    symlink(env!("CARGO_BIN_EXE_detcdctl"), &etcdctl).unwrap();
    symlink(env!("CARGO_BIN_EXE_detcdutl"), &etcdutl).unwrap();
    let found = check(&etcdctl, &etcdutl).await;
    assert!(found.is_empty(), "{} differences\n\n{}", found.len(), found.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn the_tools_of_etcd_3_7_differ_only_in_known_commands() {
    let release = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../jepsen-like/clients/target/releases/etcd-3.7.4");
    assert!(release.is_dir(), "run `.ci/build-release etcd-3.7.4` first");
    let found = check(&release.join("etcdctl"), &release.join("etcdutl")).await;
    println!("{}", found.join("\n"));
    let commands: BTreeSet<_> = found.iter().filter_map(|report| report.lines().next()).collect();
    let known = include_str!("cases/changed-in-3.7.txt").lines();
    assert_eq!(commands, known.filter(|line| line.starts_with("$ ")).collect::<BTreeSet<_>>());
}
