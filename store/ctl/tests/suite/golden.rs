//! Runs the binaries through links named etcdctl and etcdutl, and compares their output with golden
//! files (C1 to C57). If etcd's own tools are installed, their output must match the same files.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the tools under test use real sockets and files"
)]

use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;

use detcd_daemon as daemon;

use crate::cases::{Tools, differences, installed};
use crate::member;

const SINGLE: &str = include_str!("cases/single.txt");

/// Runs the cases against a new member.
async fn check(name: &str, etcdctl: &Path, etcdutl: &Path) {
    let folder = member::directory(name);
    let node = member::start(&folder.join("data")).await;
    // This endpoint accepts connections but never answers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = SINGLE.replace("{silent}", &silent.local_addr().unwrap().to_string());
    let tools = Tools {
        etcdctl: etcdctl.to_owned(),
        etcdutl: etcdutl.to_owned(),
        endpoint: node.client_addresses()[0].clone(),
        folder: folder.clone(),
    };
    let found = tokio::task::spawn_blocking(move || differences(&text, &tools)).await.unwrap();
    daemon::stop(node).await;
    std::fs::remove_dir_all(&folder).unwrap();
    assert!(found.is_empty(), "{} differences\n\n{}", found.len(), found.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tools_print_what_those_of_etcd_print() {
    let links = member::directory("links");
    std::fs::create_dir_all(&links).unwrap();
    let (etcdctl, etcdutl) = (links.join("etcdctl"), links.join("etcdutl"));
    symlink(env!("CARGO_BIN_EXE_detcdctl"), &etcdctl).unwrap();
    symlink(env!("CARGO_BIN_EXE_detcdutl"), &etcdutl).unwrap();
    check("golden-own", &etcdctl, &etcdutl).await;
    std::fs::remove_dir_all(&links).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tools_of_etcd_fit_the_same_files_if_they_are_installed() {
    let (Some(etcdctl), Some(etcdutl)) = (installed("etcdctl"), installed("etcdutl")) else {
        println!("etcdctl and etcdutl are not installed, so there is nothing to compare");
        return;
    };
    check("golden-etcd", &etcdctl, &etcdutl).await;
}
