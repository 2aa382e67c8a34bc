//! One cluster with its faults, its checks and its control API.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client_faults::{Injector, Ongoing, Outcome, Trigger};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tempfile::TempDir;

use crate::cli::Setup;
use crate::cluster::Cluster;
use crate::control::Control;
use crate::program::Processes;
use crate::script::{Fault, Step};
use crate::{Result, Variables};

/// Dropping the testbed stops the cluster and removes the folder.
pub(crate) struct Testbed {
    pub(crate) targets: Targets,
    pub(crate) variables: Variables,
    pub(crate) folder: TempDir,
    pub(crate) control: Control,
}

/// The things that faults hit.
#[derive(Clone)]
pub(crate) struct Targets {
    pub(crate) injector: Injector,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) program: Arc<OnceLock<Arc<Processes>>>,
}

impl Testbed {
    pub(crate) async fn start(setup: &Setup, seed: u64) -> Result<Self> {
        let private = Permissions::from_mode(0o700);
        let folder =
            tempfile::Builder::new().prefix("detcd-faults-").permissions(private).tempdir()?;
        let (cluster, mut variables) =
            Cluster::start(setup, Injector::new(setup.monitor()), folder.path()).await?;
        let targets = Targets::new(cluster, Arc::default());
        let control = Control::new(targets.clone(), seed);
        let address = control.listen(setup.control_port).await?;
        variables.insert("DETCD_FAULTS_URL", format!("http://{address}"));
        variables.insert("DETCD_FAULTS_SEED", seed.to_string());
        Ok(Self { targets, variables, folder, control })
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        self.control.stop();
        make_removable(self.folder.path());
    }
}

/// A program may leave read-only folders, such as Go's module cache.
fn make_removable(folder: &Path) {
    _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            make_removable(&entry.path());
        }
    }
}

impl Targets {
    pub(crate) fn new(cluster: Arc<Cluster>, program: Arc<OnceLock<Arc<Processes>>>) -> Self {
        Self { injector: cluster.injector().clone(), cluster, program }
    }

    /// Arms `step` at once. The future completes when the fault has ended, at the time `limit` at the latest.
    pub(crate) fn run(&self, step: &Step, limit: Option<Duration>) -> BoxFuture<'static, Outcome> {
        self.arm(step, limit, self.begin(step))
    }

    /// Like [`Self::run`], with a future that wraps the one of [`Self::begin`].
    pub(crate) fn arm(
        &self,
        step: &Step,
        limit: Option<Duration>,
        begin: BoxFuture<'static, Outcome<Ongoing>>,
    ) -> BoxFuture<'static, Outcome> {
        let trigger = step.trigger.as_ref().unwrap_or(&Trigger::NOW);
        self.injector.delayed_step((trigger, step.wait), &step.text, limit, begin)
    }

    /// The fault begins when the future is polled.
    pub(crate) fn begin(&self, step: &Step) -> BoxFuture<'static, Outcome<Ongoing>> {
        let Self { injector, cluster, program } = self.clone();
        match step.fault.clone() {
            Fault::Client(fault) => injector.begin(fault, cluster.admin()).boxed(),
            Fault::ExceedDeadlines(filter, lasting) => {
                Box::pin(async move { Ok(injector.exceed_deadlines(filter, lasting)) })
            }
            Fault::Cluster(fault) => cluster.begin(fault, step.dice.clone()).boxed(),
            Fault::PauseProgram(lasting) => Box::pin(async move {
                Ok(program.get().ok_or("only `run` has a program")?.clone().pause(lasting))
            }),
        }
    }
}
