//! Runs one seed: starts the cluster and the programs, injects faults, ends them, and waits for the recovery.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use std::{env, mem};

use futures_util::future::{join, join_all};
use jepsen_like::checker::{Report, Statistics, Verdict};
use openraft_rt::AsyncRuntime;
use reports::Finding;
use scenarios::run::{self, Options, Ran};
use sim::{SimRuntime, World};

use crate::checks::CheckedState;
use crate::client_layer::{self, Alive, ClientLayer};
use crate::failure::FailureKind;
use crate::history::{self, Calls};
use crate::journal::{Entries, Event, Journal, Problem};
use crate::machine::Machine;
use crate::process::{Process, ProgramFault};
use crate::script::Script;
use crate::simulation::{Main, Simulation};

const POLL: Duration = Duration::from_millis(50);
/// How long members may take to accept clients. The limit is generous, because a script may slow down links and disks.
const START_LIMIT: Duration = Duration::from_secs(600);

/// The results of one run.
pub(crate) struct Record {
    pub(crate) script: Script,
    pub(crate) cluster: Ran,
    pub(crate) events: Vec<Event>,
    pub(crate) faults: Vec<ProgramFault>,
    /// The indexes of the `sometimes` checks that have held.
    pub(crate) reached: BTreeSet<usize>,
    /// Whether the history has all calls of the programs.
    pub(crate) is_complete: bool,
    pub(crate) problem: Option<Problem>,
}

struct Run<S> {
    simulation: Arc<Simulation<S>>,
    script: Script,
    world: World,
    store: run::Run,
    journal: Journal,
    calls: Calls,
    layer: Option<ClientLayer>,
    state: Arc<CheckedState<S>>,
}

pub(crate) fn simulate<S: Default + Debug + Send + 'static>(
    simulation: Arc<Simulation<S>>,
    script: Script,
    seed: u64,
    options: Options,
) -> Record {
    sim::run(seed, move || async move {
        options.panics.iter().for_each(|panics| panics.enter());
        let world = World::default();
        let _log = env::var("DETCD_SIM_LOG").map(|it| sim::log::to_stderr(world.trace(), &it));
        let store = run::Run::boot(world.clone(), script.cluster.clone(), &options);
        let journal = Journal::new(&world);
        let state = CheckedState::new(S::default(), simulation.checks.clone(), journal.clone());
        let calls = Calls::new(store.recorder.clone(), store.cluster());
        let layer = ClientLayer::new(&simulation.settings, &script, &journal);
        let run =
            Run { simulation, script, world, store, journal, calls, layer, state: Arc::new(state) };
        let mut processes = Vec::new();
        tokio::select! {
            biased;
            panic = run.world.first_panic() => {
                let message = format!("{} panicked: {}", panic.machine, panic.message);
                run.journal.fail(FailureKind::Cluster, &message, None);
            }
            () = run.monitor() => {}
            () = run.phases(&mut processes) => {}
        }
        run.finish(processes)
    })
}

impl<S: Debug + Send + 'static> Run<S> {
    async fn phases(&self, processes: &mut Vec<Process>) {
        if !self.store.first_leader().await {
            return;
        }
        self.members_serve().await;
        if let Some(layer) = self.layer.clone() {
            let armed = layer.armed.clone();
            let main: Main<S> = Arc::new(move |it| Box::pin(layer.clone().run(it.channel())));
            self.start(client_layer::MACHINE, main, None);
            armed.stopped().await;
        }
        let programs = self.simulation.settings.programs.iter().zip(&self.simulation.mains);
        processes.extend(
            programs.map(|(name, main)| self.start(name, Arc::clone(main), self.layer.clone())),
        );
        self.inject(processes).await;
        self.store.heal();
        self.journal.entries().faults_are_over = true;
        self.recover().await;
        if let Some(layer) = &self.layer {
            layer.judged.stopped().await;
        }
    }

    /// Waits until all members accept clients. A new member first publishes its name, which needs a leader.
    async fn members_serve(&self) {
        let (cluster, deadline) = (self.store.cluster(), self.world.true_time() + START_LIMIT);
        while cluster.members().any(|member| cluster.look(member, 0).is_none()) {
            if self.world.true_time() >= deadline {
                let message =
                    format!("a member does not serve {START_LIMIT:?} after the first election");
                return self.journal.fail(FailureKind::Cluster, &message, None);
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    fn start(&self, name: &str, main: Main<S>, layer: Option<ClientLayer>) -> Process {
        let (calls, client) = (self.calls.clone(), self.store.recorder.new_client());
        let host = self.store.members.client(name).host().clone();
        let (name, state, journal) = (name.to_owned(), self.state.clone(), self.journal.clone());
        Process::start(&self.world, host, journal.clone(), move |interface| {
            let machine = Machine {
                name: name.clone(),
                calls: calls.clone(),
                client,
                interface,
                state: Arc::clone(&state),
                journal: journal.clone(),
                tap: layer.as_ref().map(ClientLayer::tap),
            };
            let main = Arc::clone(&main);
            // Calls `main` inside the async block, and thus inside the tokio runtime, because `main` may use tokio
            // before it returns its future.
            Box::pin(async move {
                let _alive = machine.tap.clone().map(Alive);
                main(machine).await
            })
        })
    }

    async fn inject(&self, processes: &mut [Process]) {
        let (cluster, plan) = (self.store.cluster(), &self.script.cluster);
        let members = cluster.members().map(|member| cluster.host(member).id());
        let hosts: Vec<_> = members.chain(processes.iter().map(Process::id)).collect();
        let programs = processes.iter_mut().enumerate().map(|(index, process)| {
            let steps = self.script.programs.iter().filter(|step| step.program == index);
            process.inject(steps.collect(), self.simulation.settings.duration, &hosts)
        });
        join(self.store.steps().run(plan), join_all(programs)).await;
    }

    async fn recover(&self) {
        let limit = self.simulation.settings.recovery_limit;
        let deadline = self.world.true_time() + limit;
        loop {
            SimRuntime::sleep(POLL).await;
            let Some(check) = self.state.awaited() else { return };
            if self.world.true_time() >= deadline {
                let message = format!("{check:?} does not hold {limit:?} after the faults ended");
                return self.state.fail(FailureKind::Eventually, &message);
            }
        }
    }

    /// Polls the journal, and returns when a failure has been recorded.
    async fn monitor(&self) {
        let cluster = self.store.cluster();
        while self.journal.entries().problem.is_none() {
            // Records the leader's revision, which `compact` steps need. The programs may not have seen it.
            if let Some(leader) = cluster.leader() {
                let revision = cluster.observed().status(leader).revision;
                self.store.recorder.knowledge(|known| known.revision = revision);
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    fn finish(self, mut processes: Vec<Process>) -> Record {
        let Self { simulation, script, store, journal, calls, state, .. } = self;
        let Entries { events, problem, doubt, .. } = mem::take(&mut *journal.entries());
        let faults: Vec<_> = processes.iter_mut().flat_map(|it| it.faults.drain(..)).collect();
        let is_complete = calls.finish(store.cluster());
        let mut cluster = store.finish(None);
        cluster.counts.faults += faults.len() as u64;
        // A cluster failure is reported in preference to an application failure, because it may be the cause.
        let mut problem = match cluster_problem(&script, &cluster, is_complete) {
            Some(found) if found.kind == FailureKind::Cluster => Some(found),
            doubt => problem.or(doubt),
        };
        if problem.is_none() && simulation.settings.script.is_some() {
            problem =
                doubt.or_else(|| script_doubt(&script, &cluster, &processes)).map(|finding| {
                    Problem { kind: FailureKind::Inconclusive, finding, violation: None }
                });
        }
        Record {
            script,
            cluster,
            events: events.into(),
            faults,
            reached: state.reached(),
            is_complete,
            problem,
        }
    }
}

fn cluster_problem(script: &Script, cluster: &Ran, is_complete: bool) -> Option<Problem> {
    let options = run::checker_options(&script.cluster);
    let verdict = history::verdict(&cluster.history, &options, is_complete);
    let (kind, finding) = match (&verdict, cluster.findings.first()) {
        (Verdict::Violation(it), _) => {
            (FailureKind::Cluster, jepsen_like::finding(it, &cluster.history))
        }
        (_, Some(finding)) => (FailureKind::Cluster, finding.clone()),
        (Verdict::Inconclusive { reason }, None) => {
            (FailureKind::Inconclusive, Finding::new("history", reason.clone()))
        }
        (Verdict::Pass, None) => return None,
    };
    Some(Problem { kind, finding, violation: verdict.violation().cloned() })
}

/// Returns why a scripted run is inconclusive, if it is: for example, a step had no effect or a minimum count was
/// missed.
fn script_doubt(script: &Script, cluster: &Ran, processes: &[Process]) -> Option<Finding> {
    match processes.iter().find_map(|process| process.idle_steps.first()) {
        Some(step) => {
            Some(Finding::new("run validity", format!("the step {step:?} had no effect")))
        }
        None => {
            let report = Report { verdicts: Vec::new(), statistics: Statistics::default() };
            run::doubts(&script.cluster, cluster, &report).into_iter().next()
        }
    }
}
