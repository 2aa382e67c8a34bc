//! Starts the parts of a member in order, and stops them if one fails.

mod cluster_tasks;
mod data_checks;
mod data_tasks;
mod force_new_cluster;
mod initial_cluster;
mod listen;
mod log_limit;
mod recover;
mod rejoin;
mod tls;

use std::sync::Arc;
use std::time::Duration;

use detcd_auth::Tokens;
use detcd_config::Config;
use detcd_lease::{Deadlines, Lessor};
use detcd_membership::bootstrap::{self, BootstrapError, Origin};
use detcd_raft::applier::{Applier, Removal};
use detcd_raft::leader_ops::LeaderOps;
use detcd_raft::log_store::LogStore;
use detcd_raft::network::Links;
use detcd_raft::observer::Observer;
use detcd_raft::peers::Peers;
use detcd_raft::{self as raft, Raft};
use detcd_repair::{self as repair, Comparison, ComparisonParts, RejoinProgress, RepairService};
use detcd_replica::peer::{Callers, Served};
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_server::{self as api, MonitorPages};
use detcd_state::{LoadedIndex, State, StateHistory};
use detcd_storage::Storage;
use detcd_telemetry::meter::Meter;
use detcd_tls::Dialer;
use detcd_wal as wal;
use detcd_watch::{self as watch, Hub};
use futures_util::future::BoxFuture;
use openraft_rt::Select2;

use self::initial_cluster::Founding;
use self::listen::ServedSlot;
use self::recover::Recovered;
use crate::node::{self, Environment, Node, Reloader, StartError};

/// How long a failed start waits for its tasks to stop.
const ABANDON_LIMIT: Duration = Duration::from_secs(1);

/// Starts a member: recovers its state, joins its cluster, serves peers and clients.
///
/// Returns when the member serves clients. There may be no leader yet.
/// With [`Config::self_repair`], a member with lost or damaged data first waits for a copy of the leader's state.
pub fn start<R: Runtime>(
    config: Config,
    environment: Environment,
) -> BoxFuture<'static, Result<Node<R>, StartError>> {
    start_with_index(config, environment, None)
}

/// Like [`start`], for a database that this process has just verified and closed. With its `index`, the member neither
/// reads nor hashes the keys, and campaigns at once.
pub fn start_with_index<R: Runtime>(
    config: Config,
    environment: Environment,
    mut index: Option<LoadedIndex>,
) -> BoxFuture<'static, Result<Node<R>, StartError>> {
    Box::pin(async move {
        config.validate().map_err(StartError::Config)?;
        let environment = Environment { disk: repair::reclaiming(environment.disk), ..environment };
        let (mut has_rejoined, progress) = (false, RejoinProgress::default());
        loop {
            has_rejoined |= rejoin::if_marked::<R>(&config, &environment, &progress).await?;
            let mut opened = Opened::<R> { has_rejoined, index: index.take(), ..Opened::default() };
            let starting = bring_up(config.clone(), environment.clone(), &progress, &mut opened);
            let error = match Box::pin(starting).await {
                Ok(node) => return Ok(node),
                Err(error) => error,
            };
            let is_damaged = opened.is_damaged();
            opened.abandon().await;
            has_rejoined |=
                rejoin::after::<R>(error, is_damaged, &config, &environment, &progress).await?;
        }
    })
}

/// The parts that are already running, so that a failed start can stop them.
struct Opened<R: Runtime> {
    tasks: Tasks<R>,
    clients: Tasks<R>,
    log: Option<wal::Log<R>>,
    storage: Option<Storage<R>>,
    state: Option<Arc<State<R>>>,
    index: Option<LoadedIndex>,
    raft: Option<Raft<R>>,
    applier_finished: Option<Stop>,
    has_rejoined: bool,
}

impl<R: Runtime> Default for Opened<R> {
    fn default() -> Self {
        Self {
            tasks: Tasks::default(),
            clients: Tasks::default(),
            log: None,
            storage: None,
            state: None,
            index: None,
            raft: None,
            applier_finished: None,
            has_rejoined: false,
        }
    }
}

impl<R: Runtime> Opened<R> {
    /// Takes the parts that the started member closes itself.
    fn hand_over(&mut self) -> (wal::Log<R>, Storage<R>, Stop) {
        match (self.log.take(), self.storage.take(), self.applier_finished.take()) {
            (Some(log), Some(storage), Some(applier_finished)) => (log, storage, applier_finished),
            _ => unreachable!("`recover` and `assemble` have opened these parts"),
        }
    }

    fn is_damaged(&self) -> bool {
        self.storage.as_ref().is_some_and(Storage::is_damaged)
            || self.log.as_ref().is_some_and(wal::Log::is_damaged)
    }

    async fn abandon(self) {
        self.clients.end(ABANDON_LIMIT).await;
        self.tasks.stop().stop();
        if let Some(raft) = self.raft
            && let Err(error) = raft.shutdown().await
        {
            tracing::debug!(%error, "raft did not stop cleanly");
        }
        self.tasks.end(ABANDON_LIMIT).await;
        if let Some(finished) = self.applier_finished {
            let _ = R::timeout(ABANDON_LIMIT, finished.stopped()).await;
        }
        // The order and its reasons are those of `Node::stop`.
        if let Some(state) = self.state {
            state.refuse_entries();
        }
        if let Some(log) = self.log {
            log.stop().await;
        }
        if let Some(storage) = self.storage {
            storage.stop().await;
        }
    }
}

async fn open_comparison<R: Runtime>(
    replica: &Replica<R>,
    raft: &Raft<R>,
    (log, log_store): (&wal::Log<R>, &LogStore<R>),
    environment: &Environment,
    callers: Callers,
) -> Result<Arc<Comparison<R>>, StartError> {
    data_checks::check_owner(replica)?;
    let parts = ComparisonParts {
        replica: replica.clone(),
        raft: raft.clone(),
        log: log.clone(),
        log_store: log_store.clone(),
        disk: environment.disk.clone(),
        callers,
    };
    Comparison::open(parts).await.map_err(rejoin::failed)
}

async fn bring_up<R: Runtime>(
    config: Config,
    environment: Environment,
    progress: &RejoinProgress,
    opened: &mut Opened<R>,
) -> Result<Node<R>, StartError> {
    let secured = tls::load::<R>(&config, &environment).await?;
    let (dialer, tasks, clients) = (&secured.dialer, opened.tasks.clone(), opened.clients.clone());
    let to_clients = (secured.clients.as_ref(), &clients);
    let monitors = listen::to_monitors(&config, &environment, progress, to_clients).await?;
    let served: ServedSlot<R> = Arc::default();
    let (founding, (callers, repairs), recovered) =
        open_data(&config, (&environment, &secured), (served.clone(), &monitors), opened).await?;
    let (ids, is_hurried) = (founding.ids(), opened.index.is_some());
    let parts = assemble(&config, (&environment, dialer), ids, recovered, opened).await?;
    let Parts { raft, memberships, local, lessor, state, hub, tokens, peers, removed, log } = parts;

    let replica = Replica::new(
        raft.clone(),
        lessor.clone(),
        peers.clone(),
        state.clone(),
        tokens,
        ids,
        config.clone(),
    );
    let logs = (&log, &memberships);
    let comparison = open_comparison(&replica, &raft, logs, &environment, callers).await?;
    raft.run();
    begin_memberships(&raft, memberships).await?;
    log_limit::trim(&raft, config.snapshot_catchup_entries).await?;
    let is_initialized = is_initialized(&raft).await?;
    let is_new = !is_initialized || founding.is_new();
    // Write the initial membership before setting `served` below. From then on, peers can request votes, and openraft
    // refuses to initialize a member that has voted.
    founding.initialize(&raft).await?;
    // The member can win an election during the following checks.
    cluster_tasks::spawn_role_reports(&tasks, &replica, &raft, &environment);
    if config.initial_corrupt_check && is_initialized && !is_hurried {
        data_checks::check_data(&replica, &comparison).await?;
    }
    let member =
        Served { raft: raft.clone(), local, replica: replica.clone(), lessor: lessor.clone() };
    assert!(served.set(member).is_ok(), "a member starts once");
    repairs.report_from(comparison.clone());
    let meters: [&dyn Meter; 3] = [log.meter(), &hub, progress];
    let pages = api::pages(replica.clone(), &meters, environment.observer.clone());
    monitors.serve(pages.clone());
    cluster_tasks::spawn(&tasks, &replica, &raft, &environment, (peers, dialer), removed.clone());
    comparison.spawn(&tasks);
    log_limit::spawn(&tasks, &raft, &log, &config);
    if is_hurried {
        tasks.until_stop(cluster_tasks::campaign(raft.clone(), replica.clone()));
    }
    until_known(&replica, (is_new, opened.has_rejoined), &removed, (&raft, &log, &comparison))
        .await?;
    if !is_hurried {
        data_checks::defragment(&replica).await;
    }
    progress.end();
    let clients =
        listen::to_clients(&config, &environment, (pages, &replica), &hub, to_clients).await?;
    data_tasks::spawn(&tasks, &replica, &raft, lessor, state);
    let (log, storage, applier_finished) = opened.hand_over();
    let (credentials, disk) = (secured.credentials, environment.disk);
    Ok(Node {
        reloader: Reloader { replica: replica.clone(), credentials, disk },
        replica,
        raft,
        log,
        storage,
        tasks,
        clients,
        hub,
        removed,
        applier_finished,
        comparison,
    })
}

/// Finds the member's identity, listens for peers, and opens the log and the database.
async fn open_data<'a, R: Runtime>(
    config: &'a Config,
    (environment, secured): (&'a Environment, &'a tls::MemberTls),
    (served, monitors): (ServedSlot<R>, &MonitorPages<R>),
    opened: &mut Opened<R>,
) -> Result<(Founding<'a>, (Callers, RepairService<R>), Recovered<R>), StartError> {
    let origin = identify::<R>(config, environment, &secured.dialer).await?;
    let mut founding = Founding::new(config, environment, &secured.dialer, origin);
    let (ids, is_founding) = (founding.ids(), founding.flag());
    let repairs = RepairService::new(ids, served.clone()).of_founder(is_founding.clone());
    let (services, serving) =
        ((served, repairs.clone(), monitors), (secured.peers.as_ref(), &opened.tasks));
    let port =
        listen::to_peers::<R>(config, environment, ids, is_founding, services, serving).await?;
    // A member without data first asks its peers whether it may start. Nothing is written before this check, so the
    // data directory stays empty if they refuse.
    founding.confirm::<R>(&port).await?;
    let mut recovered = recover::recover::<R>(config, ids, environment, opened).await?;
    // All members may find damaged blocks while they load their state, so they must help each other before that.
    if repair::is_enabled(config) {
        repairs.load_disputes(environment.disk.clone()).await.map_err(rejoin::failed)?;
        repairs.share_rows(&recovered.storage, &secured.dialer, config);
    }
    founding.prepare_log(&mut recovered, &port).await?;
    Ok((founding, (port.callers, repairs), recovered))
}

/// A new member serves clients only after it has published its name through Raft. The name proves to its peers that it
/// has run before, so they can refuse it if it later starts with an empty disk.
/// A member that has rejoined first catches up. A restored member first compares its data, because each member was
/// restored by itself.
async fn until_known<R: Runtime>(
    replica: &Replica<R>,
    (is_new, has_rejoined): (bool, bool),
    removed: &Stop,
    (raft, log, comparison): (&Raft<R>, &wal::Log<R>, &Comparison<R>),
) -> Result<(), StartError> {
    let is_known =
        || replica.cluster().is_founded() && (!is_new || replica.cluster().is_published());
    let is_unnamed = |member: &Member| member.id == replica.member_id() && member.name.is_empty();
    let is_restored = replica.state().cluster_history().lineage.began_with_data()
        && replica.cluster().members().iter().any(is_unnamed)
        && replica.cluster().members().len() > 1;
    let known = async {
        if is_restored {
            R::select2(Box::pin(comparison.compared()), Box::pin(removed.stopped())).await;
        }
        while has_rejoined && replica.read_barrier().await.is_err() {
            if removed.is_stopped() {
                return Err(BootstrapError::Removed);
            }
            R::sleep(replica.heartbeat()).await;
        }
        cluster_tasks::until::<R>(is_known, removed).await
    };
    // Also wait for a WAL, storage or Raft failure, because `known` would never complete after one.
    let failure = node::failure(raft, (log, replica.state().storage()), comparison);
    match R::select2(Box::pin(known), Box::pin(failure)).await {
        Select2::First(known) => Ok(known?),
        Select2::Second(reason) => Err(StartError::Failed(reason)),
    }
}

/// Whether the member has a vote or a log.
async fn is_initialized<R: Runtime>(raft: &Raft<R>) -> Result<bool, StartError> {
    raft.is_initialized().await.map_err(|fatal| StartError::Raft(fatal.to_string()))
}

/// Reads the member's identity from its data. A member without data takes its identity from its flags, or asks its
/// cluster for it. Also returns the term in which the member must not vote; 0 if there is none.
async fn identify<R: Runtime>(
    config: &Config,
    environment: &Environment,
    dialer: &Dialer,
) -> Result<(Origin, u64), StartError> {
    match wal::Log::<R>::identify(environment.disk.clone()).await? {
        Some(wal::Identity { cluster_id, member_id }) => {
            Ok((Origin { cluster_id, member_id, founders: None }, 0))
        }
        None => {
            let config =
                bootstrap::discover::<R>(config, &environment.network, &environment.disk).await?;
            Ok(bootstrap::without_data_in_term::<R>(&config, dialer).await?)
        }
    }
}

/// Seeds the log store with the committed and effective memberships. Reads them from openraft's state, because its
/// metrics are still empty at this point.
async fn begin_memberships<R: Runtime>(
    raft: &Raft<R>,
    memberships: LogStore<R>,
) -> Result<(), StartError> {
    let noting = raft.with_raft_state(move |state| {
        let known = &state.membership_state;
        memberships.begin_with((**known.committed()).clone(), (**known.effective()).clone());
    });
    noting.await.map_err(|fatal| StartError::Raft(fatal.to_string()))
}

struct Parts<R: Runtime> {
    raft: Raft<R>,
    memberships: LogStore<R>,
    local: LeaderOps<R>,
    lessor: Lessor<R>,
    state: Arc<State<R>>,
    hub: Hub,
    tokens: Tokens<R>,
    peers: Peers<R>,
    removed: Stop,
    log: wal::Log<R>,
}

/// Restores the state and creates the Raft instance.
async fn assemble<R: Runtime>(
    config: &Config,
    (environment, dialer): (&Environment, &Dialer),
    ids: (u64, u64),
    recovered: Recovered<R>,
    opened: &mut Opened<R>,
) -> Result<Parts<R>, StartError> {
    let (cluster_id, member_id) = ids;
    let Recovered { log, mut log_store, storage } = recovered;
    let state = State::<R>::resume(storage, opened.index.take()).await?;
    recover::tell_restored(&state, &*environment.observer);
    if config.force_new_cluster {
        let forced = force_new_cluster::force(&mut log_store, &state, member_id, config).await;
        forced.map_err(|error| StartError::Raft(error.to_string()))?;
    }
    if state.with_machine(|machine| machine.removed_members().contains(&member_id)) {
        return Err(BootstrapError::Removed.into());
    }
    let hub = watch_hub(&state, config, environment.observer.clone());
    let election_timeout = config.election_timeout();
    let peers = Peers::<R>::new(dialer.clone(), cluster_id, election_timeout)
        .of_member(member_id, state.clone(), environment.observer.clone())
        .with_generations_of(&log_store);
    let peers = peers.await.map_err(|error| StartError::Raft(error.to_string()))?;
    let removed = peers.removed().clone();
    let tokens =
        Tokens::<R>::new(config).map_err(|error| StartError::Config(vec![error.to_string()]))?;
    let deadlines = Deadlines::<R>::new(config.lease_checkpoint_interval);
    let leases = deadlines.clone();
    let applier = Applier::new(
        state.clone(),
        hub.clone(),
        (tokens.clone(), Arc::new(move |answer| leases.applied(answer))),
        environment.observer.clone(),
        log_store.clone(),
        Removal { member_id, noticed: removed.clone() },
        config.warning_apply_duration,
    );
    opened.applier_finished = Some(applier.finished());
    opened.state = Some(state.clone());
    let links = Links::new(peers.clone(), log.clone(), config).with_log_store(log_store.clone());
    let raft_config = raft::config(config)
        .validate()
        .map_err(|problem| StartError::Config(vec![problem.to_string()]))?;
    let raft_config = Arc::new(raft_config);
    let memberships = log_store.clone();
    let raft: Raft<R> =
        openraft::Raft::build(member_id, raft_config, links.clone(), log_store, applier)
            .await
            .map_err(|fatal| StartError::Raft(fatal.to_string()))?;
    opened.raft = Some(raft.clone());
    // openraft has just applied the committed entries that the database lacked. One of them may have removed this
    // member.
    if removed.is_stopped() {
        return Err(BootstrapError::Removed.into());
    }
    let observer = environment.observer.clone();
    let patience = 2 * election_timeout;
    let local = LeaderOps::start(raft.clone(), links, member_id, patience, observer, &opened.tasks);
    let lessor =
        Lessor::new(deadlines, state.clone(), raft.clone(), local.clone(), election_timeout);
    Ok(Parts { raft, memberships, local, lessor, state, hub, tokens, peers, removed, log })
}

fn watch_hub<R: Runtime>(
    state: &Arc<State<R>>,
    config: &Config,
    observer: Arc<dyn Observer>,
) -> Hub {
    let history = StateHistory::new(state.clone()).observed(move || observer.history_read());
    Hub::new(Arc::new(history), watch_limits(config))
}

fn watch_limits(config: &Config) -> watch::Limits {
    let most = watch::Limits::default();
    let rows = config.sizes.chunk_rows;
    let bytes = config.sizes.chunk_bytes.clamp(1, most.queue_bytes_max);
    watch::Limits {
        queue_bytes_max: bytes,
        batch_revisions_max: rows,
        batch_bytes_max: bytes,
        batch_watchers_max: rows.min(most.batch_watchers_max),
    }
}
