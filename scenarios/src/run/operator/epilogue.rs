//! Ends a clean run with the undo, the takeover and the mistake of its plan. The history does not include this part.

use std::time::Duration;

use detcd_api::etcdserverpb::AuthDisableRequest;
use futures_util::FutureExt;
use jepsen_like::calls::Log;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::random::Stream;

use super::mistakes::{CarelessOperator, Checked, Trouble};
use super::takeover::Takeover;
use crate::dice::Dice;
use crate::plan::{Actor, Plan};
use crate::run::actors::undo;
use crate::run::checks::change_site::SimulatedSite;
use crate::run::checks::findings::Findings;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::workload::{Login, Machine, Recorder, Session};

pub(crate) struct Epilogue<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) members: &'a Members,
    pub(crate) log: &'a ModelLog,
    pub(crate) recorder: &'a Recorder,
    pub(crate) findings: &'a Findings,
    /// The bucket of the run's backups.
    pub(crate) site: Option<SimulatedSite>,
    /// The time limit of a recovery.
    pub(crate) limit: Duration,
}

impl Epilogue<'_> {
    /// Returns the description of each part. It says so if the cluster was in no state for that part.
    pub(crate) async fn run(self) -> Vec<String> {
        let (members, cluster) = (self.members, &self.plan.cluster);
        let dice = |name| Dice::new(members.world.streams().source(Stream::Fault, name));
        let mut done = Vec::new();
        if let Some(site) = self.site.clone().filter(|_| cluster.has(Actor::Undo)) {
            let undoing =
                site.client.host().spawn(undo::run(site.clone(), self.log.clone(), dice("undo")));
            let undoing = async { undoing.await.expect("an undo does not panic") };
            done.push(self.perform("undo", Actor::Undo.description(), undoing).await);
        }
        let is_last = !cluster.has(Actor::Takeover) && cluster.mistake.is_none();
        let may_lose = is_last && cluster.speeds.is_default() && cluster.has(Actor::Undo);
        if let Some(site) = self.site.clone().filter(|_| may_lose) {
            let losing = async {
                self.disable_auth().await?;
                let job = site.client.host().spawn(undo::lose_cluster(site.clone()));
                job.await.expect("the job does not panic")
            };
            let description = "the cluster was lost while changes were stored".to_owned();
            done.push(self.perform("stored changes", description, losing).await);
        }
        if cluster.has(Actor::Takeover) {
            let client = members.client("takeover");
            let takeover = Takeover::new(self.plan, members, self.log, &client, dice("takeover"));
            let taking_over = async {
                self.disable_auth().await?;
                client.host().spawn(takeover.run()).await.expect("a takeover does not panic")
            };
            done.push(self.perform("takeover", Actor::Takeover.description(), taking_over).await);
        }
        if let Some(mistake) = cluster.mistake {
            let client = members.client("careless-operator");
            let session = Session::new(Machine::new(client.clone(), &members.world), self.recorder);
            let (members, dice, limit) = (members.clone(), dice("mistake"), self.limit);
            let making = async {
                self.disable_auth().await?;
                let made =
                    CarelessOperator { members, client, session, dice, limit }.make(mistake).await;
                made.map_err(|trouble| match trouble {
                    Trouble::Violation(it) => {
                        Trouble::Violation(format!("after `{}`, {it}", mistake.name()))
                    }
                    Trouble::Unsuitable => trouble,
                })
            };
            done.push(self.perform("mistake", mistake.description(), making).await);
        }
        done
    }

    async fn perform(
        &self,
        checker: &str,
        description: String,
        part: impl Future<Output = Checked>,
    ) -> String {
        let begin = self.members.world.true_time();
        let result = if self.findings.list().is_empty() {
            self.members.log.note(&description);
            part.await
        } else {
            Err(Trouble::Unsuitable)
        };
        match result {
            Ok(()) => {}
            Err(Trouble::Unsuitable) => {
                return format!("skipped in an unsuitable cluster: {description}");
            }
            Err(Trouble::Violation(problem)) => self.findings.add_since(begin, checker, problem),
        }
        description
    }

    /// The checks of takeovers and mistakes do not log in.
    async fn disable_auth(&self) -> Checked {
        if !self.log.look(|store| store.tables.accounts.is_enabled) {
            return Ok(());
        }
        let leader = self.members.leader().ok_or(Trouble::Unsuitable)?;
        let client = self.members.client("administrator");
        let mut site = SimulatedSite::new(self.members, client.clone(), Duration::ZERO);
        site.login = Some(Login::root());
        let disabling = async move {
            site.api(leader)
                .await
                .ok()?
                .auth()
                .auth_disable(AuthDisableRequest {})
                .boxed()
                .await
                .ok()?;
            // The other members apply the change with the next heartbeat.
            SimRuntime::sleep(Duration::from_millis(300) + site.client.slack()).await;
            Some(())
        };
        client.host().spawn(disabling).await.ok().flatten().ok_or(Trouble::Unsuitable)
    }
}
