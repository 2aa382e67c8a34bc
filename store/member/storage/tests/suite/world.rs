//! Opens storages with a simulated log for the tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use detcd_config::Sizes;
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{Error, Identity, LastApplied, Options, Recovered, Storage};
use detcd_testing::disk::TestDisk;
use openraft_rt::{AsyncRuntime, Watch, WatchSender};

use super::model::{Model, Step, stage};

pub(crate) const IDENTITY: Identity = Identity { cluster_id: 0xc1, member_id: 0x11 };

/// With these options, the storage flushes only on request.
pub(crate) const OPTIONS: Options =
    Options { flush_interval: Duration::from_secs(1_000_000), sizes: SIZES };

pub(crate) const SIZES: Sizes = Sizes {
    compaction_rows: 0,
    compaction_pause: Duration::ZERO,
    chunk_rows: 1000,
    chunk_bytes: 1 << 20,
    txn_attempts: 10,
    // A segment then has 64 KiB.
    unsynced_bytes: 8 << 10,
    row_cache_bytes: 20_000,
    page_cache_bytes: 1 << 20,
    log_cache_bytes: 0,
    flush_changes: usize::MAX,
    pending_bytes: usize::MAX,
};

type Sender = <<TokioRuntime as AsyncRuntime>::Watch as Watch>::Sender<Option<u64>>;

/// An open storage with its log.
pub(crate) struct Member {
    pub(crate) storage: Storage<TokioRuntime>,
    pub(crate) recovered: Recovered,
    pub(crate) log: Log,
}

impl Member {
    /// Makes the changes of `steps` durable.
    pub(crate) async fn commit(&self, steps: &[Step]) {
        stage(&self.storage, steps);
        self.storage.flush().await.unwrap();
    }

    /// Asserts that the disk has no draft and no unused segment.
    pub(crate) fn assert_tidy(&self, disk: &TestDisk) {
        let (segments, others): (Vec<_>, Vec<_>) =
            disk.names().into_iter().partition(|name| name.ends_with(".seg"));
        let bytes: usize = segments.iter().map(|name| disk.bytes(name).len()).sum();
        assert_eq!(others, ["state.redb"]);
        assert!((bytes as u64) < self.storage.size().0, "{segments:?}");
    }

    /// Asserts that the storage was opened with the state after `step`.
    pub(crate) async fn assert_recovered(&self, step: &Step) {
        assert_eq!(self.recovered.mark.as_ref(), Some(&step.last_applied));
        assert_eq!(Model::of(&self.storage).await, step.after);
    }
}

/// A fake write-ahead log, which only reports its durable index to the storage.
#[derive(Clone)]
pub(crate) struct Log(Sender);

impl Log {
    /// Reports that the log is durable up to and including `index`.
    pub(crate) fn reach(&self, index: u64) {
        // Ignore the error that occurs if the storage has failed and dropped its receiver.
        let _ = self.0.send(Some(index));
    }
}

/// Opens the storage on `disk`. Its log is durable up to `log_index`; `None` means an empty log.
pub(crate) async fn open_beside(
    disk: &TestDisk,
    options: Options,
    log_index: Option<u64>,
) -> Result<Member, Error> {
    let (log, log_durable) = <TokioRuntime as AsyncRuntime>::Watch::channel(log_index);
    let disk = Arc::new(disk.clone());
    let (storage, recovered) = Storage::open(disk, IDENTITY, options, log_durable).await?;
    Ok(Member { storage, recovered, log: Log(log) })
}

/// Opens the storage on `disk`. Its fake log reports every index as durable, so commits never wait for the log.
pub(crate) async fn open(disk: &TestDisk) -> Result<Member, Error> {
    open_beside(disk, OPTIONS, Some(u64::MAX)).await
}

/// Opens a storage and makes the changes of `steps` durable.
pub(crate) async fn member_with(disk: &TestDisk, steps: &[Step]) -> Member {
    let member = open(disk).await.unwrap();
    member.commit(steps).await;
    member
}

pub(crate) fn spawn_flush(
    storage: &Storage<TokioRuntime>,
) -> <TokioRuntime as AsyncRuntime>::JoinHandle<Result<LastApplied, Error>> {
    let storage = storage.clone();
    TokioRuntime::spawn(async move { storage.flush().await })
}

pub(crate) type Files = BTreeMap<String, Vec<u8>>;

pub(crate) fn files_of(disk: &TestDisk) -> Files {
    disk.names().into_iter().map(|name| (name.clone(), disk.bytes(&name))).collect()
}

pub(crate) fn disk_with(files: &Files) -> TestDisk {
    let disk = TestDisk::new();
    files.iter().for_each(|(name, bytes)| disk.put(name, bytes));
    disk
}
