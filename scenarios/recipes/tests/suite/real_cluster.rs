//! Runs the binary against members with real sockets and disks.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use detcd_client::{Channel, Client, Stream};
use detcd_embed::Member;
use detcd_node::config::{ClusterState, Config};
use detcd_node::runtime::tokio::DirectoryDisk;
use detcd_recipes::api::etcdserverpb::{MemberAddRequest, MemberListRequest};
use detcd_recipes::config::Subscription;
use detcd_recipes::lock::Lock;
use launcher::{Folder, Process, Signal};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The time limit of each wait. It is shorter than `TTL`, so the test fails if a program lets its lease expire instead
/// of revoking it.
const PATIENCE: Duration = Duration::from_secs(300);
const TTL: Duration = Duration::from_secs(3_600);
const POLL: Duration = Duration::from_millis(20);
/// The index of the learner. Members 0 to 2 are voters.
const LEARNER: usize = 3;

struct Cluster {
    members: Vec<Member>,
    client_urls: [String; 4],
    peer_urls: [String; 4],
    folder: Folder,
    runtime: Runtime,
}

impl Cluster {
    /// Starts the members 0 and 1.
    fn start() -> Self {
        let runtime = Runtime::new().unwrap();
        let folder = Folder::create(env!("CARGO_TARGET_TMPDIR").as_ref(), "recipes").unwrap();
        // Finds free ports on 127.0.0.2. Outgoing connections use 127.0.0.1, so they cannot take these ports before the
        // members bind them.
        let reserve = |()| [(); 4].map(|()| TcpListener::bind("127.0.0.2:0").unwrap());
        let url = |it: TcpListener| format!("http://{}", it.local_addr().unwrap());
        let [client_urls, peer_urls] = [(); 2].map(reserve).map(|ports| ports.map(url));
        let mut cluster = Self { members: Vec::new(), client_urls, peer_urls, folder, runtime };
        cluster.start_members(&[0, 1]);
        cluster
    }

    fn start_members(&mut self, indexes: &[usize]) {
        let starting: Vec<_> = indexes.iter().map(|index| self.spawn(*index)).collect();
        for member in starting {
            self.members.push(self.wait(member).unwrap());
        }
    }

    fn spawn(&self, index: usize) -> JoinHandle<Member> {
        let (size, initial_cluster_state) = match index {
            LEARNER => (4, ClusterState::Existing),
            _ => (3, ClusterState::New),
        };
        let peers: Vec<_> = (0..size).map(|it| format!("n{it}={}", self.peer_urls[it])).collect();
        let config = Config {
            name: format!("n{index}"),
            listen_client_urls: vec![self.client_urls[index].clone()],
            listen_peer_urls: vec![self.peer_urls[index].clone()],
            initial_advertise_peer_urls: vec![self.peer_urls[index].clone()],
            initial_cluster: peers.join(","),
            initial_cluster_state,
            strict_reconfig_check: false,
            ..Config::default()
        };
        let disk = Arc::new(DirectoryDisk::open(&self.folder.path().join(&config.name)).unwrap());
        let member = detcd_embed::start_on(config, disk);
        self.runtime.spawn(async { member.await.unwrap() })
    }

    fn add_learner(&mut self) {
        let urls = vec![self.peer_urls[LEARNER].clone()];
        let add = MemberAddRequest { peer_ur_ls: urls, is_learner: true };
        let list = MemberListRequest { linearizable: true };
        // Waits until both running voters list the learner, because the learner may fetch the member list from either
        // one.
        for voter in [1, 2] {
            let mut api = self.client(&[voter]).cluster();
            self.wait(async {
                while !api.member_list(list).await.is_ok_and(|it| it.get_ref().members.len() == 4) {
                    _ = api.member_add(add.clone()).await;
                    sleep(POLL).await;
                }
            });
        }
        self.start_members(&[LEARNER]);
    }

    /// A client that tries these members in their order.
    fn client(&self, members: &[usize]) -> Client {
        let endpoints = members.iter().map(|index| &self.client_urls[*index]);
        let connect = |address| async move {
            Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Stream>)
        };
        Channel::with_connector(endpoints, connect).unwrap().client()
    }

    fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(async { timeout(PATIENCE, work).await }).unwrap()
    }

    fn stop_first_member(&mut self) {
        let member = self.members.remove(0);
        self.wait(detcd_embed::stop(member));
    }

    /// Starts the recipes binary with members 0 and 2 as its endpoints. Until member 2 starts, the program must use
    /// member 0.
    fn run(&self, arguments: &str) -> Running {
        let mut command = Command::new(env!("CARGO_BIN_EXE_detcd-recipes"));
        command.arg(format!("--endpoints={},{}", self.client_urls[0], self.client_urls[2]));
        command.arg(format!("--ttl={}", TTL.as_secs())).args(arguments.split(' '));
        let mut child =
            Process::spawn(command.stdout(Stdio::piped()).stderr(Stdio::null())).unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Running { child, lines }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        while !self.members.is_empty() {
            self.stop_first_member();
        }
    }
}

struct Running {
    child: Process,
    lines: mpsc::Receiver<String>,
}

impl Running {
    /// Waits for an output line that starts with `beginning`, and returns the rest of that line.
    fn prints(&self, beginning: &str) -> String {
        let start = Instant::now();
        loop {
            let line = self.lines.recv_timeout(PATIENCE.saturating_sub(start.elapsed()));
            if let Some(rest) = line.expect(beginning).strip_prefix(beginning) {
                return rest.to_owned();
            }
        }
    }

    fn count(&self) -> u64 {
        self.prints("counted ").split(' ').next().unwrap().parse().unwrap()
    }

    fn stop(mut self) {
        self.child.signal(Signal::TERM).unwrap();
        let start = Instant::now();
        while self.child.try_wait().unwrap().is_none() {
            assert!(start.elapsed() < PATIENCE, "the program did not exit");
            thread::sleep(POLL);
        }
        assert!(self.child.wait().unwrap().success());
    }
}

#[test]
fn every_recipe_works_and_moves_to_another_member() {
    let mut cluster = Cluster::start();
    let (subscriber, balancer) = (cluster.run("subscribe app"), cluster.run("discover web"));
    let (instance, leader) = (cluster.run("register web a:80"), cluster.run("elect cron a"));
    subscriber.prints("settings {}");
    balancer.prints(r#"addresses {"a:80"}"#);
    let count = leader.count();
    let observer = cluster.run("observe cron");
    observer.prints(r#"leader "a""#);
    let standby = cluster.run("elect cron b");

    cluster.start_members(&[2]);
    cluster.stop_first_member();

    cluster.run("publish app host=db port=5432").prints("published");
    assert!(subscriber.prints("settings ").starts_with(r#"{"host": "db", "port": "5432"}"#));
    instance.stop();
    balancer.prints("addresses {}");
    leader.stop();
    observer.prints(r#"leader "b""#);
    assert!(standby.count() > count);

    let client = cluster.client(&[1]);
    let lock = cluster.wait(Lock::exclusive(&client, "exclusive-lock", "test", TTL));
    a_program_waits_for_the_holder(&cluster, "exclusive-lock", lock.unwrap());
    let lock = cluster.wait(Lock::ordered(&client, "ordered-lock", "test", TTL));
    a_program_waits_for_the_holder(&cluster, "ordered-lock", lock.unwrap());

    cluster.add_learner();
    let subscription = cluster.wait(Subscription::open(&cluster.client(&[LEARNER, 1]), "app"));
    assert_eq!(subscription.unwrap().settings()["host"], "db");
}

fn a_program_waits_for_the_holder(cluster: &Cluster, kind: &str, held: Lock) {
    let waiter = cluster.run(&format!("{kind} {kind} a"));
    // A second program serves as a clock: it takes a free lock and counts twice. `waiter` is blocked, so it must print
    // nothing in that time.
    let unhindered = cluster.run(&format!("{kind} free-{kind} b"));
    assert!(unhindered.count() < unhindered.count());
    assert_eq!(waiter.lines.try_recv(), Err(mpsc::TryRecvError::Empty));

    let token = held.token();
    cluster.wait(held.release());
    assert!(waiter.prints("locked with token ").parse::<i64>().unwrap() > token);
    let count = waiter.count();
    let next = cluster.run(&format!("{kind} {kind} c"));
    waiter.stop();
    assert!(next.count() > count);
}
