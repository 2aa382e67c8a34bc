//! The `save` command.

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_backup_policy::{Backup, Job, Retention, Site};
use detcd_ctl::cli::Global;
use detcd_ctl::discovery;
use detcd_runtime::tokio::TokioRuntime;

use crate::flags::Save;
use crate::location::Location;
use crate::output::{self, message};
use crate::scratch::Scratch;
use crate::snapshot;

const DEFAULT_LABEL: &str = "etcd";

pub(crate) async fn run(flags: &Save) -> Result<(), String> {
    let job = Job {
        label: flags.place.label.as_deref().unwrap_or(DEFAULT_LABEL).to_owned(),
        every: flags.every,
        retention: Retention { keep: flags.keep, keep_for: flags.keep_for },
        timeout: flags.timeout,
    };
    let site = RealSite { cluster: &flags.cluster, location: Location::new(&flags.place)? };
    job.run::<TokioRuntime>(&site).await
}

struct RealSite<'a> {
    cluster: &'a Global,
    location: Location,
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
        self.location.store(from, backup).await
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
