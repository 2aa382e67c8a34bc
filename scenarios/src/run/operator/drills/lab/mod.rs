//! Runs drills on a new cluster in a world of its own: the lab.
//!
//! These drills need certain settings, a known state, or members that refuse to start. The seed still chooses their
//! requests, the timing and the order of tasks.

mod admission;
mod backlogs;
pub(crate) mod budgets;
mod bulk;
mod callers;
mod checkpoints;
mod client_limits;
mod combinations;
mod components;
mod counters;
mod damaged_database;
mod damaged_files;
mod damaged_log;
mod data_formats;
mod deadlines;
mod descriptions;
mod discovery;
mod divergence;
mod endings;
mod first_calls;
mod first_moments;
mod forgeries;
mod forwarding;
mod founding;
mod heartbeats;
mod impostor;
mod installation;
mod interruptions;
mod key_history;
mod limits;
mod lineages;
mod lone_voter;
mod long_history;
mod long_work;
mod minorities;
mod moments;
mod orphans;
mod overload;
mod partial_views;
mod peer_calls;
mod peer_hashes;
mod peer_port;
mod peer_rules;
mod peer_versions;
mod pipelines;
pub(super) mod range_options;
mod reconfiguration;
mod repairs;
mod responses;
mod retention;
mod revocations;
mod scripted_leader;
mod slow_transfers;
mod splits;
mod stalls;
mod succession;
mod symptoms;
mod tables;
mod timers;
mod tokens;
mod watch_endings;
mod watch_rules;

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_node::config::Config;
use detcd_node::grpc::Channel;
use detcd_node::observer::Observation;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::AsyncRuntime;
use sim::cluster::{Newcomer, Record};
use sim::disk::Stall;
use sim::network::NetworkOptions;
use sim::{ClusterConfig, SimRuntime, Trace, World};

use super::requests::{answer, succeed};
use super::{Instructor, POLL, side_effects, within};
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Drill};
use crate::run::cluster::config::BCRYPT_COST;
use crate::run::cluster::members::Members;
use crate::run::cluster::roster;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// The time in which a member must start, stop or catch up.
const REACTION: Duration = Duration::from_secs(10);

/// One form of a drill.
pub(super) struct Experiment {
    name: &'static str,
    /// Draws the settings of the new cluster.
    settings: fn(&mut Dice) -> ClusterConfig,
    perform: fn(Lab) -> BoxFuture<'static, Checked>,
}

/// The new cluster.
struct Lab {
    instructor: Instructor,
    /// The settings that all members share.
    config: Config,
}

impl std::ops::Deref for Lab {
    type Target = Instructor;

    fn deref(&self) -> &Instructor {
        &self.instructor
    }
}

impl std::ops::DerefMut for Lab {
    fn deref_mut(&mut self) -> &mut Instructor {
        &mut self.instructor
    }
}

fn experiments(drill: Drill) -> &'static [Experiment] {
    match drill {
        Drill::Backlogs => &backlogs::EXPERIMENTS,
        Drill::Bulk => &[
            bulk::EXPERIMENT,
            components::LARGE_INDEX,
            components::RELEASES,
            long_history::EXPERIMENT,
            long_work::EXPERIMENT,
            range_options::EXPERIMENT,
        ],
        Drill::Combinations => &combinations::EXPERIMENTS,
        Drill::Components => &components::EXPERIMENTS,
        Drill::DamagedFiles => &[
            damaged_database::EXPERIMENT,
            damaged_database::LAST_COMMIT,
            damaged_database::COPY,
            data_formats::EXPERIMENT,
            damaged_log::EXPERIMENT,
        ],
        Drill::Deadlines => &[deadlines::EXPERIMENT],
        Drill::Discovery => &discovery::EXPERIMENTS,
        Drill::Divergence => &divergence::EXPERIMENTS,
        Drill::Endings => &endings::EXPERIMENTS,
        Drill::Forgeries => &forgeries::EXPERIMENTS,
        Drill::Founding => &founding::EXPERIMENTS,
        Drill::Installation => &[installation::EXPERIMENT],
        Drill::Interruptions => &[interruptions::EXPERIMENT],
        Drill::Minorities => &[minorities::EXPERIMENT],
        Drill::Moments => &[moments::EXPERIMENT],
        Drill::Overload => &overload::EXPERIMENTS,
        Drill::PartialViews => &partial_views::EXPERIMENTS,
        Drill::Limits => &limits::EXPERIMENTS,
        Drill::Lineages => &lineages::EXPERIMENTS,
        Drill::Reconfiguration => &reconfiguration::EXPERIMENTS,
        Drill::Repairs => &repairs::EXPERIMENTS,
        Drill::Splits => &[splits::EXPERIMENT],
        Drill::Stalls => &stalls::EXPERIMENTS,
        Drill::Succession => &succession::EXPERIMENTS,
        Drill::Symptoms => &[
            symptoms::EXPERIMENT,
            counters::EXPERIMENT,
            first_moments::EXPERIMENT,
            peer_port::EXPERIMENT,
        ],
        Drill::Timers => &timers::EXPERIMENTS,
        Drill::Tokens => &[
            tokens::EXPERIMENT,
            tokens::AFTER_SNAPSHOTS,
            components::TOKEN_TABLE,
            revocations::EXPERIMENT,
        ],
        Drill::WatchEndings => &[
            watch_endings::EXPERIMENT,
            watch_rules::IDS,
            watch_endings::UNREAD,
            watch_rules::FRAGMENTS,
            watch_rules::TURNS,
        ],
        _ => unreachable!("the drill {} has no experiments", drill.name()),
    }
}

/// How often the swarm draws a drill of the lab. Each form counts once.
pub(crate) fn weight(drill: Drill) -> u64 {
    let forms =
        if drill == Drill::Budgets { budgets::WORKLOADS.len() } else { experiments(drill).len() };
    // Each seed gives these drills other requests and faults.
    let extra = match drill {
        Drill::Components | Drill::Repairs | Drill::Overload => forms,
        Drill::Deadlines | Drill::Installation | Drill::Interruptions | Drill::Splits => 2,
        Drill::Moments => 1,
        _ => 0,
    };
    (forms + extra) as u64
}

impl Instructor {
    pub(super) async fn in_lab(&mut self, drill: Drill) -> Checked {
        // An idle cluster would only cost CPU time.
        self.members.all().for_each(|member| self.members.cluster.kill(member));
        let (name, result) = if drill == Drill::Budgets {
            let workload = self.dice.pick(&budgets::WORKLOADS);
            (workload.name, budgets::check(workload, &self.members.world, &mut self.dice).await)
        } else {
            let Experiment { name, settings, perform } = self.dice.pick(experiments(drill));
            let config = settings(&mut self.dice);
            (*name, run(&self.members.world, drill, &config, self.dice.clone(), perform).await)
        };
        if !matches!(result, Err(Trouble::Unsuitable)) {
            self.variants.lock().push(format!("the drill {} covered {name}", drill.name()));
        }
        result.map_err(|trouble| match trouble {
            // The lab has had no faults, so a failure gets no second attempt.
            Trouble::Violation(problem) | Trouble::WrongAnswer(problem) => {
                Trouble::WrongAnswer(format!("in the lab for {name}, {problem}"))
            }
            Trouble::Unsuitable => trouble,
        })
    }
}

/// The default settings with short timeouts.
fn settings(members: usize, edit: impl FnOnce(&mut Config)) -> ClusterConfig {
    let mut config = ClusterConfig::with_members(members);
    config.member.election_timeout_ms = 500;
    config.member.flush_interval = Duration::from_millis(100);
    config.member.wal_segment_bytes = 1 << 20;
    config.member.bcrypt_cost = BCRYPT_COST;
    edit(&mut config.member);
    config
}

/// Starts a cluster, and runs `perform` on its client machine. The trace of `outer` gets the digest of the events.
async fn run<T: Send + 'static>(
    outer: &World,
    drill: Drill,
    config: &ClusterConfig,
    dice: Dice,
    perform: impl FnOnce(Lab) -> BoxFuture<'static, Checked<T>>,
) -> Checked<T> {
    let world = World::new(Trace::default(), NetworkOptions::default());
    if matches!(drill, Drill::Backlogs | Drill::Overload) {
        world.measure_memory();
    }
    let members = Members::boot_with(&world, config, None);
    let client = members.client("instructor");
    let plan = ClusterPlan {
        election_timeout: config.member.election_timeout(),
        heartbeat: Duration::from_millis(config.member.heartbeat_interval_ms),
        ..ClusterPlan::default()
    };
    let variants = Default::default();
    let instructor =
        Instructor { members: members.clone(), client: client.clone(), dice, plan, variants };
    let performing = perform(Lab { instructor, config: config.member.clone() });
    let result = client.host().spawn(performing).await.expect("a drill does not panic");
    (1..=members.cluster.size()).for_each(|member| members.cluster.kill(member));
    outer.trace().event("lab", &[("digest", world.trace().digest().hash.into())]);

    let mut records = members.records();
    records.retain(|record| {
        // The storage turns a panic into an error.
        failure(record).is_none_or(|reason| reason.contains("panicked"))
            || !members.allowed_stops.lock().take(record.member, record.time)
    });
    // A stop explains a failed request better than the request does.
    side_effects::check_records(records, drill)?;
    result
}

fn failure(record: &Record) -> Option<&str> {
    match &record.observation {
        Observation::Failed { reason } => Some(reason),
        _ => None,
    }
}

impl Lab {
    /// Waits until all members serve, and connects to member 1, which is made the leader.
    async fn ready(&self) -> Checked<Client<Channel>> {
        for member in self.members.all() {
            self.await_service(member).await?;
        }
        self.make_leader(1).await?;
        self.connect(1).await
    }

    async fn make_leader(&self, member: usize) -> Checked {
        let (leader, target_id) = (self.leader_among(1)?, self.id(member));
        if leader != member {
            let mut maintenance = self.connect(leader).await?.maintenance();
            succeed("a transfer", maintenance.move_leader(MoveLeaderRequest { target_id })).await?;
        }
        self.await_service(member).await
    }

    fn id(&self, member: usize) -> u64 {
        self.members.id(member).expect("the member has joined")
    }

    fn now(&self) -> Duration {
        self.members.world.true_time()
    }

    /// Whether no temporary file and no removed file takes space.
    async fn is_tidy(&self, member: usize) -> bool {
        let (files, used) = (self.files(member), self.members.host(member).disk().used_bytes());
        files.values().map(|bytes| bytes.len() as u64).sum::<u64>() == used
            && components::leftovers(&files).await.is_ok_and(|names| names.is_empty())
    }

    async fn becomes_tidy(&self, member: usize, limit: Duration) -> bool {
        let end = self.now() + limit;
        while !self.is_tidy(member).await {
            if self.now() >= end {
                return false;
            }
            wait(10).await;
        }
        true
    }

    /// Delays each sync of the files with this prefix by `time`, for the duration `lasting`.
    fn stall(&self, member: usize, files: &str, time: Duration, lasting: Duration) {
        let stall = Stall::new(time, files);
        self.members.host(member).disk().set_faults_for(lasting, |it| it.sync_stalls = stall);
    }

    /// Waits for the next observation of a member that `is_wanted` accepts.
    async fn observe(
        &self,
        member: usize,
        is_wanted: impl Fn(&Observation) -> bool + Send + Sync,
    ) -> Checked {
        let observed = self.members.cluster.observed();
        let next = observed.next(|it| it.member == member && is_wanted(&it.observation));
        let is_seen = SimRuntime::timeout(REACTION, next).await.is_ok();
        require(is_seen, || format!("member {member} does not take its next step"))
    }

    async fn status_of(&self, member: usize) -> Checked<StatusResponse> {
        let mut maintenance = self.connect(member).await?.maintenance();
        succeed("the status", maintenance.status(StatusRequest {})).await
    }

    fn require_snapshot(&self, member: usize) -> Checked {
        let is_installation = |it: &Record| {
            it.member == member && matches!(it.observation, Observation::SnapshotInstalled { .. })
        };
        require(self.members.records().iter().any(is_installation), || {
            format!("member {member} catches up without a snapshot")
        })
    }

    async fn await_exit(&self, member: usize) -> Checked {
        let has_ended = within(REACTION, || !self.members.host(member).is_running()).await;
        require(has_ended, || format!("member {member} keeps running"))
    }

    /// Requires that a member soon reports that it is fenced, and refuses even a serializable read.
    async fn await_fence(&self, member: usize) -> Checked {
        let end = self.now() + REACTION;
        let is_fenced = |it: StatusResponse| it.errors.iter().any(|it| it.contains("is fenced"));
        while !self.status_of(member).await.is_ok_and(is_fenced) {
            require(self.now() < end, || format!("member {member} is not fenced"))?;
            wait(50).await;
        }
        let read = RangeRequest { serializable: true, ..RangeRequest::between("a", "z") };
        let given = answer(self.connect(member).await?.kv().range(read)).await;
        require(given.is_err(), || format!("member {member} serves although it is fenced"))
    }

    async fn shut_down(&self, member: usize) -> Checked {
        self.members.cluster.terminate(member);
        self.await_exit(member).await
    }

    /// Requires that a member which has just been started exits with an error that contains `reason`.
    async fn await_refusal(&self, member: usize, case: &str, reason: &str) -> Checked {
        self.await_error(member, case, reason).await.map(drop)
    }

    /// Like [`Self::await_refusal`], but returns the whole error.
    async fn await_error(&self, member: usize, case: &str, reason: &str) -> Checked<String> {
        let (observed, host) = (self.members.cluster.observed(), self.members.host(member));
        let seen = observed.look_from(0, <[_]>::len);
        self.members.may_stop(member, None);
        // The earlier process is visible until the executor has dropped its tasks.
        SimRuntime::sleep(POLL).await;
        within(REACTION, || !host.is_running() || self.members.cluster.look(member, 0).is_some())
            .await;
        let records = observed.records_from(seen);
        let error = records.iter().filter(|it| it.member == member).find_map(failure);
        require(error.is_some_and(|it| it.contains(reason) && !it.contains("panicked")), || {
            format!("with {case}, member {member} ends with {error:?} instead of {reason:?}")
        })?;
        Ok(error.unwrap_or_default().to_owned())
    }

    /// Requires that a member exits because the cluster has removed it.
    async fn await_removal(&self, member: usize) -> Checked {
        self.await_exit(member).await?;
        require(self.members.status(member).is_removed(), || {
            format!("member {member} does not learn of its removal")
        })
    }

    /// Adds a member through the leader, and waits until it serves.
    async fn grow(&self, is_learner: bool) -> Checked<usize> {
        self.grow_through(self.leader_among(1)?, is_learner).await
    }

    async fn grow_through(&self, leader: usize, is_learner: bool) -> Checked<usize> {
        let newcomer = self.members.cluster.newcomer();
        let add = MemberAddRequest { peer_ur_ls: vec![newcomer.peer_url.clone()], is_learner };
        let mut cluster = self.connect(leader).await?.cluster();
        let added = succeed("adding a member", cluster.member_add(add)).await?;
        let urls = added.members.into_iter().map(|it| it.peer_ur_ls).collect();
        self.join(&newcomer, added.member.unwrap_or_default().id, urls, is_learner).await?;
        Ok(newcomer.member)
    }

    /// Starts an added member, and waits until it has its role. `urls` has the peer URLs of all members.
    async fn join(
        &self,
        newcomer: &Newcomer,
        id: u64,
        urls: Vec<Vec<String>>,
        is_learner: bool,
    ) -> Checked {
        self.members.cluster.note_members(urls);
        roster::join(&self.members, newcomer, id);
        let has_role = || {
            let raft = self.members.cluster.look(newcomer.member, 0).map(|view| view.raft);
            raft.is_some_and(|it| it.voters.len() == 1 && it.voters[0].contains(&id) != is_learner)
        };
        require(within(REACTION, has_role).await, || {
            format!("member {} does not join", newcomer.member)
        })
    }
}

async fn wait(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}

/// Runs a task whose result does not matter.
fn in_background<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) {
    drop(SimRuntime::spawn(task));
}

/// A value that keeps its size in the database. Only its first bytes can be compressed.
fn filler(seed: &[u8], bytes: usize) -> Vec<u8> {
    let (mut value, mut state) = (b"vvvv".to_vec(), u64::from(crc32c::crc32c(seed)));
    while value.len() < bytes {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        value.extend_from_slice(&(state ^ state >> 32).to_le_bytes());
    }
    value.truncate(bytes);
    value
}

/// Returns the revision.
fn put(client: &Client<Channel>, key: &str, bytes: usize) -> BoxFuture<'static, Checked<i64>> {
    let (mut kv, put) =
        (client.kv(), PutRequest::new(key.to_owned(), filler(key.as_bytes(), bytes)));
    async move { Ok(succeed("a put", kv.put(put)).await?.header.unwrap_or_default().revision) }
        .boxed()
}

async fn compact(client: &Client<Channel>, revision: i64) -> Checked {
    let request = CompactionRequest { revision, physical: true };
    succeed("a compaction", client.kv().compact(request)).await.map(drop)
}

async fn defragment(client: &Client<Channel>) -> Checked {
    succeed("a defragmentation", client.maintenance().defragment(DefragmentRequest {}))
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use sim::random::Stream;
    use sim_allocator as _;

    use super::*;

    fn passes<F: Future<Output = Checked> + 'static>(
        name: &str,
        perform: impl FnOnce(World, Dice) -> F + Send + 'static,
    ) {
        let result = sim::run(1, move || async move {
            let (world, _counting) = (World::default(), sim::log::count_warnings());
            let dice = Dice::new(world.streams().source(Stream::Fault, "lab"));
            perform(world, dice).await.map_err(|trouble| trouble.to_string())
        });
        assert_eq!(result, Ok(()), "{name}");
    }

    #[test]
    fn the_store_passes_every_form_of_every_drill() {
        for drill in Drill::IN_LAB.into_iter().filter(|it| *it != Drill::Budgets) {
            for it in experiments(drill) {
                passes(it.name, move |world, mut dice| async move {
                    run(&world, drill, &(it.settings)(&mut dice), dice, it.perform).await
                });
            }
        }
    }

    #[test]
    fn the_store_keeps_every_budget() {
        for workload in &budgets::WORKLOADS {
            passes(workload.name, move |world, mut dice| async move {
                budgets::check(workload, &world, &mut dice).await
            });
        }
    }
}
