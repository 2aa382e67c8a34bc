//! Boots a simulated cluster, and acts as its operator.

use std::cell::{Cell, RefCell};
use std::ops::{Deref, Range};
use std::pin::pin;
use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::config::Config;
use detcd_node::grpc::Channel;
use detcd_node::observer::Observation;
use detcd_runtime::Runtime;
use futures_util::future::{Either, select};
use openraft_rt::AsyncRuntime;
use send_wrapper::SendWrapper;
use sim::disk::{SimDisk, Stall};
use sim::network::LinkOptions;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, World};
use tonic::Status;

pub(crate) type Api = Client<Channel>;

/// All members commit their rows within this time.
pub(crate) const COMMIT_MS: u64 = 400;
/// A member must start, stop or catch up within this time.
pub(crate) const REACTION_MS: u64 = 20_000;

pub(crate) struct Operator {
    pub(crate) cluster: Cluster,
    pub(crate) client: ClientHost,
    may_fail: RefCell<Vec<usize>>,
    /// The failures among this many records have been taken.
    records_seen: Cell<usize>,
}

impl Deref for Operator {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

pub(crate) fn defaults(members: usize, edit: impl FnOnce(&mut Config)) -> ClusterConfig {
    let mut config = ClusterConfig::with_members(members);
    edit(&mut config.member);
    config
}

/// Short timeouts, and no waiting before membership changes.
pub(crate) fn settings(members: usize, edit: impl FnOnce(&mut Config)) -> ClusterConfig {
    defaults(members, |it| {
        (it.election_timeout_ms, it.flush_interval) = (500, Duration::from_millis(100));
        (it.wal_segment_bytes, it.bcrypt_cost, it.strict_reconfig_check) = (1 << 20, 4, false);
        edit(it);
    })
}

/// Runs `test` on a client's machine. A member may fail only after [`Operator::allow_failure`], or if the test takes
/// that failure.
pub(crate) fn operate<T: Send + 'static>(
    seed: u64,
    config: ClusterConfig,
    test: impl AsyncFnOnce(&Operator) -> T + Send + 'static,
) -> T {
    let world = |config: &Config| {
        let world = World::default();
        if config.memory_budget_bytes != Config::default().memory_budget_bytes {
            world.measure_memory();
        }
        world
    };
    operate_in(world, seed, config, test)
}

/// Like [`operate`], once for each seed. `test` also gets the seed.
pub(crate) fn operate_each(
    seeds: Range<u64>,
    config: ClusterConfig,
    test: impl AsyncFn(&Operator, u64) + Copy + Send + 'static,
) {
    for seed in seeds {
        operate(seed, config.clone(), async move |op| test(op, seed).await);
    }
}

pub(crate) fn operate_in<T: Send + 'static>(
    world: fn(&Config) -> World,
    seed: u64,
    config: ClusterConfig,
    test: impl AsyncFnOnce(&Operator) -> T + Send + 'static,
) -> T {
    sim::run(seed, move || async move {
        let cluster = Cluster::boot(&world(&config.member), &config);
        let (client, (may_fail, records_seen)) = (cluster.client("client", 1), Default::default());
        let op = Operator { cluster, client: client.clone(), may_fail, records_seen };
        let task = SendWrapper::new(async move {
            let result = timeout(1_800_000, Box::pin(test(&op))).await.expect("the test ends");
            for (member, reason) in op.take_failures() {
                assert!(op.may_fail.borrow().contains(&member), "member {member}: {reason}");
            }
            result
        });
        client.host().spawn(task).await.unwrap()
    })
}

impl Operator {
    /// Waits until all members serve, makes member 1 the leader, and connects to it.
    pub(crate) async fn ready(&self) -> Api {
        for member in self.members() {
            self.await_service(member).await;
        }
        self.make_leader(1).await;
        self.api(1).await
    }

    pub(crate) async fn try_api(&self, member: usize) -> Option<Api> {
        self.client.api(member, Duration::from_secs(1)).await.ok()
    }

    pub(crate) async fn api(&self, member: usize) -> Api {
        self.try_api(member).await.unwrap_or_else(|| panic!("member {member} is down"))
    }

    pub(crate) async fn api_with_window(&self, member: usize, bytes: u32) -> Api {
        let channel = self.client.connect_with_window(member, Duration::from_secs(1), bytes).await;
        Client::new(channel.unwrap(), "http://member".parse().unwrap())
    }

    pub(crate) fn id(&self, member: usize) -> u64 {
        self.cluster.id(member).unwrap()
    }

    pub(crate) fn disk(&self, member: usize) -> SimDisk {
        self.host(member).disk().clone()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.world().true_time().as_millis() as u64
    }

    pub(crate) fn has_started(&self, member: usize) -> bool {
        self.look(member, 0).is_some()
    }

    /// The memory of member 1, with its peak since the last call.
    pub(crate) fn usage(&self) -> sim::Usage {
        self.host(1).take_usage().unwrap()
    }

    pub(crate) fn has_data(&self, member: usize) -> bool {
        !self.disk(member).names().is_empty()
    }

    pub(crate) fn state(&self, member: usize) -> sim::cluster::Status {
        self.observed().status(member)
    }

    pub(crate) async fn status(&self, member: usize) -> StatusResponse {
        self.api(member).await.maintenance().status(StatusRequest {}).await.unwrap().into_inner()
    }

    /// Whether the member answers a linearizable read in time.
    pub(crate) async fn serves(&self, member: usize, millis: u64) -> bool {
        let read =
            async || self.try_api(member).await?.kv().range(RangeRequest::key("a")).await.ok();
        let reading = async {
            while read().await.is_none() {
                wait(10).await;
            }
        };
        timeout(millis, reading).await.is_some()
    }

    /// Whether the member acknowledges a write.
    pub(crate) async fn writes(&self, member: usize, key: &'static str) -> bool {
        let Some(api) = self.try_api(member).await else { return false };
        matches!(timeout(3_000, api.kv().put(PutRequest::new(key, ""))).await, Some(Ok(_)))
    }

    pub(crate) fn set_link(&self, from: usize, to: usize, link: LinkOptions) {
        self.world().network().set_link(self.host(from).id(), self.host(to).id(), link);
    }

    pub(crate) fn restart_all(&self) {
        self.heal_all();
        self.members().for_each(|member| self.restart(member));
    }

    pub(crate) fn stall_log(&self, member: usize, each_sync_ms: u64, lasting_ms: u64) {
        let stall = Stall::new(Duration::from_millis(each_sync_ms), "wal");
        let lasting = Duration::from_millis(lasting_ms);
        self.disk(member).set_faults_for(lasting, |it| it.sync_stalls = stall);
    }

    pub(crate) async fn make_leader(&self, member: usize) {
        let mut maintenance = self.api(self.leader().unwrap()).await.maintenance();
        maintenance.move_leader(MoveLeaderRequest { target_id: self.id(member) }).await.unwrap();
        self.await_service(member).await;
    }

    pub(crate) async fn await_service(&self, member: usize) {
        let serves = async || {
            self.try_api(member).await?.auth().auth_status(AuthStatusRequest {}).await.ok()
        };
        let end = self.now_ms() + 2 * REACTION_MS;
        while serves().await.is_none() {
            assert!(self.now_ms() < end, "member {member} is stuck: {:?}", self.failures(member));
            wait(100).await;
        }
    }

    pub(crate) async fn await_exit(&self, member: usize) {
        let host = self.host(member);
        assert!(within(REACTION_MS, || !host.is_running()).await, "member {member} keeps running");
    }

    pub(crate) async fn await_removal(&self, member: usize) {
        self.await_exit(member).await;
        assert!(self.observed().status(member).is_removed());
    }

    pub(crate) async fn await_failure(&self, member: usize, reason: &str) {
        self.allow_failure(member);
        self.await_exit(member).await;
        let last = self.failures(member).pop().unwrap_or_default();
        assert!(last.contains(reason), "member {member} ends with {last:?}, not {reason:?}");
    }

    /// Returns at the moment of the member's next such observation.
    pub(crate) async fn observe(&self, member: usize, is_wanted: impl Fn(&Observation) -> bool) {
        self.observed().next(|it| it.member == member && is_wanted(&it.observation)).await;
    }

    pub(crate) fn allow_failure(&self, member: usize) {
        self.may_fail.borrow_mut().push(member);
    }

    /// The members that have stopped by themselves since the first `skipped` records, with their errors.
    fn failures_after(&self, skipped: usize) -> Vec<(usize, String)> {
        let records = self.observed().records_from(skipped).into_iter();
        Vec::from_iter(records.filter_map(|record| match record.observation {
            Observation::Failed { reason } => Some((record.member, reason)),
            _ => None,
        }))
    }

    pub(crate) fn failures(&self, member: usize) -> Vec<String> {
        self.failures_after(0).into_iter().filter(|it| it.0 == member).map(|it| it.1).collect()
    }

    pub(crate) fn take_failures(&self) -> Vec<(usize, String)> {
        let seen = self.records_seen.replace(self.observed().look_from(0, <[_]>::len));
        let failures = self.failures_after(seen);
        // The storage turns a panic into an error.
        assert!(failures.iter().all(|it| !it.1.contains("panicked")), "{failures:?}");
        failures
    }

    /// Adds a member and starts it, but does not wait for it.
    pub(crate) async fn start_newcomer(&self, api: &Api, is_learner: bool) -> Option<usize> {
        let newcomer = self.newcomer();
        let added = add(api, &newcomer.peer_url, is_learner).await.ok()?;
        self.note_members(added.members.into_iter().map(|it| it.peer_ur_ls).collect());
        self.join(&newcomer, added.member?.id);
        Some(newcomer.member)
    }

    pub(crate) async fn grow(&self, is_learner: bool) -> usize {
        let api = self.api(self.leader().unwrap()).await;
        let member = self.start_newcomer(&api, is_learner).await.unwrap();
        self.await_role(member, is_learner).await;
        member
    }

    pub(crate) async fn await_role(&self, member: usize, is_learner: bool) {
        let voters = || self.look(member, 0).map_or(Vec::new(), |view| view.raft.voters);
        let has_role =
            || matches!(&voters()[..], [it] if it.contains(&self.id(member)) != is_learner);
        assert!(within(REACTION_MS, has_role).await, "member {member} knows {:x?}", voters());
    }
}

pub(crate) async fn wait(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}

pub(crate) async fn timeout<T>(millis: u64, work: impl Future<Output = T>) -> Option<T> {
    let (work, timer) = (pin!(work), pin!(wait(millis)));
    if let Either::Left((result, _)) = select(work, timer).await { Some(result) } else { None }
}

/// Whether the condition holds at some moment within this time.
pub(crate) async fn within(millis: u64, condition: impl Fn() -> bool) -> bool {
    let polling = async {
        // A killed process stays visible until the executor has dropped its tasks.
        wait(1).await;
        while !condition() {
            wait(10).await;
        }
    };
    timeout(millis, polling).await.is_some()
}

pub(crate) fn below(bound: usize) -> usize {
    SimRuntime::random_u64() as usize % bound
}

pub(crate) fn pick<T: Clone>(choices: &[T]) -> T {
    choices[below(choices.len())].clone()
}

/// A value that follows from its key, and that compression leaves as it is.
pub(crate) fn value_of(key: &str, bytes: usize) -> Vec<u8> {
    let mut source = sim::Streams::new(0).source(sim::Stream::Fault, key);
    let mut value = vec![0; bytes];
    sim::random::fill_bytes(&mut value, || source.draw().bits());
    value
}

/// Returns the revision.
pub(crate) async fn put(api: &Api, key: &str, bytes: usize) -> i64 {
    let request = PutRequest::new(key.to_owned(), value_of(key, bytes));
    api.kv().put(request).await.unwrap().into_inner().header.unwrap().revision
}

pub(crate) async fn compact(api: &Api, revision: i64) {
    api.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
}

pub(crate) async fn renew(api: &Api, id: i64) {
    let requests = futures_util::stream::iter([LeaseKeepAliveRequest { id }]);
    let mut renewals = api.lease().lease_keep_alive(requests).await.unwrap().into_inner();
    assert!(renewals.message().await.unwrap().unwrap().ttl > 0, "lease {id} has ended");
}

/// The peer URL of a simulated machine that does not exist.
pub(crate) fn absent_url(number: usize) -> String {
    format!("http://10.0.9.{number}:2380")
}

pub(crate) async fn add(
    api: &Api,
    url: &str,
    is_learner: bool,
) -> Result<MemberAddResponse, Error> {
    let request = MemberAddRequest { peer_ur_ls: vec![url.into()], is_learner };
    api.cluster().member_add(request).await.map(|it| it.into_inner()).map_err(known)
}

pub(crate) async fn remove(api: &Api, id: u64) -> Result<(), Error> {
    api.cluster().member_remove(MemberRemoveRequest { id }).await.map(drop).map_err(known)
}

pub(crate) fn known(status: Status) -> Error {
    Error::from_status(&status).unwrap_or_else(|| panic!("etcd has no error {status}"))
}
