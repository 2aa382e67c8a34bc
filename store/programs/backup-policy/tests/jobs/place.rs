//! A location in memory that several jobs share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse, SnapshotRequest};
use detcd_backup_policy::changes::{Archive, ChangeSite, Connection, FileName, Pieces, Summary};
use detcd_backup_policy::{Backup, Examined, Site};
use detcd_etcd_format::SnapshotContent;
use futures_util::{FutureExt as _, TryStreamExt as _};
use openraft_rt::AsyncRuntime as _;
use sim::random::dice::Dice;
use sim::{ClientHost, SimRuntime as R};

pub(crate) struct Files {
    pub(crate) snapshots: BTreeMap<Backup, Vec<u8>>,
    pub(crate) changes: BTreeMap<Backup, BTreeMap<FileName, Bytes>>,
    /// Decides the delays and the failures.
    pub(crate) dice: Dice,
    pub(crate) failure_percent: u64,
    /// Whether a snapshot replaces one with its name, as with earlier releases.
    pub(crate) overwrites: bool,
    pub(crate) removals_hang: bool,
    /// The names that a second job has asked for.
    pub(crate) contested: BTreeSet<Backup>,
}

/// Reading it through [`Archive`] takes no time and never fails by chance.
#[derive(Clone)]
pub(crate) struct Place(Arc<Mutex<Files>>);

impl Place {
    pub(crate) fn new(dice: Dice) -> Self {
        let (snapshots, changes, failure_percent, overwrites, removals_hang, contested) =
            Default::default();
        let files = Files {
            snapshots,
            changes,
            dice,
            failure_percent,
            overwrites,
            removals_hang,
            contested,
        };
        Self(Arc::new(Mutex::new(files)))
    }

    pub(crate) fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().expect("no test has panicked")
    }

    pub(crate) fn backups(&self) -> Vec<Backup> {
        self.files().snapshots.keys().cloned().collect()
    }

    pub(crate) fn read(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        let content = self.files().changes.get(backup).and_then(|it| it.get(&name).cloned());
        content.ok_or_else(|| format!("{name} does not exist"))
    }

    /// Half of a call. A job can be killed in it.
    async fn travel(&self) -> Result<(), String> {
        let (delay, fails) = {
            let files = &mut *self.files();
            (files.dice.millis(1..=40), files.dice.percent(files.failure_percent))
        };
        R::sleep(delay).await;
        if fails { Err("the location fails".to_owned()) } else { Ok(()) }
    }

    /// The change may take effect although the call fails, or after the job was killed.
    async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Files) -> T + Send + 'static,
    ) -> Result<T, String> {
        let place = self.clone();
        let arriving =
            R::spawn(async move { place.travel().await.map(|()| change(&mut place.files())) });
        let result = arriving.await.expect("the machine runs")?;
        self.travel().await.map(|()| result)
    }
}

/// The checks of `detcdutl snapshot restore`.
pub(crate) fn verified_revision(snapshot: &[u8]) -> Result<i64, String> {
    let (database, hash) = snapshot.split_at(snapshot.len().saturating_sub(32));
    if digest(&SHA256, database).as_ref() != hash {
        return Err("its hash is wrong".to_owned());
    }
    let machine = SnapshotContent::open(&database).and_then(|it| it.machine(it.state()?));
    machine.map(|machine| machine.revision()).map_err(|error| error.to_string())
}

impl Archive for Place {
    async fn has(&self, backup: &Backup) -> Result<bool, String> {
        Ok(self.files().snapshots.contains_key(backup))
    }

    async fn examine(&self, backup: &Backup) -> Result<Examined, String> {
        let files = self.files();
        let snapshot = files.snapshots.get(backup).ok_or("the snapshot does not exist")?;
        Ok(verified_revision(snapshot).and_then(|_| Summary::of(snapshot)))
    }

    async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        Ok(self.files().changes.get(backup).into_iter().flat_map(BTreeMap::keys).copied().collect())
    }

    async fn read_changes(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        self.read(backup, name)
    }
}

#[derive(Clone)]
pub(crate) struct JobSite {
    pub(crate) place: Place,
    pub(crate) host: ClientHost,
}

type Scratch = Mutex<Vec<u8>>;

fn content(scratch: &Scratch) -> MutexGuard<'_, Vec<u8>> {
    scratch.lock().expect("no test has panicked")
}

pub(crate) async fn download(host: &ClientHost) -> Result<Vec<u8>, String> {
    let client = host.api(1, Duration::from_secs(1)).await.map_err(|it| format!("{it:?}"))?;
    let pieces = client.maintenance().snapshot(SnapshotRequest {}).boxed().await;
    let pieces = pieces.map_err(|it| it.to_string())?.into_inner().map_ok(|piece| piece.blob);
    Ok(pieces.try_collect::<Vec<_>>().await.map_err(|it| it.to_string())?.concat())
}

impl Site for JobSite {
    type Member = ();
    type Scratch = Scratch;

    async fn members(&self) -> Result<Vec<(String, ())>, String> {
        Ok(vec![("the member".to_owned(), ())])
    }

    async fn read(&self, member: &(), request: RangeRequest) -> Result<RangeResponse, String> {
        let read = self.connect(member).await?.range(request);
        read.await.map_err(|status| status.to_string())
    }

    fn scratch(&self) -> Result<Scratch, String> {
        Ok(Scratch::default())
    }

    async fn download(&self, (): &(), to: &Scratch) -> Result<(), String> {
        let snapshot = download(&self.host).await?;
        *content(to) = snapshot;
        self.place.travel().await
    }

    async fn verify(&self, snapshot: &Scratch) -> Result<i64, String> {
        verified_revision(&content(snapshot))
    }

    async fn list(&self) -> Result<Vec<Backup>, String> {
        self.place.travel().await.map(|()| self.place.backups())
    }

    async fn store(&self, from: &Scratch, backup: &Backup) -> Result<(), String> {
        let (snapshot, backup) = (content(from).clone(), backup.clone());
        self.place.change(move |files| _ = files.snapshots.insert(backup, snapshot)).await
    }

    async fn store_if_free(&self, from: &Scratch, backup: &Backup) -> Result<bool, String> {
        let (snapshot, backup) = (content(from).clone(), backup.clone());
        let store = move |files: &mut Files| {
            if files.snapshots.contains_key(&backup) {
                files.contested.insert(backup.clone());
                if !files.overwrites {
                    return false;
                }
            }
            files.snapshots.insert(backup, snapshot);
            true
        };
        self.place.change(store).await
    }

    async fn examine(&self, backup: &Backup) -> Result<Option<Examined>, String> {
        self.place.travel().await?;
        self.place.examine(backup).await.map(Some)
    }

    async fn remove(&self, backup: &Backup) -> Result<(), String> {
        if self.place.files().removals_hang {
            std::future::pending::<()>().await;
        }
        let (snapshot, changes) = (backup.clone(), backup.clone());
        self.place.change(move |files| _ = files.snapshots.remove(&snapshot)).await?;
        self.place.change(move |files| _ = files.changes.remove(&changes)).await
    }

    fn say(&self, _: &str) {}

    fn warn(&self, _: &str) {}
}

impl ChangeSite for JobSite {
    async fn connect(&self, (): &()) -> Result<Box<dyn Connection>, String> {
        let client = self.host.api(1, Duration::from_secs(1)).await;
        Ok(Box::new(client.map_err(|error| format!("{error:?}"))?))
    }

    async fn collect(&self, pieces: Pieces, to: &Scratch) -> Result<(), String> {
        let pieces: Vec<Bytes> = pieces.try_collect().await?;
        *content(to) = pieces.concat();
        Ok(())
    }

    async fn summarize(&self, snapshot: &Scratch) -> Result<Summary, String> {
        Summary::of(&*content(snapshot))
    }

    async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        self.place.travel().await?;
        self.place.list_changes(backup).await
    }

    async fn read_changes(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        self.place.travel().await.and_then(|()| self.place.read(backup, name))
    }

    async fn write_changes(
        &self,
        backup: &Backup,
        name: FileName,
        content: Bytes,
    ) -> Result<(), String> {
        let backup = backup.clone();
        self.place
            .change(move |it| _ = it.changes.entry(backup).or_default().insert(name, content))
            .await
    }
}
