//! The `save` command.

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write as _;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_backup_policy::changes::{ChangeSite, Connection, FileName, Pieces, Summary};
use detcd_backup_policy::{Backup, Examined, Job, Retention, Site};
use detcd_ctl::cli::Global;
use detcd_ctl::discovery;
use detcd_ctl::session::Session;
use detcd_runtime::tokio::TokioRuntime;
use futures_util::TryStreamExt as _;

use crate::flags::Save;
use crate::location::Location;
use crate::output::{self, message};
use crate::scratch::Scratch;
use crate::snapshot::{self, OpenSnapshot};

const DEFAULT_LABEL: &str = "etcd";
/// A job examines the snapshot of its own chain, and the newest one.
const REMEMBERED_MAX: usize = 2;

pub(crate) async fn run(flags: &Save) -> Result<(), String> {
    let job = Job {
        label: flags.place.label.as_deref().unwrap_or(DEFAULT_LABEL).to_owned(),
        every: flags.every,
        retention: Retention { keep: flags.keep, keep_for: flags.keep_for },
        timeout: flags.timeout,
    };
    let location = Location::new(&flags.place)?;
    let (began, examined) = (Instant::now(), Mutex::default());
    let site = RealSite { cluster: &flags.cluster, location, began, examined };
    if flags.changes {
        // This creates a missing folder. The job reports any problem with it, and tries again.
        let _ = site.scratch();
        return job.run_with_changes::<TokioRuntime>(&site).await;
    }
    job.run::<TokioRuntime>(&site).await
}

/// A backup with the result of [`Location::version`] and the hour of the job. Damage on the device changes no version.
type Version = (Backup, String, u64);

struct RealSite<'a> {
    cluster: &'a Global,
    location: Location,
    began: Instant,
    examined: Mutex<VecDeque<(Version, Examined)>>,
}

impl Site for RealSite<'_> {
    type Member = Global;
    type Scratch = Scratch;

    async fn members(&self) -> Result<Vec<(String, Global)>, String> {
        let cluster = discovery::with_endpoints(self.cluster).await.map_err(message)?;
        let member = |endpoint: &String| {
            (endpoint.clone(), Global { endpoints: vec![endpoint.clone()], ..cluster.clone() })
        };
        Ok(cluster.endpoints.iter().map(member).collect())
    }

    async fn read(&self, member: &Global, request: RangeRequest) -> Result<RangeResponse, String> {
        snapshot::read(member, request).await.map_err(message)
    }

    fn scratch(&self) -> Result<Scratch, String> {
        self.location.scratch()
    }

    async fn download(&self, member: &Global, to: &Scratch) -> Result<(), String> {
        snapshot::receive(member, &to.file()).await.map_err(message)
    }

    async fn verify(&self, snapshot: &Scratch) -> Result<i64, String> {
        let verified = snapshot::verified_revision(&snapshot.file()).await;
        verified.map_err(|error| format!("cannot verify the received snapshot: {error}"))
    }

    async fn list(&self) -> Result<Vec<Backup>, String> {
        Ok(self.location.list().await?.into_keys().collect())
    }

    async fn store(&self, from: &Scratch, backup: &Backup) -> Result<(), String> {
        let is_stored = self.store_if_free(from, backup).await?;
        is_stored.then_some(()).ok_or_else(|| format!("{backup} exists; save again in a second"))
    }

    async fn store_if_free(&self, from: &Scratch, backup: &Backup) -> Result<bool, String> {
        self.location.store(from, backup).await
    }

    async fn examine(&self, backup: &Backup) -> Result<Option<Examined>, String> {
        let hour = self.began.elapsed().as_secs() / 3600;
        let key = (backup.clone(), self.location.version(backup).await?, hour);
        let known = || self.examined.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, examined)) = known().iter().find(|(other, _)| *other == key) {
            return Ok(Some(examined.clone()));
        }
        let examined = self.location.fetch(backup).await?.examine().await?;
        known().push_front((key, examined.clone()));
        known().truncate(REMEMBERED_MAX);
        Ok(Some(examined))
    }

    async fn remove(&self, backup: &Backup) -> Result<(), String> {
        self.location.remove(backup).await
    }

    fn say(&self, result: &str) {
        output::say(result);
    }

    fn warn(&self, problem: &str) {
        output::warn(problem);
    }
}

impl ChangeSite for RealSite<'_> {
    async fn connect(&self, member: &Global) -> Result<Box<dyn Connection>, String> {
        let session = Session::open_without_retry(&member.endpoints[0], member).await;
        Ok(Box::new(session.map_err(message)?.client))
    }

    async fn collect(&self, mut pieces: Pieces, to: &Scratch) -> Result<(), String> {
        let failed = |error| format!("cannot write {}: {error}", to.file().display());
        let mut file = File::create(to.file()).map_err(failed)?;
        while let Some(piece) = pieces.try_next().await? {
            file.write_all(&piece).map_err(failed)?;
        }
        Ok(())
    }

    async fn summarize(&self, snapshot: &Scratch) -> Result<Summary, String> {
        OpenSnapshot::new(&snapshot.file())?.summarize().await
    }

    async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        self.location.list_changes(backup).await
    }

    async fn read_changes(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        self.location.read_changes(backup, name).await
    }

    async fn write_changes(
        &self,
        backup: &Backup,
        name: FileName,
        content: Bytes,
    ) -> Result<(), String> {
        self.location.write_changes(backup, name, content).await
    }
}
