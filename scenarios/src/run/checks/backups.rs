//! Runs the job of `detcd backup` during the faults, and checks its backups. The job is killed often, and its bucket
//! fails at random.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::time::Duration;

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse, SnapshotRequest};
use detcd_backup_policy::{Backup, Job, Retention, Site};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join, select};
use jepsen_like::workload::Login;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::ClientHost;
use sim::random::Stream;
use tonic::Status;

use super::change_site::SimulatedSite;
use super::findings::{Findings, seconds};
use super::stored_changes::{self, StoredChanges};
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::run::shared::Shared;
use crate::workload::{Recorder, SavedSnapshot, StopSign, read_snapshot};

const CHECKER: &str = "backups";
const PERIOD: Duration = Duration::from_secs(2);
const KEEP: usize = 2;
/// The time limit of a connection attempt and of a read.
pub(super) const PATIENCE: Duration = Duration::from_millis(700);

/// Clones share the bucket.
#[derive(Clone)]
pub(crate) struct Backups {
    members: Members,
    client: ClientHost,
    recorder: Recorder,
    findings: Findings,
    bucket: Shared<BTreeSet<Backup>>,
    /// Decides the faults of the job and its bucket. `None` after the faults.
    dice: Shared<Option<Dice>>,
    /// A second job on the same machine.
    changes: StoredChanges,
}

/// One attempt to save a backup.
pub(crate) struct Attempt {
    /// The highest revision that any member had applied when the attempt began.
    least_revision: i64,
    snapshot: Shared<Option<SavedSnapshot>>,
}

impl Backups {
    pub(crate) fn new(
        members: &Members,
        client: ClientHost,
        login: Option<Login>,
        recorder: &Recorder,
        findings: &Findings,
        model: &ModelLog,
    ) -> Self {
        let (members, recorder, findings) = (members.clone(), recorder.clone(), findings.clone());
        let (bucket, dice) = Default::default();
        let mut site = SimulatedSite::new(&members, client.clone(), stored_changes::PERIOD);
        site.login = login;
        let changes = StoredChanges {
            site,
            recorder: recorder.clone(),
            findings: findings.clone(),
            model: model.clone(),
        };
        Self { members, client, recorder, findings, bucket, dice, changes }
    }

    pub(crate) fn site(&self) -> SimulatedSite {
        self.changes.site.clone()
    }

    /// Starts the jobs again and again, until `stop` is raised. Must run on the machine `client`.
    pub(crate) async fn run(self, stop: StopSign) {
        join(self.save_often(&stop), self.changes.run(&stop)).await;
    }

    async fn save_often(&self, stop: &StopSign) {
        let source = |name| Dice::new(self.members.world.streams().source(Stream::Fault, name));
        *self.dice.lock() = Some(source("bucket"));
        let mut lifetimes = source("backup job");
        while !stop.is_raised() {
            let _ = SimRuntime::timeout(lifetimes.millis(100..=4_000), self.job()).await;
        }
        *self.dice.lock() = None;
    }

    /// In a healed cluster, the job goes on to save backups and removes all expired ones.
    pub(crate) async fn save_last(self) {
        let host = self.client.host().clone();
        let checking = async move {
            self.changes.catch_up().await;
            let newest = self.bucket.lock().last().cloned();
            let is_done = || {
                let bucket = self.bucket.lock();
                bucket.len() == KEEP && bucket.first() > newest.as_ref()
            };
            let waiting = async {
                while !is_done() {
                    SimRuntime::sleep(PERIOD / 10).await;
                }
            };
            let limit = 3 * self.timeout();
            if SimRuntime::timeout(limit, select(self.job(), pin!(waiting))).await.is_err() {
                let (limit, bucket) = (seconds(limit), self.bucket.lock());
                self.findings
                    .add(CHECKER, format!("{limit} after the faults, the bucket holds {bucket:?}"));
            }
        };
        host.spawn(checking).await.expect("the machine runs");
    }

    fn timeout(&self) -> Duration {
        5 * (PERIOD + self.client.slack())
    }

    fn job(&self) -> BoxFuture<'_, Result<(), String>> {
        let retention = Retention { keep: NonZeroUsize::new(KEEP), keep_for: None };
        let job = Job {
            label: "etcd".to_owned(),
            every: Some(PERIOD),
            retention,
            timeout: self.timeout(),
        };
        async move { job.run::<SimRuntime>(self).await }.boxed()
    }

    fn happens(&self, percent: u64) -> bool {
        self.dice.lock().as_mut().is_some_and(|dice| dice.percent(percent))
    }

    fn reach_bucket(&self) -> Result<(), String> {
        if self.happens(8) { Err("the bucket fails".to_owned()) } else { Ok(()) }
    }
}

impl Site for Backups {
    type Member = usize;
    type Scratch = Attempt;

    async fn members(&self) -> Result<Vec<(String, usize)>, String> {
        let mut members = self.members.serving();
        if let Some(dice) = &mut *self.dice.lock() {
            members = dice.shuffled(members);
        }
        Ok(members.into_iter().map(|it| (format!("member {it}"), it)).collect())
    }

    async fn read(&self, member: &usize, request: RangeRequest) -> Result<RangeResponse, String> {
        let mut kv = self.changes.site.api(*member).await?.kv();
        let read =
            SimRuntime::timeout(PATIENCE + self.client.slack(), kv.range(request).boxed()).await;
        Ok(read.map_err(|_| "no answer")?.map_err(text)?.into_inner())
    }

    fn scratch(&self) -> Result<Attempt, String> {
        let revisions = self.members.all().filter_map(|it| self.members.cluster.look(it, 0));
        let least_revision = revisions.map(|view| view.revision).max().unwrap_or(0);
        Ok(Attempt { least_revision, snapshot: Shared::default() })
    }

    async fn download(&self, member: &usize, to: &Attempt) -> Result<(), String> {
        // An endpoint may be a load balancer.
        let other = self.members().await?.pop().filter(|_| self.happens(30));
        let member = other.map_or(*member, |(_, other)| other);
        let (called, mut file) = (self.recorder.now(), Vec::new());
        let mut maintenance = self.changes.site.api(member).await?.maintenance();
        let mut pieces =
            maintenance.snapshot(SnapshotRequest {}).boxed().await.map_err(text)?.into_inner();
        while let Some(piece) = pieces.message().await.map_err(text)? {
            file.extend_from_slice(&piece.blob);
        }
        *to.snapshot.lock() =
            Some(SavedSnapshot { called, time: self.recorder.now(), member: member as u64, file });
        Ok(())
    }

    /// The hash is checked when the run restores the backup.
    async fn verify(&self, attempt: &Attempt) -> Result<i64, String> {
        let read =
            read_snapshot(&attempt.snapshot.lock().as_ref().ok_or("there is no snapshot")?.file);
        read.map(|(revision, _)| revision).map_err(|error| error.to_string())
    }

    async fn list(&self) -> Result<Vec<Backup>, String> {
        self.reach_bucket()?;
        // Another cluster shares the bucket.
        let other = Backup::parse("other_1970-01-01_00-00-00.bak");
        Ok(other.into_iter().chain(self.bucket.lock().iter().cloned()).collect())
    }

    /// The history checkers compare the content of each backup.
    async fn store(&self, from: &Attempt, backup: &Backup) -> Result<(), String> {
        self.reach_bucket()?;
        let revision = self.verify(from).await?;
        from.snapshot.lock().take().into_iter().for_each(|saved| self.recorder.saved(saved));
        let least = from.least_revision;
        if revision < least {
            let problem =
                format!("{backup} has revision {revision}, but {least} was applied before");
            self.findings.add(CHECKER, problem);
        }
        let period = |it: &Backup| it.time.timestamp().unsigned_abs() / PERIOD.as_secs();
        let mut bucket = self.bucket.lock();
        if bucket.iter().any(|old| period(old) == period(backup)) {
            self.findings.add(CHECKER, format!("{backup} is the second backup in its period"));
        }
        bucket.insert(backup.clone());
        // The answer may be lost.
        self.reach_bucket()
    }

    async fn remove(&self, backup: &Backup) -> Result<(), String> {
        self.reach_bucket()?;
        let mut bucket = self.bucket.lock();
        if !bucket.remove(backup) || bucket.range(backup..).count() < KEEP {
            self.findings.add(CHECKER, format!("{backup} is removed, but has not expired"));
        }
        Ok(())
    }

    fn say(&self, result: &str) {
        tracing::info!(target: "scenario", "backup: {result}");
    }

    fn warn(&self, problem: &str) {
        self.say(problem);
    }
}

pub(super) fn text(status: Status) -> String {
    status.message().to_owned()
}
