//! Checks against a real member that requests are counted, and that wrong data and failures end a measurement.

use std::path::Path;
use std::sync::Arc;

use detcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest};
use detcd_embed::Member;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::tokio::DirectoryDisk;

use crate::connection::Connection;
use crate::dataset::Dataset;
use crate::empty_server;
use crate::endpoint::load::{self, End, Error, Load, Work};
use crate::endpoint::watchers::{self, Watchers};
use crate::failure::Result;
use crate::watch_stream::WatchStream;

#[track_caller]
fn assert_fails(result: Result<()>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
}

async fn start_member(folder: &Path) -> Member {
    let disk = Arc::new(DirectoryDisk::open(folder).unwrap());
    let node = detcd_embed::start_on(detcd_embed::on_free_ports(), disk).await.unwrap();
    node.replica().read_barrier().await.unwrap();
    node
}

#[tokio::test]
async fn wrong_values_missing_keys_skipped_revisions_and_errors_are_detected() {
    let folder = tempfile::tempdir().unwrap();
    let node = start_member(folder.path()).await;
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
    let request = WatchCreateRequest::key("watched");
    let mut stream = WatchStream::open(&client, [request], revision + 1).await.unwrap();
    for key in ["other", "watched"] {
        client.put(key.into(), "".into()).await.unwrap();
    }
    assert_fails(stream.receive_through(revision + 2).await, "a watcher got revision");
    drop((stream, client));
    detcd_embed::stop(node).await;
}

fn load(work: Work) -> Load {
    Load {
        work,
        clients: 3,
        connections: 2,
        end: End::Requests(30),
        keys: 5,
        key_bytes: 4,
        value_bytes: 16,
    }
}

#[tokio::test]
async fn every_request_of_a_load_is_counted_once() {
    let folder = tempfile::tempdir().unwrap();
    let node = start_member(folder.path()).await;
    let endpoints = node.client_addresses().to_vec();
    for work in [Work::Put, Work::Range, Work::SerializableRange] {
        let measured = load::run(&load(work), &endpoints, &[std::process::id()]).await.unwrap();
        assert_eq!((measured.latencies.count(), measured.failures), (30, 0), "{work}");
    }
    let shape = Watchers { streams: 3, watchers: 5, puts: 7 };
    let measured = watchers::run(shape, &endpoints[0], &[std::process::id()]).await.unwrap();
    assert_eq!((measured.events, measured.latencies.count()), (3 * 5 * 7, 3 * 7));
    detcd_embed::stop(node).await;
}

#[tokio::test]
async fn a_load_that_cannot_be_is_refused() {
    let nobody = load::run(&load(Work::Put), &[], &[]).await;
    assert!(matches!(nobody, Err(Error::Nothing)), "{nobody:?}");
    let crowded = Load { keys: 100_000, ..load(Work::Put) };
    let refused = load::run(&crowded, &["127.0.0.1:1".to_owned()], &[]).await;
    assert!(matches!(refused, Err(Error::KeysDoNotFit { .. })), "{refused:?}");
}

#[tokio::test]
async fn the_empty_server_answers_a_load_of_puts() {
    let tasks = Tasks::default();
    let endpoints = [empty_server::listen(0, &tasks).await.unwrap()];
    let measured = load::run(&load(Work::Put), &endpoints, &[]).await.unwrap();
    assert_eq!((measured.latencies.count(), measured.failures), (30, 0));
}
