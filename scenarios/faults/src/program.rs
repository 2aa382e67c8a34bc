//! Runs the user's command, and pauses or kills all its processes.

use std::collections::VecDeque;
use std::io::{self, PipeReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, fs, thread};

use client_faults::Ongoing;
use detcd_node::stop::Stop;
use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};
use tokio::time::{sleep, timeout};

use crate::{POLL, Variables, lock};

const OUTPUT_BYTES_MAX: usize = 32 << 10;
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);
/// Its value differs between runs, so it identifies the processes that have left the process group.
const MARKER: &str = "DETCD_FAULTS_RUN";
/// Inherited values would belong to a real cluster.
const CREDENTIALS: [&str; 5] =
    ["ETCD_USERNAME", "ETCD_PASSWORD", "ETCD_CACERT", "ETCD_CERT", "ETCD_KEY"];

/// Dropping the program kills its processes.
pub(crate) struct Program {
    child: Child,
    pub(crate) processes: Arc<Processes>,
    output: Arc<Mutex<VecDeque<u8>>>,
    output_closed: Stop,
}

pub(crate) struct Processes {
    group: Pid,
    marker: String,
    pauses: AtomicUsize,
}

impl Program {
    pub(crate) fn start(
        command: &[String],
        (folder, variables): (&Path, &Variables),
        is_verbose: bool,
    ) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let (output, output_closed) = (Arc::default(), Stop::default());
        let (kept, closed) = (Arc::clone(&output), output_closed.clone());
        thread::Builder::new().spawn(move || {
            keep_tail(reader, &kept, is_verbose);
            closed.stop();
        })?;
        let inherited = env::vars_os().filter(|(name, _)| {
            let name = name.to_string_lossy();
            !name.starts_with("ETCDCTL_") && !CREDENTIALS.contains(&&*name)
        });
        let mut arguments = command[1..].to_vec();
        if command.starts_with(&["go", "test"].map(str::to_owned)) {
            // Go would otherwise report the cached result of an earlier run.
            // `-C FOLDER` must stay the first flag.
            let at = match arguments.get(1).map(String::as_str) {
                Some("-C") => arguments.len().min(3),
                Some(flag) if flag.starts_with("-C=") => 2,
                _ => 1,
            };
            arguments.insert(at, "-count=1".to_owned());
        }
        let child = Command::new(&command[0])
            .args(arguments)
            .env_clear()
            .envs(inherited)
            .envs(variables)
            .envs([("TMPDIR", folder), (MARKER, folder)])
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(0)
            .spawn()?;
        let (group, marker) = (Pid::from_child(&child), format!("{MARKER}={}", folder.display()));
        let processes = Arc::new(Processes { group, marker, pauses: AtomicUsize::new(0) });
        Ok(Self { child, processes, output, output_closed })
    }

    pub(crate) async fn exited(&mut self) -> io::Result<ExitStatus> {
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            sleep(POLL).await;
        }
    }

    /// Returns the last lines of the output.
    pub(crate) async fn stop(mut self) -> Vec<String> {
        self.processes.signal(Signal::TERM);
        self.processes.signal(Signal::CONT);
        let closed = self.output_closed.clone();
        _ = timeout(GRACE, async { (self.exited().await, closed.stopped().await) }).await;
        let text = String::from_utf8_lossy(lock(&self.output).make_contiguous()).into_owned();
        text.lines().map(|line| line.replace(char::is_control, " ")).collect()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // A process may fork while the list of processes is read.
        for _ in 0..100 {
            if self.processes.signal(Signal::KILL) == 0 {
                break;
            }
        }
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl Processes {
    pub(crate) fn pause(self: Arc<Self>, lasting: Duration) -> Ongoing {
        self.pauses.fetch_add(1, Ordering::Relaxed);
        self.signal(Signal::STOP);
        Ongoing::new(sleep(lasting), async move {
            if self.pauses.fetch_sub(1, Ordering::Relaxed) == 1 {
                self.signal(Signal::CONT);
            }
            Ok(())
        })
    }

    /// Returns the number of processes outside the group that got the signal.
    fn signal(&self, signal: Signal) -> usize {
        _ = kill_process_group(self.group, signal);
        let escaped = fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let variables = fs::read(entry.path().join("environ")).ok()?;
            let is_ours = variables.split(|byte| *byte == 0).any(|it| it == self.marker.as_bytes());
            (is_ours && getpgid(Some(pid)) != Ok(self.group)).then_some(pid)
        });
        escaped.filter(|pid| kill_process(*pid, signal).is_ok()).count()
    }
}

fn keep_tail(mut pipe: PipeReader, tail: &Mutex<VecDeque<u8>>, is_verbose: bool) {
    let mut buffer = [0; 8192];
    while let Ok(count @ 1..) = pipe.read(&mut buffer) {
        if is_verbose {
            _ = io::stderr().write_all(&buffer[..count]);
        }
        let mut tail = lock(tail);
        tail.extend(&buffer[..count]);
        let excess = tail.len().saturating_sub(OUTPUT_BYTES_MAX);
        tail.drain(..excess);
    }
}
