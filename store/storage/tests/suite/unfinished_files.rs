//! One thread removes unfinished files while another thread works on its own temporary file.

use std::io;
use std::sync::{Arc, Mutex};

use detcd_runtime::tokio::TokioRuntime;
use detcd_runtime::{Disk, File};
use detcd_storage::Storage;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use openraft_rt::{AsyncRuntime, Watch};
use tokio::sync::oneshot;

use super::install::snapshot_of;
use super::model::{Model, history, stage};
use super::world::{IDENTITY, OPTIONS};

/// Holds a thread until the test drops the other end of `resumed`.
#[derive(Debug)]
struct Pause {
    reached: oneshot::Sender<()>,
    resumed: oneshot::Receiver<()>,
}

type PausePoint = Mutex<Option<Pause>>;

fn pass(point: &PausePoint) {
    let pause = point.lock().unwrap().take();
    if let Some(Pause { reached, resumed }) = pause {
        reached.send(()).unwrap();
        resumed.blocking_recv().unwrap_err();
    }
}

#[derive(Debug)]
struct PausingDisk {
    disk: TestDisk,
    before_list: PausePoint,
    after_list: PausePoint,
}

impl Disk for PausingDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        self.disk.open(name, create)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        pass(&self.before_list);
        let names = self.disk.list();
        pass(&self.after_list);
        names
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}

async fn open() -> (Arc<PausingDisk>, Storage<TokioRuntime>) {
    let (before_list, after_list) = Default::default();
    let disk = Arc::new(PausingDisk { disk: TestDisk::new(), before_list, after_list });
    let (_log, durable) = <TokioRuntime as AsyncRuntime>::Watch::channel(Some(u64::MAX));
    let (storage, _) = Storage::open(disk.clone(), IDENTITY, OPTIONS, durable).await.unwrap();
    (disk, storage)
}

/// Runs `work` while `removal` waits at `point`. Installations and defragmentations begin with a removal.
async fn during_removal<R, T>(
    removal: impl Future<Output = R>,
    point: &PausePoint,
    work: impl Future<Output = T>,
) -> (R, T) {
    let ((reached, is_reached), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
    *point.lock().unwrap() = Some(Pause { reached, resumed });
    tokio::join!(removal, async {
        is_reached.await.unwrap();
        let _resume = resume;
        work.await
    })
}

#[tokio::test]
async fn a_file_that_is_created_during_the_removal_stays() {
    let history = history(&mut Rng(1), 10);
    for defragments in [false, true] {
        let (disk, storage) = open().await;
        stage(&storage, &history[..3]);
        storage.flush().await.unwrap();
        let removal = async {
            if defragments { storage.defragment().await } else { storage.install().await.map(drop) }
        };
        let (removed, writer) = during_removal(removal, &disk.before_list, storage.install()).await;
        removed.unwrap();
        let mut writer = writer.unwrap();
        for chunk in snapshot_of(&history, 2_000).await {
            writer.write(chunk).await.unwrap();
        }
        writer.finish().await.unwrap();
        assert_eq!(Model::of(&storage).await, history[9].after);
    }
}

#[tokio::test]
async fn a_file_that_disappears_during_the_removal_is_no_error() {
    let (disk, storage) = open().await;
    let first = storage.install().await.unwrap();
    let (second, aborted) =
        during_removal(storage.install(), &disk.after_list, first.abort()).await;
    aborted.unwrap();
    second.unwrap().abort().await.unwrap();
    assert_eq!(disk.disk.names(), ["state.redb"]);
}
