//! Tests that a member started from etcd's converted data directory has the same state as etcd (K25).
//!
//! The files come from a killed etcd, so most WAL entries are not in its database yet. They include writes,
//! transactions, leases, a new learner, and a write that is subject to a permission check.

use std::io;
use std::sync::Arc;

use detcd_data_dir::takeover::{self, Folders, TakenOver, TakeoverError};
use detcd_embed as embed;
use detcd_node::node::Environment;
use detcd_raft::observer::NoObserver;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_runtime::{Connection, Listener, Network};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;
use futures_util::future::BoxFuture;

const DATABASE: &[u8] = include_bytes!("etcd-3.7/db");
const LOG: &[u8] = include_bytes!("etcd-3.7/0000000000000000-0000000000000000.wal");

// The state that etcd itself recovered from these files.
const CLUSTER_ID: u64 = 12_496_529_015_639_408_204;
const MEMBER_ID: u64 = 7_221_944_270_884_662_320;
const LEARNER_ID: u64 = 7_055_264_902_888_070_604;
const REVISION: i64 = 60;
const HASH: u32 = 3_175_520_624;
const LEASES: [i64; 3] =
    [7_795_909_771_376_564_743, 7_795_909_771_376_564_751, 7_795_909_771_376_564_896];

fn folders(database: &[u8], log: &[u8]) -> Folders {
    let (snap, wal) = (TestDisk::new(), TestDisk::new());
    if !database.is_empty() {
        snap.put("db", database);
    }
    if !log.is_empty() {
        wal.put("0000000000000000-0000000000000000.wal", log);
    }
    Folders { snap: Arc::new(snap), wal: Arc::new(wal) }
}

/// A network that refuses all outgoing connections. The files contain a learner's address, which may now belong to an
/// unrelated process.
struct NoOthers;

impl Network for NoOthers {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        TcpNetwork.listen(address)
    }

    fn connect<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }
}

async fn stage(disk: &TestDisk, folders: Folders) -> Result<TakenOver, TakeoverError> {
    takeover::stage::<TokioRuntime>(Arc::new(disk.clone()), folders, 2).await
}

fn finish(disk: &TestDisk) -> Result<(), impl std::error::Error + use<>> {
    takeover::publish(disk).and_then(|()| takeover::conclude(disk))
}

/// Starts a member on `disk`, and checks that it has etcd's state.
async fn check(disk: &TestDisk) {
    let environment = Environment {
        network: Arc::new(NoOthers),
        disk: Arc::new(disk.clone()),
        observer: Arc::new(NoObserver),
    };
    let node = embed::start(embed::on_free_ports(), environment).await.unwrap();
    let replica = node.replica();
    replica.read_barrier().await.unwrap();
    let header = replica.header();
    assert_eq!((header.cluster_id, header.member_id), (CLUSTER_ID, MEMBER_ID));
    let answer = replica.maintenance().hash_at(0).await.unwrap();
    assert_eq!((answer.revision, answer.hash.span.compact_revision), (REVISION, 12));
    assert_eq!(answer.hash.hash, HASH);
    let members = replica.cluster().members().into_iter();
    let mut members = Vec::from_iter(members.map(|member| (member.id, member.is_learner)));
    members.sort_by_key(|(_, is_learner)| *is_learner);
    assert_eq!(members, [(MEMBER_ID, false), (LEARNER_ID, true)]);
    replica.state().with_machine(|machine| {
        let leases: Vec<i64> = machine.leases().iter().map(|(id, _)| id).collect();
        assert_eq!(leases, LEASES);
        assert!(machine.auth().is_enabled());
        let users: Vec<&str> = machine.auth().users().keys().map(String::as_str).collect();
        assert_eq!(users, ["alice", "root"]);
        assert_eq!(machine.auth().users()["alice"].roles, ["reader"]);
    });
    embed::stop(node).await;
}

#[tokio::test]
async fn the_state_of_a_killed_etcd_is_complete() {
    let disk = TestDisk::new();
    let taken = stage(&disk, folders(DATABASE, LOG)).await.unwrap();
    assert!(taken.entries > 30, "{taken:?}: the log must be ahead of the database");
    finish(&disk).unwrap();
    check(&disk).await;
}

#[tokio::test]
async fn power_loss_leaves_nothing_or_a_complete_state() {
    let whole = TestDisk::new();
    stage(&whole, folders(DATABASE, LOG)).await.unwrap();
    finish(&whole).unwrap();
    let (names, operations) = (whole.names(), whole.operations());
    let mut seen = [0, 0, 0];
    for operation in 0..=operations {
        let disk = TestDisk::new();
        disk.lose_power_at(operation);
        let staged = stage(&disk, folders(DATABASE, LOG)).await.is_ok();
        let finished = finish(&disk);
        let disk = disk.lose_power(&mut Rng(operation));
        if takeover::is_staged(&disk).unwrap() {
            seen[0] += 1;
            finish(&disk).unwrap();
        } else if disk.names().iter().any(|name| names.contains(name)) {
            seen[1] += 1;
            assert!(staged, "{operation}: {:?}", disk.names());
        } else {
            seen[2] += 1;
            assert!(finished.is_err());
            stage(&disk, folders(DATABASE, LOG)).await.unwrap();
            finish(&disk).unwrap();
        }
        assert_eq!(disk.names(), names, "{operation}");
        if operation % 16 == 0 {
            check(&disk).await;
        }
    }
    assert!(seen.iter().all(|count| *count > 0), "{seen:?}");
}

#[test]
fn incomplete_files_are_refused_and_leave_nothing() {
    let mut damaged = LOG.to_vec();
    damaged[2000] ^= 1;
    let refused = |database: &[u8], log: &[u8]| {
        let disk = TestDisk::new();
        let refused = run(stage(&disk, folders(database, log))).unwrap_err();
        assert_eq!(disk.names(), Vec::<String>::new());
        refused
    };
    assert!(matches!(refused(&[], LOG), TakeoverError::NoDatabase));
    assert!(matches!(refused(DATABASE, &[]), TakeoverError::NoLog));
    assert!(matches!(refused(DATABASE, &damaged), TakeoverError::Log(_)));
    assert!(matches!(refused(&DATABASE[..9000], LOG), TakeoverError::Database(_)));
}
