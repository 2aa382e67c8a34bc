//! One member, the machines of the jobs, and the comparison of a restore with the member's history.

use std::time::Duration;

use detcd_api::etcdserverpb::{
    AuthRoleAddRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest,
};
use detcd_backup_policy::changes::{Moment, Replay, Route, Survey, Time};
use detcd_backup_policy::{Job, Retention};
use detcd_etcd_format::{SnapshotContent, encode_row};
use futures_util::FutureExt as _;
use futures_util::future::{AbortHandle, abortable};
use openraft_rt::AsyncRuntime as _;
use sim::random::dice::Dice;
use sim::{ClientHost, ClusterConfig, SimRuntime as R, Stream, run_client};

use crate::place::{JobSite, Place, download, verified_revision};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) dice: Dice,
    pub(crate) place: Place,
    pub(crate) job: Job,
    pub(crate) machines: [ClientHost; 3],
    running: [Option<AbortHandle>; 3],
    host: ClientHost,
    pub(crate) revision: i64,
    changes: i64,
}

impl World {
    pub(crate) fn run<F>(seed: u64, test: impl FnOnce(Self) -> F + Send + 'static) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        run_client(seed, ClusterConfig::with_members(1), move |cluster, host| async move {
            while cluster.leader().is_none() || download(&host).await.is_err() {
                R::sleep(SECOND).await;
            }
            let dice = |name| Dice::new(cluster.world().streams().source(Stream::Fault, name));
            let machines = [2, 3, 4].map(|it| cluster.client(&format!("job{it}"), it));
            machines.iter().chain([&host]).for_each(|it| it.host().set_wall_clock_right());
            let retention = Retention { keep: None, keep_for: None };
            let (every, timeout) = (Some(3600 * SECOND), 3600 * SECOND);
            let job = Job { label: "etcd".to_owned(), every, retention, timeout };
            let (dice, place, running) =
                (dice("test"), Place::new(dice("place")), Default::default());
            test(Self { seed, dice, place, job, machines, running, host, revision: 1, changes: 0 })
                .await
        })
    }

    /// Kills the job of this machine first.
    pub(crate) fn start(&mut self, machine: usize, with_changes: bool) {
        self.kill(machine);
        let site = JobSite { place: self.place.clone(), host: self.machines[machine].clone() };
        let job = self.job.clone();
        let (job, handle) = abortable(async move {
            match with_changes {
                true => job.run_with_changes::<R>(&site).boxed().await,
                false => job.run::<R>(&site).boxed().await,
            }
        });
        drop(self.machines[machine].host().spawn(job));
        self.running[machine] = Some(handle);
    }

    pub(crate) fn kill(&mut self, machine: usize) {
        self.running[machine].take().iter().for_each(AbortHandle::abort);
    }

    /// Changes keys, leases and roles for this long.
    pub(crate) async fn work(&mut self, lasting: Duration) {
        let (client, began) = (self.host.api(1, SECOND).await.expect("it runs"), Time::now::<R>());
        while Time::now::<R>().since(began) < lasting {
            self.changes += 1;
            let (id, key) = (self.changes, format!("key{}", self.dice.below(5)));
            let (mut kv, mut leases, mut auth) = (client.kv(), client.lease(), client.auth());
            let header = match self.dice.below(20) {
                0 => {
                    let grant = leases.lease_grant(LeaseGrantRequest { id, ttl: 9_000 });
                    grant.boxed().await.map(|it| it.into_inner().header)
                }
                1 => {
                    let add = auth.role_add(AuthRoleAddRequest { name: id.to_string() });
                    add.boxed().await.map(|it| it.into_inner().header)
                }
                2..=4 => {
                    let delete = kv.delete_range(DeleteRangeRequest::between(key, "z"));
                    delete.boxed().await.map(|it| it.into_inner().header)
                }
                _ => {
                    let put = kv.put(PutRequest::new(key, id.to_string()));
                    put.boxed().await.map(|it| it.into_inner().header)
                }
            };
            self.revision = header.expect("the member serves").unwrap_or_default().revision;
            R::sleep(self.dice.millis(1..=150)).await;
        }
    }

    pub(crate) async fn survey(&self) -> Survey<'_, Place> {
        let survey = Survey::new(&self.place, self.place.backups(), Time::now::<R>()).await;
        survey.expect("the place can be read")
    }

    /// What `list` and `verify --all` know.
    pub(crate) async fn checked(&self) -> Survey<'_, Place> {
        let mut survey = self.survey().await;
        for backup in self.place.backups() {
            survey.check_changes(&backup).await.expect("the place can be read");
        }
        survey
    }

    /// A snapshot with all revisions up to now.
    pub(crate) async fn history(&self) -> Vec<u8> {
        download(&self.host).await.expect("the member serves")
    }

    /// Restores as `restore --at` does, and panics unless the result has exactly the rows of `history`.
    pub(crate) async fn restore(&self, moment: Moment, history: &[u8]) -> (Route, Vec<u8>) {
        let failed = |problem| -> ! { panic!("seed {}: {moment:?}: {problem}", self.seed) };
        let route = self.survey().await.route(moment).await.unwrap_or_else(|it| failed(it));
        let snapshot = &self.place.files().snapshots[&route.backup].clone();
        let (read, mut file) = (&|name| self.place.read(&route.backup, name), Vec::new());
        let written = Replay { route: &route, snapshot, read }.write_snapshot(&mut file);
        let revision =
            written.and_then(|()| verified_revision(&file)).unwrap_or_else(|it| failed(it));
        if revision != route.revision || rows(&file, i64::MAX) != rows(history, revision) {
            failed(format!("{route:?} gives the wrong rows"));
        }
        (route, file)
    }
}

fn rows(snapshot: &[u8], last: i64) -> Vec<u8> {
    let (content, mut rows) =
        (SnapshotContent::open(&snapshot).expect("it is a snapshot"), Vec::new());
    let read = content.rows(|revision, row| {
        if revision.main <= last {
            encode_row(row, &mut rows);
        }
        Ok(())
    });
    read.map(|_| rows).expect("it is a snapshot")
}

/// The ids of the leases, and the names of the roles.
pub(crate) fn leases_and_roles(snapshot: &[u8]) -> (Vec<i64>, Vec<String>) {
    let state =
        SnapshotContent::open(&snapshot).and_then(|it| it.state()).expect("it is a snapshot");
    (state.leases.iter().map(|it| it.0).collect(), state.roles.into_iter().map(|it| it.0).collect())
}
