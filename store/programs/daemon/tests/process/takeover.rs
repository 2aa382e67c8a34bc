//! Tests that an operator can check a takeover beforehand, and can get back to etcd.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::BINARY;
use super::connections::{refused, refused_with};
use super::daemon::{Member, Scratch};
use super::data_dir::after_etcd;
use super::load::Client as _;
use super::typed::launch;

/// The content of all files below `folder`, except the lock.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            all.extend(files(&path));
        } else if !path.ends_with("lock") {
            all.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    all
}

/// Runs `detcd takeover`. Returns stdout after a success, and stderr after a failure.
fn takeover(command: &str, member: &Member) -> Result<String, String> {
    let (client, peer) = (member.client_url(), member.peer_url());
    let mut process = Command::new(BINARY);
    process.args(["takeover", command, "--data-dir"]).arg(&member.data_dir);
    process.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
    let output = process.args(["--listen-peer-urls", &peer]).args(&member.flags).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[tokio::test]
async fn a_refused_setting_leaves_etcds_files_in_place() {
    let scratch = Scratch::new();
    let mut member = after_etcd();
    let before = files(&member.data_dir);
    let no_key = scratch.path().join("no.key");
    fs::write(&no_key, "not a key").unwrap();
    let no_key = no_key.display();
    for (flag, problem) in [
        (format!("--auth-token=jwt,priv-key={no_key},sign-method=RS256"), "key"),
        (format!("--listen-metrics-urls=unix://{no_key}.missing/socket"), "listening on"),
    ] {
        member.flags = vec![flag];
        for said in [takeover("check", &member).unwrap_err(), refused(&member, 1).await] {
            assert!(said.contains(problem), "{said}");
        }
        assert!(files(&member.data_dir) == before, "{:?} changed files", member.flags);
    }
    member.flags.clear();
    let said = takeover("check", &member).unwrap();
    assert!(said.contains("detcd can take over member"), "{said}");
    assert!(files(&member.data_dir) == before, "the check changed files");
}

#[tokio::test]
async fn a_takeover_can_be_undone_until_a_client_writes() {
    let member = after_etcd();
    let before = files(&member.data_dir);
    let refusal = |expected: &str| {
        let said = takeover("undo", &member).unwrap_err();
        assert!(said.contains(expected), "{said}");
    };
    refusal("etcd's files are not in");
    launch(&member).await;
    refusal("detcd is running");
    member.stop().await;
    takeover("undo", &member).unwrap();
    assert!(files(&member.data_dir) == before, "{:?}", files(&member.data_dir).keys());

    launch(&member).await.put("k", "v").await.unwrap();
    member.kill();
    refusal("has stored changes");
    assert!(launch(&member).await.get("k", 0).await.unwrap().is_some());
}

#[tokio::test]
async fn an_interrupted_undo_must_be_repeated() {
    let member = after_etcd();
    let before = files(&member.data_dir);
    launch(&member).await;
    member.stop().await;
    fs::write(member.data_dir.join("member/undo"), "").unwrap();
    fs::remove_file(member.data_dir.join("member/state.redb")).unwrap();
    refused_with(&member, "run it again").await;
    takeover("undo", &member).unwrap();
    assert!(files(&member.data_dir) == before, "{:?}", files(&member.data_dir).keys());
}
