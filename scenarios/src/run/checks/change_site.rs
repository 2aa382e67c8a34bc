//! The bucket and the endpoints of a simulated `detcd backup save --changes`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{AuthenticateRequest, RangeRequest, RangeResponse, SnapshotRequest};
use detcd_api::{Client, Error};
use detcd_backup_policy::changes::*;
use detcd_backup_policy::{Backup, Job, Retention, Site};
use detcd_node::grpc::Channel;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use jepsen_like::workload::Login;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::ClientHost;

use super::backups::{PATIENCE, text};
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::run::shared::Shared;
use crate::workload::read_snapshot;

#[derive(Clone, Default)]
pub(crate) struct Stored {
    pub(crate) snapshot: Vec<u8>,
    /// The member that sent the snapshot.
    pub(crate) member: usize,
    pub(crate) files: BTreeMap<FileName, Bytes>,
}

impl Stored {
    pub(crate) fn read(&self, name: FileName) -> Result<Bytes, String> {
        self.files.get(&name).cloned().ok_or_else(|| format!("{name} does not exist"))
    }

    /// Returns a snapshot file.
    pub(crate) fn restore(&self, route: &Route) -> Result<Vec<u8>, String> {
        let replay = Replay { route, snapshot: &self.snapshot, read: &|name| self.read(name) };
        let mut file = Vec::new();
        replay.write_snapshot(&mut file).map(|()| file)
    }
}

/// Clones share the bucket.
#[derive(Clone)]
pub(crate) struct SimulatedSite {
    pub(crate) members: Members,
    pub(crate) client: ClientHost,
    /// `None` without authentication.
    pub(crate) login: Option<Login>,
    period: Duration,
    /// Decides the faults of the bucket. `None` if it has none.
    pub(crate) faults: Shared<Option<Dice>>,
    pub(crate) warnings: Shared<Vec<String>>,
    bucket: Shared<BTreeMap<Backup, Stored>>,
    /// The chains that retention has removed.
    removed: Shared<Vec<Chain>>,
}

impl SimulatedSite {
    pub(crate) fn new(members: &Members, client: ClientHost, period: Duration) -> Self {
        let (login, faults, warnings, bucket, removed) = Default::default();
        Self { members: members.clone(), client, login, period, faults, warnings, bucket, removed }
    }

    pub(crate) fn keep_for(&self) -> Duration {
        self.period * 3 / 2
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(10) + 5 * self.client.slack()
    }

    /// Must run on the machine `client`.
    pub(crate) fn job(&self) -> BoxFuture<'static, Result<(), String>> {
        let retention = Retention { keep: None, keep_for: Some(self.keep_for()) };
        let job = Job {
            label: "etcd".into(),
            every: Some(self.period),
            retention,
            timeout: self.timeout(),
        };
        let site = self.clone();
        async move { job.run_with_changes::<SimRuntime>(&site).await }.boxed()
    }

    pub(crate) fn catalog(&self) -> Catalog {
        Catalog(self.bucket.lock().iter().map(|(backup, stored)| chain(backup, stored)).collect())
    }

    pub(crate) fn stored(&self, route: &Route) -> Stored {
        self.bucket.lock()[&route.backup].clone()
    }

    /// No file is missing, no gap is silent, and retention has taken no moment of the kept period.
    pub(crate) fn check(&self) -> Result<(), String> {
        let (kept, whole) = (self.catalog(), self.catalog_without_retention());
        kept.0.iter().find_map(Chain::cut).map_or(Ok(()), Err)?;
        let warnings = self.warnings.lock();
        if let Some(warning) = warnings.iter().find(|it| it.contains("another history")) {
            return Err(format!("the job does not recognise its cluster: {warning}"));
        }
        if whole.gaps().len() > warnings.iter().filter(|it| it.contains("gap")).count() {
            return Err(format!("the job has not reported all the gaps {:?}", whole.gaps()));
        }
        let Time(now) = Time::now::<SimRuntime>();
        for time in (now - self.keep_for().as_millis() as i64..now).step_by(500).map(Time) {
            let has = |catalog: &Catalog| catalog.route(Moment::Time(time)).is_ok();
            if !has(&kept) && has(&whole) {
                return Err(format!("at {}, retention has removed the state of {time}", Time(now)));
            }
        }
        Ok(())
    }

    fn catalog_without_retention(&self) -> Catalog {
        let mut chains = [self.catalog().0, self.removed.lock().clone()].concat();
        chains.sort_by_key(|chain| chain.backup.time);
        Catalog(chains)
    }

    fn reach_bucket(&self) -> Result<(), String> {
        let fails = self.faults.lock().as_mut().is_some_and(|dice| dice.percent(6));
        if fails { Err("the bucket fails".to_owned()) } else { Ok(()) }
    }

    pub(crate) async fn api(&self, member: usize) -> Result<Client<Channel>, String> {
        let connected = self.client.connect(member, PATIENCE).await;
        let channel = connected.map_err(|error| format!("{error:?}"))?;
        let client = |channel| Client::new(channel, http::Uri::from_static("http://member"));
        let Some(name) = self.login.as_ref().map(Login::name) else { return Ok(client(channel)) };
        let request = AuthenticateRequest { name: name.to_owned(), password: name.to_owned() };
        let mut auth = client(channel.clone()).auth();
        let login = auth.authenticate(request).boxed();
        let answer = SimRuntime::timeout(PATIENCE + 2 * self.client.slack(), login).await;
        let token = match answer.map_err(|_| "no answer")? {
            Err(status) if Error::from_status(&status) == Some(Error::AuthNotEnabled) => {
                return Ok(client(channel));
            }
            answer => answer.map_err(text)?.into_inner().token,
        };
        let token = token.parse().expect("tokens are ASCII");
        Ok(client(channel.with_header(Some((http::HeaderName::from_static("token"), token)))))
    }
}

fn chain(backup: &Backup, stored: &Stored) -> Chain {
    Chain::new(backup.clone(), stored.files.keys().copied().collect())
}

impl Site for SimulatedSite {
    type Member = usize;
    type Scratch = Shared<Stored>;

    async fn members(&self) -> Result<Vec<(String, usize)>, String> {
        let members = self.members.serving().into_iter().rev();
        Ok(members.map(|it| (format!("member {it}"), it)).collect())
    }

    async fn read(&self, member: &usize, request: RangeRequest) -> Result<RangeResponse, String> {
        let read = self.connect(member).await?.range(request);
        SimRuntime::timeout(PATIENCE + self.client.slack(), read)
            .await
            .map_err(|_| "no answer")?
            .map_err(text)
    }

    fn scratch(&self) -> Result<Self::Scratch, String> {
        Ok(Shared::default())
    }

    async fn download(&self, member: &usize, to: &Self::Scratch) -> Result<(), String> {
        let mut maintenance = self.api(*member).await?.maintenance();
        let pieces = maintenance.snapshot(SnapshotRequest {}).boxed().await.map_err(text)?;
        let pieces: Vec<Bytes> =
            pieces.into_inner().map_ok(|it| it.blob).try_collect().await.map_err(text)?;
        *to.lock() = Stored { snapshot: pieces.concat(), member: *member, ..Stored::default() };
        Ok(())
    }

    async fn verify(&self, scratch: &Self::Scratch) -> Result<i64, String> {
        Ok(read_snapshot(&scratch.lock().snapshot).map_err(|error| error.to_string())?.0)
    }

    async fn list(&self) -> Result<Vec<Backup>, String> {
        self.reach_bucket().map(|()| self.bucket.lock().keys().cloned().collect())
    }

    async fn store(&self, from: &Self::Scratch, backup: &Backup) -> Result<(), String> {
        self.reach_bucket()?;
        self.bucket.lock().insert(backup.clone(), from.lock().clone());
        // The answer may be lost.
        self.reach_bucket()
    }

    async fn remove(&self, backup: &Backup) -> Result<(), String> {
        self.reach_bucket()?;
        self.removed.lock().extend(self.bucket.lock().remove(backup).map(|it| chain(backup, &it)));
        Ok(())
    }

    fn say(&self, result: &str) {
        tracing::info!(target: "scenario", "changes: {result}");
    }

    fn warn(&self, problem: &str) {
        self.say(problem);
        self.warnings.lock().push(problem.to_owned());
    }
}

impl ChangeSite for SimulatedSite {
    async fn connect(&self, member: &usize) -> Result<Box<dyn Connection>, String> {
        Ok(Box::new(self.api(*member).await?))
    }

    async fn collect(&self, pieces: Pieces, to: &Self::Scratch) -> Result<(), String> {
        let pieces: Vec<Bytes> = pieces.try_collect().await?;
        let snapshot = pieces.concat();
        assert!(
            read_snapshot(&snapshot).is_ok_and(|(_, keys)| keys.is_empty()),
            "the users come without keys"
        );
        to.lock().snapshot = snapshot;
        Ok(())
    }

    async fn summarize(&self, scratch: &Self::Scratch) -> Result<Summary, String> {
        Summary::of(&scratch.lock().snapshot)
    }

    async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        self.reach_bucket().map(|()| self.bucket.lock()[backup].files.keys().copied().collect())
    }

    async fn read_changes(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        self.reach_bucket().and_then(|()| self.bucket.lock()[backup].read(name))
    }

    /// The write takes effect even if the job is killed meanwhile.
    async fn write_changes(
        &self,
        backup: &Backup,
        name: FileName,
        content: Bytes,
    ) -> Result<(), String> {
        self.reach_bucket()?;
        let delay = self.faults.lock().as_mut().map_or(Duration::ZERO, |dice| dice.millis(0..=300));
        let (bucket, backup) = (self.bucket.clone(), backup.clone());
        let writing = SimRuntime::spawn(async move {
            SimRuntime::sleep(delay).await;
            bucket.lock().entry(backup).and_modify(|stored| _ = stored.files.insert(name, content));
        });
        writing.await.expect("the machine runs");
        self.reach_bucket()
    }
}
