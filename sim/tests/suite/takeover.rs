//! Tests the conversion of etcd's data directory, with a power loss in each disk call in turn. The member must always
//! end up with etcd's state (K25).

use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use detcd_node::config::Config;
use detcd_node::node::{self, Environment};
use detcd_node::observer::NoObserver;
use detcd_node::runtime::Disk;
use detcd_node::takeover::{self, Folders};
use detcd_node::{storage, wal};
use openraft_rt::AsyncRuntime;
use sim::disk::SimDisk;
use sim::network::NetworkOptions;
use sim::{Host, SimRuntime, Stream, Surroundings, Trace, World};

const DATABASE: &[u8] = include_bytes!("../../../store/node/tests/suite/takeover/etcd-3.7/db");
const LOG: &[u8] = include_bytes!(
    "../../../store/node/tests/suite/takeover/etcd-3.7/0000000000000000-0000000000000000.wal"
);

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

/// Starts a member in the same steps as the daemon, and returns its state.
async fn start(around: Surroundings, etcd: Folders) -> Result<State, Box<dyn Error + Send + Sync>> {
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
    let node = node::start::<SimRuntime>(config, environment).await?;
    node.replica().read_barrier().await?;
    let answer = node.replica().hash_at(0).await?;
    let member_id = node.replica().header().member_id;
    Ok(State { member_id, revision: answer.revision, hash: answer.hash.hash })
}

/// Starts a member and checks that its state is `EXPECTED`. Returns false, without the check, if the machine lost
/// power.
async fn attempt(host: &Host, etcd: &Folders) -> bool {
    let crashes = host.disk().counters().crashes;
    let outcome = Arc::new(OnceLock::new());
    let (etcd, slot) = (etcd.clone(), outcome.clone());
    host.start(move |around| {
        let (etcd, slot) = (etcd.clone(), slot.clone());
        async move {
            // Uses `spawn_local`, because the compiler cannot prove that the future of `start` is `Send`.
            let starting = madsim::task::spawn_local(start(around, etcd));
            let state = starting.await.expect("it ends with this task");
            let state = state.map_err(|error| error.to_string());
            slot.set(state).expect("the process runs once");
        }
    });
    SimRuntime::sleep(Duration::from_secs(10)).await;
    let kept_power = host.disk().counters().crashes == crashes;
    if kept_power {
        assert_eq!(outcome.get(), Some(&Ok(EXPECTED)));
    }
    kept_power
}

/// Cuts the power at the `call`-th disk call, and again during recovery. Returns false if startup finishes before that
/// call.
async fn lose_power_at(call: u64) -> bool {
    let world = World::new(Trace::default(), NetworkOptions::default());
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

#[test]
fn k25_a_takeover_survives_a_power_loss_in_each_disk_call() {
    let calls = (1..).take_while(|&call| sim::run(call, move || lose_power_at(call))).count();
    assert!(calls > 50, "only {calls} disk calls were interrupted");
}
