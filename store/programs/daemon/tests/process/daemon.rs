//! Runs real `detcd` processes on loopback, each with its own directory and ports.
//!
//! This file is shared with `jepsen-like/clients`, which is another workspace. So it uses only the command line and the
//! operating system.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use launcher::{Folder, MemberFlags, Process, is_free};

/// Time limit of all waits. It is generous, because the tests do not measure speed.
pub const PATIENCE: Duration = Duration::from_secs(60);
const SIGTERM: i32 = 15;
/// The interval between two checks of a condition.
const PAUSE: Duration = Duration::from_millis(10);

/// Calls `look` until it returns a value, and returns that value. Panics after [`PATIENCE`].
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let looking = async {
        loop {
            if let Some(seen) = look().await {
                return seen;
            }
            pause().await;
        }
    };
    let found = tokio::time::timeout(PATIENCE, looking).await;
    found.unwrap_or_else(|_| panic!("timed out after {PATIENCE:?} waiting for: {what}"))
}

pub async fn pause() {
    tokio::time::sleep(PAUSE).await;
}

pub fn free_port() -> u16 {
    launcher::free_port().expect("there is a free port")
}

/// Waits until a member can listen on `port`.
///
/// Closing a listener does not always free its port at once. A child process of another test holds a copy of the
/// listener between `fork` and `exec`.
pub async fn until_free(port: u16) {
    eventually(&format!("port {port} is free"), async || is_free(port).then_some(())).await;
}

/// A temporary directory, which is removed when this value is dropped.
#[derive(Debug)]
pub struct Scratch(Folder);

impl Scratch {
    pub fn new() -> Self {
        Self(
            Folder::create(&std::env::temp_dir(), "detcd-process")
                .expect("the temporary directory is writable"),
        )
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Default for Scratch {
    fn default() -> Self {
        Self::new()
    }
}

/// A member with its settings, and its process while it runs. Dropping this value kills the process.
#[derive(Debug)]
pub struct Member {
    binary: PathBuf,
    /// Value of `--name`.
    pub name: String,
    /// Port of `--listen-client-urls`.
    pub client_port: u16,
    /// Port of `--listen-peer-urls`.
    pub peer_port: u16,
    pub data_dir: PathBuf,
    /// `http` or `https`, for all URLs.
    pub scheme: &'static str,
    /// Further flags, besides those for the fields above.
    pub flags: Vec<String>,
    /// Arguments for the shell's `ulimit`, such as `-n 300`.
    pub ulimit: Option<&'static str>,
    process: Mutex<Option<Process>>,
    /// The directory of a member that has its own. It is removed after the process has ended.
    scratch: Option<Scratch>,
}

impl Member {
    /// A member with its data below `directory`. Without further flags, it forms a cluster of one.
    pub fn new(binary: &Path, directory: &Path, name: &str) -> Self {
        Self {
            binary: binary.to_owned(),
            name: name.to_owned(),
            client_port: free_port(),
            peer_port: free_port(),
            data_dir: directory.join(format!("{name}.etcd")),
            scheme: "http",
            flags: Vec::new(),
            ulimit: None,
            process: Mutex::new(None),
            scratch: None,
        }
    }

    /// Like [`Member::new`], in a temporary directory of its own.
    pub fn alone(binary: &Path) -> Self {
        let scratch = Scratch::new();
        let mut member = Self::new(binary, scratch.path(), "alone");
        member.scratch = Some(scratch);
        member
    }

    /// Adds flags.
    pub fn with(mut self, flags: &[impl AsRef<str>]) -> Self {
        self.flags.extend(flags.iter().map(|flag| flag.as_ref().to_owned()));
        self
    }

    /// The client address as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    pub fn client_url(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme, self.client_port)
    }

    pub fn peer_url(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme, self.peer_port)
    }

    /// Starts the process and does not wait until it serves.
    pub fn start(&self) {
        self.start_as(self.command());
    }

    /// Like [`Member::start`], but with a custom command, to which the member's flags are appended.
    pub fn start_as(&self, mut command: Command) {
        let log = fs::OpenOptions::new().create(true).append(true).open(self.log_file());
        command.stderr(log.expect("the log file can be opened"));
        self.start_with_log(command);
    }

    /// Like [`Member::start_as`], but leaves the command's stderr as it is.
    pub fn start_with_log(&self, mut command: Command) {
        // Remove inherited `ETCD_*` variables, because the member refuses to start if a flag and
        // its variable are both set.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("ETCD_") {
                command.env_remove(name);
            }
        }
        let flags = MemberFlags {
            name: self.name.clone(),
            data_dir: self.data_dir.clone(),
            scheme: self.scheme,
            client_port: self.client_port,
            peer_port: self.peer_port,
            advertised_client_url: None,
            advertised_peer_url: None,
        };
        command.args(flags.server()).args(["--log-format", "console"]).args(&self.flags);
        let child = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()))
            .unwrap_or_else(|error| panic!("starting {}: {error}", self.binary.display()));
        let before = self.process.lock().expect("no poisoned lock").replace(child);
        assert!(before.is_none(), "{} runs already", self.name);
    }

    fn command(&self) -> Command {
        let Some(ulimit) = self.ulimit else { return Command::new(&self.binary) };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit {ulimit} && exec \"$0\" \"$@\"")]).arg(&self.binary);
        shell
    }

    /// Kills the process (SIGKILL) and waits for its end.
    pub fn kill(&self) {
        drop(self.process.lock().expect("no poisoned lock").take().expect("the member runs"));
    }

    pub fn pid(&self) -> u32 {
        self.process.lock().expect("no poisoned lock").as_ref().expect("the member runs").id()
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        send("TERM", self.pid());
    }

    pub async fn stop(&self) {
        self.terminate();
        self.terminated().await;
    }

    /// Waits for the process to exit, and asserts that it died from SIGTERM.
    pub async fn terminated(&self) {
        let status = self.ended().await;
        assert_eq!(status.signal(), Some(SIGTERM), "{status}: {}", self.log());
    }

    /// Waits until the process ends.
    pub async fn ended(&self) -> ExitStatus {
        let what = format!("the end of {}", self.name);
        let status = eventually(&what, async || {
            let mut process = self.process.lock().expect("no poisoned lock");
            let child = process.as_mut().expect("the member was started");
            child.try_wait().expect("the child's status can be read")
        });
        let status = status.await;
        self.process.lock().expect("no poisoned lock").take();
        status
    }

    /// The member's log across all restarts.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    fn log_file(&self) -> PathBuf {
        self.data_dir.with_extension("log")
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(30)..];
            eprintln!("--- {}, last lines ---\n{}", self.name, tail.join("\n"));
        }
    }
}

/// Sends a signal, such as `TERM`.
pub fn send(signal: &str, pid: u32) {
    // The standard library can send only SIGKILL, so the shell sends the signal.
    let sent = Command::new("sh").args(["-c", &format!("kill -{signal} {pid}")]).status();
    assert!(sent.expect("there is a shell").success(), "SIG{signal} for {pid} was not sent");
}

#[derive(Debug)]
pub struct Cluster {
    pub members: Vec<Member>,
    _scratch: Scratch,
}

impl Cluster {
    /// Configures a new cluster with the flags from the `Procfile`, but does not start its members.
    pub fn plan(binary: &Path, size: usize) -> Self {
        let scratch = Scratch::new();
        let member = |number| Member::new(binary, scratch.path(), &format!("infra{number}"));
        let mut members: Vec<Member> = (1..=size).map(member).collect();
        let pairs: Vec<String> =
            members.iter().map(|member| format!("{}={}", member.name, member.peer_url())).collect();
        let all = pairs.join(",");
        for member in &mut members {
            let flags = [
                "--initial-cluster-token",
                "etcd-cluster-1",
                "--initial-cluster",
                &all,
                "--initial-cluster-state",
                "new",
                "--enable-pprof",
            ];
            member.flags = flags.map(str::to_owned).to_vec();
        }
        Self { members, _scratch: scratch }
    }

    pub fn start(binary: &Path, size: usize) -> Self {
        Self::start_with(binary, size, &[])
    }

    /// Starts all members with further flags.
    pub fn start_with(binary: &Path, size: usize, flags: &[&str]) -> Self {
        let mut cluster = Self::plan(binary, size);
        for member in &mut cluster.members {
            member.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
            member.start();
        }
        cluster
    }

    pub fn addresses(&self) -> Vec<String> {
        self.members.iter().map(Member::address).collect()
    }
}
