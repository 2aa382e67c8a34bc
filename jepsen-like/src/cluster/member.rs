//! Starts, signals and stops the process of one member.

use std::fmt::{self, Display, Formatter};
use std::fs::File;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use launcher::{MemberFlags, Process, Signal};
use tokio::time::{Instant, sleep};

use super::resources::{LogLines, Usage};
use super::wall_clock::{self, WallClock};

/// Grace period between SIGTERM and SIGKILL.
const STOP_PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

/// The disk fault of a member, which lasts as long as the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Disk {
    #[default]
    Healthy,
    /// Each fsync takes this much longer.
    Slow(Duration),
    /// After this many successful fsyncs, every further fsync fails.
    Failing(u32),
    /// After this many successful writes, every further write fails for lack of space.
    Full(u32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberState {
    Running,
    Paused,
    /// The process got SIGTERM and has not ended yet.
    Stopping,
    Down,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incident {
    /// The process, which had this disk, ended without a signal from the test.
    Ended(ExitStatus, Disk),
    /// The process did not end in time after SIGTERM and was killed.
    Lingered(Duration),
    /// `detcd takeover live` ended while etcd still ran.
    TakeoverEnded(ExitStatus),
}

impl Incident {
    /// The process's own disk decides, because the scheduled fault may be over when the test notices the end.
    pub(crate) fn is_excused(self) -> bool {
        matches!(self, Self::Ended(_, Disk::Failing(_) | Disk::Full(_)))
    }
}

impl Display for Incident {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(status, _) => write!(out, "ended by itself ({status})"),
            Self::TakeoverEnded(status) => {
                write!(out, "has a takeover that ended by itself ({status})")
            }
            Self::Lingered(after) => write!(out, "still ran {} s after SIGTERM", after.as_secs()),
        }
    }
}

/// The process of `detcd takeover live`, while it runs beside the member's etcd.
#[derive(Debug)]
struct Takeover {
    process: Process,
    program: String,
}

#[derive(Debug)]
pub(crate) struct Member {
    command: Vec<String>,
    flags: MemberFlags,
    log: PathBuf,
    log_lines: LogLines,
    clock: Option<WallClock>,
    child: Option<Process>,
    takeover: Option<Takeover>,
    state: MemberState,
    disk: Disk,
    incidents: Vec<Incident>,
}

impl Member {
    pub(super) fn new(
        number: usize,
        command: Vec<String>,
        flags: MemberFlags,
        clock: Option<WallClock>,
        folder: &Path,
    ) -> Self {
        let log = folder.join(format!("log-{number}"));
        Self {
            command,
            flags,
            log_lines: LogLines::new(&log),
            log,
            clock,
            child: None,
            takeover: None,
            state: MemberState::Down,
            disk: Disk::Healthy,
            incidents: Vec::new(),
        }
    }

    pub(crate) fn state(&self) -> MemberState {
        self.state
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.flags.data_dir
    }

    pub(super) fn address(&self) -> String {
        self.flags.address()
    }

    pub(super) fn processes(&self) -> Vec<u32> {
        self.takeover.iter().map(|it| it.process.id()).chain(self.process()).collect()
    }

    fn process(&self) -> Option<u32> {
        self.child.as_ref().map(|child| child.id())
    }

    /// The disk fault that was chosen at the last start.
    pub(crate) fn disk(&self) -> Disk {
        self.disk
    }

    pub(super) fn start(&mut self, disk: Disk) -> io::Result<()> {
        if self.child.is_some() {
            return Ok(());
        }
        let mut words = disk.tracer();
        words.extend(self.clock.iter().flat_map(WallClock::prefix));
        words.extend(self.command.iter().cloned());
        self.child = Some(spawn(words, &self.log)?);
        (self.state, self.disk) = (MemberState::Running, disk);
        Ok(())
    }

    pub(super) fn start_takeover(&mut self, detcd: &Path) -> io::Result<()> {
        let etcd = self.process().ok_or_else(|| io::Error::other("etcd does not run"))?;
        let program = detcd.display().to_string();
        let words =
            [program.as_str(), "takeover", "live", "--pid", &etcd.to_string()].map(str::to_owned);
        let process = spawn(self.clock.iter().flat_map(WallClock::prefix).chain(words), &self.log)?;
        self.takeover = Some(Takeover { process, program });
        Ok(())
    }

    /// False again once the takeover is the member.
    pub(crate) fn has_takeover(&self) -> bool {
        self.takeover.is_some()
    }

    pub(crate) fn kill_takeover(&mut self) {
        if let Some(takeover) = self.takeover.take() {
            self.discard(takeover.process);
        }
    }

    /// Sends SIGKILL and waits for the process to end.
    pub(crate) async fn kill(&mut self) {
        self.look();
        self.signal(Signal::KILL);
        self.wait(STOP_PATIENCE).await;
    }

    /// Sends SIGTERM without waiting for the process to end.
    pub(crate) fn terminate(&mut self) {
        self.look();
        if self.child.is_some() {
            self.signal(Signal::TERM);
            // Resume the process in case it is paused, because a paused process would not handle SIGTERM.
            self.signal(Signal::CONT);
            self.state = MemberState::Stopping;
        }
    }

    /// Sends SIGTERM and waits for the process to end. Kills the process after a time limit.
    pub(crate) async fn stop(&mut self) {
        self.terminate();
        if !self.wait(STOP_PATIENCE).await {
            self.incidents.push(Incident::Lingered(STOP_PATIENCE));
            self.kill().await;
        }
    }

    /// Sends SIGSTOP if the member is running.
    pub(crate) fn pause(&mut self) {
        if self.state == MemberState::Running {
            self.signal(Signal::STOP);
            self.state = MemberState::Paused;
        }
    }

    /// Sends SIGCONT if the member is paused.
    pub(crate) fn resume(&mut self) {
        if self.state == MemberState::Paused {
            self.signal(Signal::CONT);
            self.state = MemberState::Running;
        }
    }

    /// Sets the difference between the member's wall clock and the true time, if the clock can be stepped.
    pub(crate) fn set_clock_offset(&self, seconds: i64) -> io::Result<()> {
        self.clock.as_ref().map_or(Ok(()), |clock| clock.set_offset(seconds))
    }

    /// The current resource usage; `None` if the member is down.
    pub(crate) fn usage(&mut self) -> Option<Usage> {
        let process = self.process()?;
        let log_lines = self.log_lines.count();
        Usage::of(process, &self.flags.data_dir, log_lines)
    }

    /// Copies the end of the member's log to a file.
    pub(crate) fn copy_log(&self, to: &Path) -> io::Result<()> {
        self.log_lines.copy_end(to)
    }

    pub(crate) fn count_in_log(&self, text: &str) -> io::Result<usize> {
        Ok(String::from_utf8_lossy(&std::fs::read(&self.log)?).matches(text).count())
    }

    pub(crate) fn last_words(&self, lines: usize) -> Vec<String> {
        self.log_lines.last(lines)
    }

    pub(crate) fn take_incidents(&mut self) -> Vec<Incident> {
        self.look();
        std::mem::take(&mut self.incidents)
    }

    /// Records an incident if the process ended without a signal from the test or from its takeover.
    fn look(&mut self) {
        let is_wanted = self.state == MemberState::Stopping;
        if let Some(status) = self.ended()
            && !is_wanted
        {
            match self.takeover.take_if(|_| status.signal() == Some(Signal::KILL.as_raw())) {
                Some(Takeover { process, program }) => {
                    self.command[0] = program;
                    (self.child, self.state) = (Some(process), MemberState::Running);
                }
                None => self.incidents.push(Incident::Ended(status, self.disk)),
            }
        }
        if let Some(status) = self.takeover.as_mut().and_then(|it| it.process.try_wait().ok()?) {
            self.incidents.push(Incident::TakeoverEnded(status));
            self.kill_takeover();
        }
    }

    /// Reaps the process if it has exited, and returns its exit status.
    fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.forget_process();
        Some(status)
    }

    fn forget_process(&mut self) {
        if let Some(child) = self.child.take() {
            self.discard(child);
        }
        self.state = MemberState::Down;
    }

    /// Kills a process of this member, and removes what its clock leaves behind.
    fn discard(&self, process: Process) {
        let id = process.id();
        drop(process);
        if self.clock.is_some() {
            wall_clock::clean_up_after(id);
        }
    }

    fn signal(&mut self, signal: Signal) {
        if let Some(child) = &mut self.child {
            // Ignore the error, because the process may have exited already.
            let _ = child.signal(signal);
        }
    }

    /// Waits for the process to exit. Returns false if it still runs after `patience`.
    async fn wait(&mut self, patience: Duration) -> bool {
        let end = Instant::now() + patience;
        while self.child.is_some() && self.ended().is_none() {
            if Instant::now() > end {
                return false;
            }
            sleep(POLL).await;
        }
        true
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill_takeover();
        self.forget_process();
    }
}

/// Starts a process that ends with the calling thread.
pub(crate) fn spawn(words: impl IntoIterator<Item = String>, log: &Path) -> io::Result<Process> {
    let mut words = end_with_parent().into_iter().chain(words);
    let mut command = Command::new(words.next().expect("a command has a program"));
    // The tools refuse a flag whose variable is also set.
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"ETCDCTL_") {
            command.env_remove(name);
        }
    }
    // The process gets its own group, so that Ctrl-C in the terminal signals only the test program.
    Process::spawn_logged(command.args(words).process_group(0), log)
}

/// A command prefix that makes the kernel kill the member when the test process ends for any reason. Empty if `setpriv`
/// is not installed.
fn end_with_parent() -> Vec<String> {
    if which("setpriv").is_none() {
        return Vec::new();
    }
    ["setpriv", "--pdeathsig", "KILL", "--"].map(str::to_owned).to_vec()
}

pub(crate) fn which(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|at| File::open(at).is_ok())
}

const FSYNCS: &str = "fsync,fdatasync";
/// The system calls that fail when the disk is made to look full. Sockets never use these calls, so the fault affects
/// only files.
const FILE_WRITES: &str = "pwrite64,pwritev,fallocate";

impl Disk {
    /// A command prefix that makes system calls on files slow or fail. With `-D`, the member stays a direct child of
    /// this process, so signals reach it. With `--seccomp-bpf`, `strace` does not slow down other system calls.
    fn tracer(self) -> Vec<String> {
        let (calls, fault) = match self {
            Self::Healthy => return Vec::new(),
            Self::Slow(by) => (FSYNCS, format!("delay_exit={}", by.as_micros())),
            Self::Failing(after) => {
                (FSYNCS, format!("error=EIO:when={}+", after.saturating_add(1)))
            }
            Self::Full(after) => {
                (FILE_WRITES, format!("error=ENOSPC:when={}+", after.saturating_add(1)))
            }
        };
        let (trace, inject) = (format!("trace={calls}"), format!("inject={calls}:{fault}"));
        let words = ["strace", "-D", "-f", "-q", "--seccomp-bpf", "-o", "/dev/null"];
        let words = words.into_iter().chain(["-e", &trace, "-e", &inject, "--"]);
        words.map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_disk_of_the_ended_process_excuses_its_end() {
        let flags = MemberFlags::on_free_ports("m1", "unused".into()).unwrap();
        let mut member = Member::new(1, Vec::new(), flags, None, Path::new("unused"));
        for disk in [Disk::Full(0), Disk::Healthy, Disk::Failing(0), Disk::Slow(POLL)] {
            let mut process = Process::spawn(&mut Command::new("false")).unwrap();
            process.wait().unwrap();
            (member.child, member.disk) = (Some(process), disk);
            member.look();
        }
        let excused: Vec<_> =
            member.take_incidents().into_iter().map(Incident::is_excused).collect();
        assert_eq!(excused, [true, false, true, false]);
    }
}
