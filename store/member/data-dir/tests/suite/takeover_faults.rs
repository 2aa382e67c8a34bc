//! Tests the conversion of etcd's data directory, with a power loss in each disk call in turn. The member must always
//! end up with etcd's state (K25).

use std::error::Error;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use detcd_config::Config;
use detcd_data_dir::takeover::{self, Folders};
use detcd_node::node::{Environment, Node};
use detcd_raft::observer::NoObserver;
use detcd_replica::Unavailable;
use detcd_runtime::Disk;
use detcd_storage as storage;
use detcd_wal as wal;
use openraft_rt::AsyncRuntime;
use sim::disk::SimDisk;
use sim::{Host, SimRuntime, Stream, Surroundings, World};

const DATABASE: &[u8] = include_bytes!("takeover/etcd-3.7/db");
const LOG: &[u8] = include_bytes!("takeover/etcd-3.7/0000000000000000-0000000000000000.wal");

#[derive(Debug, PartialEq, Eq)]
struct State {
    member_id: u64,
    revision: i64,
    hash: u32,
}

/// The state that etcd reported for the files `DATABASE` and `LOG`.
const EXPECTED: State =
    State { member_id: 7_221_944_270_884_662_320, revision: 60, hash: 3_175_520_624 };

fn folder(world: &World, name: &str, content: &[u8]) -> Arc<dyn Disk> {
    let folder = SimDisk::new(name, world.streams(), world.trace().clone()).mount();
    folder.open(name, true).and_then(|file| file.write_at(0, content)).expect("it has no faults");
    Arc::new(folder)
}

type Failure = Box<dyn Error + Send + Sync>;

/// Starts a member in the same steps as the daemon.
async fn take_over(around: Surroundings, etcd: Folders) -> Result<Node<SimRuntime>, Failure> {
    let disk: Arc<dyn Disk> = Arc::new(around.disk);
    let config = Config {
        listen_client_urls: vec!["http://10.0.0.1:2379".to_owned()],
        listen_peer_urls: vec!["http://10.0.0.1:2380".to_owned()],
        ..Config::default()
    };
    let is_own = |name: &String| wal::is_segment(name) || name == storage::STATE_FILE;
    if !takeover::is_staged(&*disk)? && !disk.list()?.iter().any(is_own) {
        takeover::stage::<SimRuntime>(disk.clone(), etcd, config.lease_ttl_min()).await?;
    }
    if takeover::is_staged(&*disk)? {
        takeover::publish(&*disk)?;
        takeover::conclude(&*disk)?;
    }
    let environment =
        Environment { network: Arc::new(around.network), disk, observer: Arc::new(NoObserver) };
    Ok(sim::cluster::start_node(config, environment).await?)
}

async fn start(around: Surroundings, etcd: Folders) -> Result<State, Failure> {
    let node = take_over(around, etcd).await?;
    node.replica().read_barrier().await?;
    let answer = node.replica().maintenance().hash_at(0).await?;
    let member_id = node.replica().header().member_id;
    Ok(State { member_id, revision: answer.revision, hash: answer.hash.hash })
}

/// Runs `program` as the machine's process. Returns its result, unless it has none after ten seconds.
async fn outcome_of<T, F>(
    host: &Host,
    etcd: &Folders,
    program: fn(Surroundings, Folders) -> F,
) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
{
    let (etcd, (sender, outcome)) = (etcd.clone(), mpsc::channel());
    host.start(move |around| {
        let (etcd, sender) = (etcd.clone(), sender.clone());
        async move {
            // Uses `spawn_local`, because the compiler cannot prove that the future of `program` is `Send`.
            let running = sim::spawn_local(program(around, etcd));
            sender.send(running.await.expect("it ends with this task")).expect("it ends in time");
        }
    });
    SimRuntime::sleep(Duration::from_secs(10)).await;
    outcome.try_recv().ok()
}

/// Starts a member and checks that its state is `EXPECTED`. Returns false, without the check, if the machine lost
/// power.
async fn attempt(host: &Host, etcd: &Folders) -> bool {
    let crashes = host.disk().counters().crashes;
    let outcome = outcome_of(host, etcd, start).await;
    let kept_power = host.disk().counters().crashes == crashes;
    if kept_power {
        assert_eq!(outcome.expect("the member starts in time").unwrap(), EXPECTED);
    }
    kept_power
}

/// Cuts the power at the `call`-th disk call, and again during recovery. Returns false if startup finishes before that
/// call.
async fn lose_power_at(call: u64) -> bool {
    let world = World::default();
    let etcd = Folders {
        snap: folder(&world, "db", DATABASE),
        wal: folder(&world, "0000000000000000-0000000000000000.wal", LOG),
    };
    let host = world.host("n1", "10.0.0.1");
    host.disk().power_loss_at(call);
    if attempt(&host, &etcd).await {
        return false;
    }
    let again = world.streams().source(Stream::Fault, "second loss").draw().below(call);
    host.disk().power_loss_at(1 + again);
    assert!(attempt(&host, &etcd).await || attempt(&host, &etcd).await);
    true
}

/// The files of a member that joined with a snapshot under etcd 3.4, and was then upgraded to 3.5. Its log has only the
/// last of the membership changes, which promotes the member itself.
fn upgraded(world: &World, with_raft_snapshot: bool) -> Folders {
    macro_rules! file {
        ($name:literal) => {
            ($name, include_bytes!(concat!("takeover/etcd-3.4-to-3.5/", $name)))
        };
    }
    let (database, log) = (file!("db"), file!("0000000000000000-0000000000000000.wal"));
    let snap = folder(world, database.0, database.1);
    if with_raft_snapshot {
        let (name, content) = file!("0000000000000003-000000000000001f.snap");
        snap.open(name, true).and_then(|file| file.write_at(0, content)).expect("it has no faults");
    }
    Folders { snap, wal: folder(world, log.0, log.1) }
}

/// The names of the members after a takeover, and the result of a linearizable read.
async fn members_and_read(
    around: Surroundings,
    etcd: Folders,
) -> (String, Result<(), Unavailable>) {
    let node = take_over(around, etcd).await.expect("two sources agree");
    let names: Vec<_> =
        node.replica().cluster().members().into_iter().map(|member| member.name).collect();
    (names.join(" "), node.replica().read_barrier().await)
}

#[test]
fn a_member_with_a_gap_in_its_log_keeps_its_peers_and_does_not_lead_alone() {
    for with_raft_snapshot in [true, false] {
        sim::run(1, move || async move {
            let world = World::default();
            let (etcd, host) = (upgraded(&world, with_raft_snapshot), world.host("n1", "10.0.0.1"));
            let outcome = outcome_of(&host, &etcd, members_and_read).await;
            assert_eq!(outcome, Some(("m1 m3 m2".to_owned(), Err(Unavailable::NoLeader))));
        });
    }
}

#[test]
fn k25_a_takeover_survives_a_power_loss_in_each_disk_call() {
    let calls = (1..).take_while(|&call| sim::run(call, move || lose_power_at(call))).count();
    assert!(calls > 50, "only {calls} disk calls were interrupted");
}
