//! Creates the client machines of a run, and the proxy that they use.

use std::sync::Arc;

use sim::Host;
use sim::cluster::{ClientHost, PROXY};

use super::Run;
use crate::plan::ClusterPlan;
use crate::run::checks::audit_logs;
use crate::run::checks::backups::Backups;
use crate::run::cluster::proxy::{self, RunningProxy};
use crate::workload::{
    ClientSetup, Endpoints, Machine, Operator, Protocol, Session, Tasks, Version, set_up,
};

impl Run {
    pub(super) fn machine(&self, name: &str) -> Machine {
        Machine::new(self.members.client(name), &self.world)
    }

    pub(super) fn crew(&self) -> ClientSetup<impl Fn(&str) -> Machine> {
        ClientSetup {
            machine: |name: &str| self.machine(name),
            recorder: self.recorder.clone(),
            members: self.members.endpoints.clone(),
            workload: self.plan.workload.clone(),
            version: Version::NEWEST,
        }
    }

    pub(super) async fn start_proxy(&self) -> Option<RunningProxy> {
        Some(proxy::start(&self.members, self.plan.cluster.proxy?, &self.plan.cluster).await)
    }

    /// With `backups`, starts the backup job. With `audit`, starts a task that makes writes to the audit logs fail.
    pub(super) fn start_side_jobs(&self) -> (Tasks, Option<Backups>) {
        let mut tasks = Tasks::default();
        if self.plan.cluster.audit {
            let disturbing = audit_logs::disturb(self.members.clone(), tasks.stop.clone());
            tasks.start(&self.machine("saboteur"), disturbing);
        }
        let backups = self.plan.cluster.has_backups().then(|| {
            let client = self.members.client("backup");
            let backups = Backups::new(
                &self.members,
                client.clone(),
                self.crew().login(),
                &self.recorder,
                &self.findings,
                &self.model,
            );
            *self.site.lock() = Some(backups.site());
            tasks
                .start(&Machine::new(client, &self.world), backups.clone().run(tasks.stop.clone()));
            backups
        });
        (tasks, backups)
    }

    /// With a proxy, the workload knows no other endpoint. Steps and checks still do.
    pub(super) fn workload_crew(
        &self,
        proxy: Option<Host>,
    ) -> ClientSetup<impl Fn(&str) -> Machine> {
        let ClientSetup { recorder, members, workload, version, .. } = self.crew();
        let members = if proxy.is_some() { Endpoints::new([PROXY]) } else { members };
        let ClusterPlan { json, deadline, .. } = self.plan.cluster;
        let findings = self.findings.clone();
        let complain = move |problem| findings.add("JSON gateway", problem);
        let protocol = Protocol { json: json.then(|| Arc::new(complain) as _), deadline };
        let machine = move |name: &str| {
            let client =
                proxy.iter().cloned().fold(self.members.client(name), ClientHost::with_proxy);
            Machine::new(client, &self.world).speaking(protocol.clone())
        };
        ClientSetup { machine, recorder, members, workload, version }
    }

    pub(super) async fn users_are_set_up(&self) -> bool {
        let users = self.plan.workload.users;
        if users == 0 {
            return true;
        }
        let mut session = Session::new(self.machine("set-up"), &self.recorder);
        let is_done = set_up(&mut session, &self.members.endpoints, users).await;
        if !is_done {
            let message = "adding users failed, although no fault was injected".to_owned();
            self.findings.add("liveness: users", message);
        }
        is_done
    }

    /// If the plan has membership changes, starts an operator for them, and creates another operator for the final
    /// checks.
    pub(super) fn start_operator(&self) -> (Tasks, Option<Operator>) {
        let mut tasks = Tasks::default();
        if !self.plan.changes_membership() {
            return (tasks, None);
        }
        let machine = self.machine("operator");
        let operator = || Operator::new(self.crew().session(&machine));
        let working = self.changes.clone().run(operator(), tasks.stop.clone());
        tasks.start(&machine, working);
        (tasks, Some(operator()))
    }
}
