//! Tests that members detect corruption if they were restored from different data (K20 to K22).

#![expect(clippy::disallowed_methods, reason = "the members under test use real files and clocks")]

use std::path::Path;

use detcd_machine::{Alarm, AlarmKind};
use detcd_node::config::Config;
use tempfile::TempDir;

use crate::fixture::until;
use crate::member::{self, Port};
use crate::offline;

const FILE: &[u8] = include_bytes!("../../../../common/bolt/tests/etcd-3.6.14.db");
/// A value that occurs once in the snapshot, and its corrupted replacement of the same length.
const VALUES: [&[u8]; 2] = [b"v161v161", b"v161v16x"];

fn replaced(file: &[u8]) -> Vec<u8> {
    let [from, to] = VALUES;
    let at = file.windows(from.len()).position(|window| window == from).unwrap();
    [&file[..at], to, &file[at + from.len()..]].concat()
}

async fn restore(file: &Path, data_dir: &Path, config: &Config) {
    let flags = [
        &*format!("--name={}", config.name),
        &format!("--initial-cluster={}", config.initial_cluster),
        &format!("--initial-advertise-peer-urls={}", config.initial_advertise_peer_urls[0]),
        "--skip-hash-check",
    ];
    offline::restore(file.to_str().unwrap(), data_dir, &flags).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_member_gets_an_alarm_and_fails_the_initial_check() {
    let folder = TempDir::new().unwrap();
    let root = folder.path();
    let files = [root.join("right.db"), root.join("wrong.db")];
    std::fs::write(&files[0], FILE).unwrap();
    std::fs::write(&files[1], replaced(FILE)).unwrap();
    let names = ["a", "b", "c"];
    let ports = names.map(|_| Port::any());
    let urls = ports.each_ref().map(Port::url);
    let mut configs = Vec::new();
    for (name, url) in names.into_iter().zip(&urls) {
        let config = Config {
            name: name.to_owned(),
            initial_cluster: format!("a={},b={},c={}", urls[0], urls[1], urls[2]),
            initial_advertise_peer_urls: vec![url.clone()],
            listen_peer_urls: vec![url.clone()],
            listen_client_urls: vec!["http://127.0.0.1:0".to_owned()],
            self_repair: false,
            ..Config::default()
        };
        restore(&files[usize::from(name == "c")], &root.join(name), &config).await;
        configs.push(config);
    }
    let starting =
        async |at: usize| member::start_with(&root.join(names[at]), configs[at].clone()).await;
    let (a, b, c) = tokio::join!(starting(0), starting(1), starting(2));
    let mut nodes = vec![a.unwrap(), b.unwrap(), c.unwrap()];

    let alarm = Alarm { kind: AlarmKind::Corrupt, member: nodes[2].replica().member_id() };
    // If one member is late, the other two disagree without a majority, and both get an alarm for a while.
    let alarms = || nodes[0].replica().maintenance().alarms();
    until("an alarm for the corrupt member alone", async || alarms() == [alarm]).await;

    detcd_embed::stop(nodes.remove(2)).await;
    let config = Config {
        initial_corrupt_check: true,
        listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
        ..configs.remove(2)
    };
    let again = root.join("again");
    restore(&files[1], &again, &config).await;
    let refused = member::start_with(&again, config).await.err().unwrap().to_string();
    assert!(refused.contains("found data inconsistency with peers"), "{refused}");
}
