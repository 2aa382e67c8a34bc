//! Runs the binary against three members with real sockets and disks.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{fs, thread};

use detcd_daemon::Member;
use detcd_node::config::Config;
use detcd_node::node::Environment;
use detcd_node::observer::NoObserver;
use detcd_node::runtime::tokio::{DirectoryDisk, TcpNetwork};
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Runtime;

/// Shorter than the TTL, so a lease ends in time only if its program revokes it.
const PATIENCE: Duration = Duration::from_secs(300);
const TTL: &str = "--ttl=3600";

struct Cluster {
    members: Vec<Member>,
    endpoints: String,
    folder: PathBuf,
    runtime: Runtime,
}

impl Cluster {
    fn start() -> Self {
        let runtime = Runtime::new().unwrap();
        let folder =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("recipes-{}", process::id()));
        _ = fs::remove_dir_all(&folder);
        // Outgoing connections use 127.0.0.1, so they cannot take these ports before the members do.
        let reserved = [(); 3].map(|()| TcpListener::bind("127.0.0.2:0").unwrap());
        let peers = reserved.map(|it| format!("http://{}", it.local_addr().unwrap()));
        let starting = [0, 1, 2].map(|index| {
            let config = Config {
                name: format!("n{index}"),
                listen_client_urls: vec!["http://127.0.0.1:0".to_owned()],
                listen_peer_urls: vec![peers[index].clone()],
                initial_advertise_peer_urls: vec![peers[index].clone()],
                initial_cluster: format!("n0={},n1={},n2={}", peers[0], peers[1], peers[2]),
                ..Config::default()
            };
            let disk = Arc::new(DirectoryDisk::open(&folder.join(&config.name)).unwrap());
            let (network, observer) = (Arc::new(TcpNetwork), Arc::new(NoObserver));
            runtime.spawn(detcd_daemon::start(config, Environment { network, disk, observer }))
        });
        let members = starting.map(|member| runtime.block_on(member).unwrap().unwrap());
        let endpoints = members.each_ref().map(|it| it.client_addresses()[0].as_str()).join(",");
        Self { members: members.into(), endpoints, folder, runtime }
    }

    fn stop_first_member(&mut self) {
        self.runtime.block_on(detcd_daemon::stop(self.members.remove(0)));
    }

    fn run(&self, arguments: &str) -> Running {
        let mut command = Command::new(env!("CARGO_BIN_EXE_detcd-recipes"));
        command.args(["--endpoints", &self.endpoints, TTL]).args(arguments.split(' '));
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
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
        _ = fs::remove_dir_all(&self.folder);
    }
}

struct Running {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Running {
    /// Waits for a line with this beginning, and returns its rest.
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
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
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

    cluster.stop_first_member();

    cluster.run("publish app host=db port=5432").prints("published");
    assert!(subscriber.prints("settings ").starts_with(r#"{"host": "db", "port": "5432"}"#));
    instance.stop();
    balancer.prints("addresses {}");
    leader.stop();
    observer.prints(r#"leader "b""#);
    assert!(standby.count() > count);

    for kind in ["exclusive-lock", "ordered-lock"] {
        let first = cluster.run(&format!("{kind} {kind} a"));
        let count = first.count();
        let second = cluster.run(&format!("{kind} {kind} b"));
        first.stop();
        assert!(second.count() > count);
    }
}
