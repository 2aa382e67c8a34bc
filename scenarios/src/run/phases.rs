//! Executes the phases of a run inside the simulation.

mod actors;
mod clients;
mod results;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{self, Either};
use jepsen_like::history::{AlarmKind, MaintenanceLine, MaintenanceRecord};
use openraft_rt::AsyncRuntime;
use sim::cluster::Cluster;
use sim::network::NetworkOptions;
use sim::trace::Origin;
use sim::{SimRuntime, Trace, World};

pub use self::results::Ran;
use super::accidents::Accidents;
use super::actors::callers::Callers;
use super::actors::monitor::Monitor as Scraper;
use super::background::Background;
use super::checks::change_site::SimulatedSite;
use super::checks::findings::{Findings, seconds};
use super::checks::liveness::{ATTEMPT, Liveness};
use super::checks::monitor::Monitor;
use super::checks::{audit_logs, crash_recovery, judge, panic_verdict, quorum_recovery, rest};
use super::cluster::members::Members;
use super::faults::late_founder::LateFounder;
use super::faults::{discovery, healing};
use super::model_log::ModelLog;
use super::operator::epilogue::Epilogue;
use super::operator::maintenance::MaintenanceClient;
use super::operator::membership_changes::Changes;
use super::rare_states::Reached;
use super::selection::Selector;
use super::shared::Shared;
use super::steps::Steps;
use crate::dice::Dice;
use crate::panics::{self, Judged, MEMBER_PANIC, Slot};
use crate::plan::{Actor, Plan};
use crate::step::Action;
use crate::workload::{
    Operator, Progress, Recorder, Session, StopSign, read_snapshot, restore_saved,
};

/// The time limit for the first election and for recovery, in election timeouts. On slow machines, each timeout is
/// extended by the duration of a slow request.
const ELECTION_TIMEOUTS: u32 = 10;
/// Additional time for the recovery of a healed cluster.
const LIVENESS_LIMIT: Duration = Duration::from_secs(20);
/// The wait before the first step of a plan that adds or removes members. A new cluster refuses such changes for five
/// seconds, so they would miss the faults that the plan schedules at the same time.
const WARM_UP: Duration = Duration::from_secs(5);

/// The wait before an operator's mistake. Afterwards, no request of a step is in progress in a client or a member.
const REQUESTS_END: Duration = Duration::from_secs(12);

/// What a run records.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Whether all events are kept instead of only hashed.
    pub is_recorded: bool,
    /// The filter for the log on standard error, in the syntax of `RUST_LOG`.
    pub log: Option<String>,
    /// Where to store panics. If set, a member's panic becomes a finding and ends the run early. If `None`, the panic
    /// aborts the run and is printed to standard error.
    pub panics: Option<Slot>,
    /// From this true time on, read responses are recorded with a falsified `count`, to test the checkers.
    pub falsified_from: Option<Duration>,
    pub branch: Option<Branch>,
}

/// Makes a run take other random choices from some moment on. The steps of its plan keep their times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Branch {
    /// The time since the start of the script.
    pub at: Duration,
    /// Each number gives different choices.
    pub number: u64,
}

/// Runs a plan with a seed on its own thread.
///
/// # Panics
///
/// If any code in the run panics. If `options.panics` is set, a member's panic is a finding instead.
pub fn simulate(plan: &Plan, seed: u64, options: &Options) -> Ran {
    let (plan, options) = (plan.clone(), options.clone());
    sim::run(seed, move || async move {
        if let Some(slot) = &options.panics {
            slot.enter();
        }
        let trace = if options.is_recorded { Trace::recorded() } else { Trace::default() };
        let world = World::new(trace, NetworkOptions::default());
        let _logging = match &options.log {
            Some(filter) => sim::log::to_stderr(world.trace(), filter),
            None => sim::log::count_warnings(),
        };
        Run::boot(world, plan, &options).run().await
    })
}

pub struct Run {
    world: World,
    plan: Plan,
    pub members: Members,
    changes: Changes,
    pub recorder: Recorder,
    findings: Findings,
    accidents: Option<Accidents>,
    model: ModelLog,
    callers: Shared<Option<Callers>>,
    monitor: Option<Scraper>,
    /// The bucket of the backups.
    site: Shared<Option<SimulatedSite>>,
    /// How much each actor has done.
    work: Shared<Reached>,
    panics: Option<Slot>,
    branch: Option<Branch>,
}

impl Run {
    pub fn boot(world: World, plan: Plan, options: &Options) -> Self {
        if options.panics.is_some() {
            // Panics are caught only if `options.panics` is set, because only then is their source location recorded.
            world.keep_panics(panics::last);
        }
        if plan.cluster.overwrites > 0 {
            world.measure_memory();
        }
        world.trace().set_origin(Origin::Pending);
        let members = Members::boot(&world, &plan.cluster);
        if !plan.has_accidents() {
            members.cluster.observed().sample_crashes();
        }
        let recorder = {
            let clock = world.clone();
            Recorder::new(move || clock.true_time()).falsified(options.falsified_from)
        };
        if plan.cluster.auto_disarm || plan.cluster.has(Actor::Callers) {
            // Members or callers may clear the alarm at any time. To make the alarm checker accept this, the
            // history begins with an unanswered disarm request.
            let record = MaintenanceRecord::Disarmed { kind: AlarmKind::NoSpace, done: false };
            recorder.upkeep(MaintenanceLine { time: 0, called: 0, member: 1, record });
        }
        let findings = Findings::new(world.clone());
        let changes = Changes::new(members.clone(), findings.clone(), &plan.cluster);
        let (panics, branch) = (options.panics.clone(), options.branch);
        let (callers, site, work) = Default::default();
        let monitor = plan.cluster.has(Actor::Monitor).then(|| {
            let (members, findings) = (members.clone(), findings.clone());
            Scraper { client: members.client("monitor"), members, findings }
        });
        let accidents = plan.has_accidents().then(|| Accidents::new(&plan, &members, &findings));
        Self {
            world,
            plan,
            model: ModelLog::new(&members),
            members,
            changes,
            recorder,
            findings,
            accidents,
            callers,
            monitor,
            site,
            work,
            panics,
            branch,
        }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.members.cluster
    }

    pub(super) async fn run(self) -> Ran {
        let monitor = Monitor::new(
            self.members.clone(),
            self.recorder.clone(),
            self.findings.clone(),
            judge::options(&self.plan),
        );
        let (panic, stopped) = {
            let watching = match &self.accidents {
                Some(accidents) => Either::Left(accidents.watch()),
                None => Either::Right(monitor.watch()),
            };
            let (phases, watching) = (pin!(self.phases()), pin!(watching));
            let panicked = pin!(self.world.first_panic());
            match future::select(panicked, future::select(phases, watching)).await {
                Either::Left((panic, _)) => (Some(panic), None),
                Either::Right((Either::Left(((), _)), _)) => (None, None),
                Either::Right((Either::Right((violation, _)), _)) => (None, Some(violation)),
            }
        };
        self.check_calls();
        let (is_cut_off, records) = (panic.is_some(), self.members.records());
        let is_clean = !is_cut_off && stopped.is_none() && self.findings.list().is_empty();
        let (panic, made) = match is_clean && self.plan.cluster.has_epilogue() {
            false => (panic, Vec::new()),
            true => {
                match future::select(pin!(self.world.first_panic()), pin!(self.epilogue())).await {
                    Either::Left((panic, _)) => (Some(panic), Vec::new()),
                    Either::Right((made, _)) => (None, made),
                }
            }
        };
        if let Some(panic) = &panic {
            self.tell(panic_verdict::judge(panic, &self.members));
        }
        let mut ran = Ran { is_cut_off, ..self.finish_with(&records, stopped) };
        ran.reached.extend(made.into_iter().map(|description| (description, 1)));
        ran
    }

    async fn epilogue(&self) -> Vec<String> {
        let Self { plan, members, model: log, recorder, findings, .. } = self;
        let (site, limit) = (self.site.lock().take(), self.recovery_limit());
        Epilogue { plan, members, log, recorder, findings, site, limit }.run().await
    }

    /// Records a member's panic as a finding. Panics if the harness panicked, because the run's result is then invalid.
    fn tell(&self, judged: Judged) {
        let Judged { is_finding, message } = judged.clone();
        if let Some(slot) = &self.panics {
            slot.judge(judged);
        }
        assert!(is_finding, "{message}");
        self.findings.add(MEMBER_PANIC, message);
    }

    async fn phases_with_accidents(&self, accidents: &Accidents) {
        if !self.first_leader().await {
            return;
        }
        accidents.founders_serve(self.recovery_limit()).await;
        let (crew, checker) = (self.workload_crew(None), self.machine("checker"));
        let watchers = crew.watchers(&Progress::default(), &StopSign::default());
        let (clients, holders) =
            (crew.clients_sending(&self.plan.cluster.only_requests), crew.holders());
        self.steps().run(&self.plan).await;
        accidents.correct_mix_ups();
        self.heal();
        clients.stop().await;
        holders.stop().await;
        let sessions = self.members.all().map(|_| crew.session(&checker)).collect();
        accidents.recover(&self.plan, sessions, self.recovery_limit()).await;
        watchers.stop().await;
    }

    async fn phases(&self) {
        if let Some(accidents) = &self.accidents {
            return self.phases_with_accidents(accidents).await;
        }
        discovery::discover(&self.members, &self.findings).await;
        if self.founders_have_started().await && self.users_are_set_up().await {
            if self.plan.resizes_cluster() {
                SimRuntime::sleep(WARM_UP).await;
            }
            let proxy = self.start_proxy().await;
            let crew = self.workload_crew(proxy.as_ref().map(|proxy| proxy.host.clone()));
            let checker = crew.session(&self.machine("checker"));
            let (progress, hurry) = (Progress::default(), StopSign::default());
            let clients = crew.clients_sending(&self.plan.cluster.only_requests);
            let actors = self.start_actors(&crew);
            let watchers = crew.watchers(&progress, &hurry);
            let (operating, operator) = self.start_operator();
            let holders = crew.holders();
            let (side_jobs, backups) = self.start_side_jobs();
            let steps = self.steps();
            let requests = steps.requests.clone();
            steps.run(&self.plan).await;
            let mut dice = quorum_recovery::dice(&self.world);
            let core = self.core(&mut dice);
            let heal_core = |core| quorum_recovery::heal_core(&self.members, core, &mut dice);
            let cut_off = core.as_ref().map(heal_core);
            if core.is_none() {
                self.heal();
            }
            clients.stop().await;
            actors.stop().await;
            holders.stop().await;
            side_jobs.stop().await;
            let mut liveness = self.liveness(checker, operator);
            let is_back = match &core {
                Some(core) => liveness.core(core).await.is_some(),
                None => true,
            };
            if is_back {
                if let Some(cut_off) = cut_off {
                    self.check_minority(cut_off).await;
                    self.heal();
                }
                liveness.run(&self.plan, &progress, &hurry).await;
            }
            if let Some(backups) = backups.filter(|_| self.findings.list().is_empty()) {
                backups.save_last().await;
            }
            operating.stop().await;
            watchers.stop().await;
            if let Some(proxy) = proxy {
                proxy.stop().await;
            }
            self.wind_up(&requests).await;
        }
    }

    /// Ends a run whose workload has stopped. `requests` are those of its steps.
    async fn wind_up(&self, requests: &Background) {
        if self.findings.list().is_empty() {
            rest::check(&self.members, &self.findings, self.recovery_limit()).await;
        }
        let images = crash_recovery::check(&self.members, &self.model, &self.findings).await;
        self.work
            .lock()
            .extend((images > 0).then(|| ("a crash image was recovered".to_owned(), images)));
        self.record_files().await;
        if self.plan.cluster.has_epilogue() {
            // The members' records end here, so no later answer may enter the history.
            requests.ended().await;
        }
        if self.plan.cluster.mistake.is_some() {
            SimRuntime::sleep(REQUESTS_END + 4 * self.plan.cluster.speeds.slack()).await;
        }
    }

    /// Adds the saved snapshots and the audit logs to the history.
    async fn record_files(&self) {
        for snapshot in self.recorder.take_snapshots() {
            let restored = restore_saved(&self.world, &snapshot).await;
            let (revision, kvs) = read_snapshot(&snapshot.file).expect("it was restored");
            let record = MaintenanceRecord::Snapshot { revision, kvs };
            if restored.record != record {
                let message = format!("the restore of revision {revision} differs from its file");
                self.findings.add("restore", message);
            }
            self.recorder.upkeep(MaintenanceLine { record, ..restored });
        }
        if self.plan.cluster.audit {
            audit_logs::record(&self.members, &self.recorder, &self.model, &self.findings).await;
        }
    }

    /// Chooses the quorum that is healed first. Returns `None` during a membership change, which may need all members.
    fn core(&self, dice: &mut Dice) -> Option<BTreeSet<usize>> {
        if !self.changes.is_idle() {
            return None;
        }
        quorum_recovery::choose_core(&self.members, dice)
    }

    pub fn heal(&self) {
        healing::heal_everything(&self.members);
        self.recorder.healed();
    }

    fn election_limit(&self) -> Duration {
        (self.plan.cluster.election_timeout + self.plan.cluster.speeds.slack()) * ELECTION_TIMEOUTS
    }

    fn recovery_limit(&self) -> Duration {
        let cluster = &self.plan.cluster;
        LIVENESS_LIMIT + self.election_limit() + cluster.speeds.syncs(cluster.sizes.extra_syncs())
    }

    async fn founders_have_started(&self) -> bool {
        let late = self.plan.cluster.late_founder.then(|| LateFounder::hold_back(&self.members));
        let has_leader = self.first_leader().await;
        match late {
            Some(late) if has_leader => {
                late.start(self.recovery_limit(), &self.findings).await && self.first_leader().await
            }
            _ => has_leader,
        }
    }

    pub async fn first_leader(&self) -> bool {
        let (start, limit) = (self.world.true_time(), self.election_limit());
        while self.members.leader().is_none() {
            if self.world.true_time() > start + limit {
                let message = format!(
                    "no leader was elected within {} of the start, although no fault was injected",
                    seconds(limit)
                );
                self.findings.add("liveness: leader", message);
                return false;
            }
            SimRuntime::sleep(Duration::from_millis(50)).await;
        }
        true
    }

    pub fn steps(&self) -> Steps {
        self.world.trace().set_origin(Origin::At(self.world.true_time()));
        if let Some(Branch { at, number }) = self.branch {
            // The times of the steps are drawn now, before the branch.
            self.world.branch(self.world.true_time() + at + Duration::from_nanos(1), number);
        }
        tracing::info!(target: "scenario", "the script starts");
        let (crew, machine) = (self.crew(), self.machine("script"));
        let actions = || self.plan.steps.iter().map(|step| &step.action);
        // A membership step adds at most one member.
        let changes = actions().filter(|action| matches!(action, Action::Membership(_))).count();
        let members = self.plan.cluster.members + changes;
        let needed = actions().map(|action| action.sessions(members)).sum();
        let session = |_| crew.session(&machine);
        let has_upkeep = self.plan.steps.iter().any(|step| step.action.is_upkeep());
        let maintenance_client = has_upkeep.then(|| MaintenanceClient {
            machine: self.machine("caretaker"),
            recorder: self.recorder.clone(),
            login: crew.login(),
        });
        Steps {
            world: self.world.clone(),
            members: self.members.clone(),
            changes: self.changes.clone(),
            selector: Selector::new(self.members.clone()),
            sessions: (0..needed).map(session).collect(),
            requests: Background::default(),
            accidents: self.accidents.clone(),
            keys: self.plan.workload.keys,
            findings: self.findings.clone(),
            maintenance_client,
            over: StopSign::default(),
        }
    }

    fn liveness(&self, session: Session, operator: Option<Operator>) -> Liveness {
        let cluster = &self.plan.cluster;
        Liveness {
            patience: ATTEMPT + cluster.speeds.disk_waits(cluster.sizes.extra_disk_waits()),
            world: self.world.clone(),
            members: self.members.clone(),
            changes: self.changes.clone(),
            operator,
            session,
            findings: self.findings.clone(),
            model: self.model.clone(),
            callers: self.callers.lock().clone(),
            healed: Vec::new(),
            asked_from: Duration::ZERO,
            may_lack_space: self.plan.may_lack_space(),
            has_callers: self.plan.cluster.has(Actor::Callers),
            may_be_corrupt: self.plan.raises_corrupt(),
            limit: self.recovery_limit(),
        }
    }
}
