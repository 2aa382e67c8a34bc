//! Checks against a real member that wrong data and failed requests end a measurement.

use std::sync::Arc;

use detcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest};
use detcd_node::config::Config;
use detcd_node::node::Environment;
use detcd_node::observer::NoObserver;
use detcd_node::runtime::tokio::{DirectoryDisk, TcpNetwork};

use crate::connection::Connection;
use crate::dataset::Dataset;
use crate::failure::Result;
use crate::watch_stream::WatchStream;

#[track_caller]
fn assert_fails(result: Result<()>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
}

#[tokio::test]
async fn wrong_values_missing_keys_skipped_revisions_and_errors_are_detected() {
    let folder = tempfile::tempdir().unwrap();
    let environment = Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(DirectoryDisk::open(folder.path()).unwrap()),
        observer: Arc::new(NoObserver),
    };
    let config = Config {
        listen_client_urls: vec!["http://127.0.0.1:0".to_owned()],
        listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
        ..Config::default()
    };
    let node = detcd_daemon::start(config, environment).await.unwrap();
    node.replica().read_barrier().await.unwrap();
    let endpoints = node.client_addresses().to_vec();
    let client = Connection::open(&endpoints[0]).await.unwrap();

    let data = Dataset::new("k", 150, 256, 0);
    data.write(&endpoints).await.unwrap();
    data.verify(&endpoints).await.unwrap();
    assert_fails(Dataset::new("k", 151, 256, 0).verify(&endpoints).await, "150\" is missing");
    let request = RangeRequest { limit: 10, keys_only: true, ..data.range_from(5) };
    let keys = client.range_encoded(&request).await.unwrap();
    let page = data.check(5, &keys, true).unwrap();
    assert_eq!((page.next, page.more), (15, true));
    assert_fails(data.check(4, &keys, true).map(drop), "k0000000005\" in place of");
    let revision = client.put(data.key(7), data.value(8)).await.unwrap();
    assert_fails(data.verify(&endpoints).await, "007\" has a wrong value");
    assert_fails(client.put("".into(), "".into()).await.map(drop), "key is not provided");

    // The put to the key "other" makes the watcher see a gap in the revisions, as a lost event would.
    let request = WatchCreateRequest { key: "watched".into(), ..Default::default() };
    let mut stream = WatchStream::open(&client, [request], revision + 1).await.unwrap();
    for key in ["other", "watched"] {
        client.put(key.into(), "".into()).await.unwrap();
    }
    assert_fails(stream.receive_through(revision + 2).await, "a watcher got revision");
    drop((stream, client));
    detcd_daemon::stop(node).await;
}
