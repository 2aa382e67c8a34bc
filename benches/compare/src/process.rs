//! Server processes for a measurement, and the resources that they use.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use launcher::{Folder, MemberFlags, Process, initial_cluster};

use crate::certificates::{ClientTls, HOST, mutual_tls};
use crate::failure::Result;

/// The unit of the CPU times in `/proc/<pid>/stat`: `USER_HZ`, which is 100 on all common Linux architectures.
const TICKS_PER_SECOND: u64 = 100;
/// The numbers of the fields `utime` and `cutime` in `/proc/<pid>/stat`. `stime` and `cstime` follow them.
const UTIME_FIELD: usize = 14;
const CUTIME_FIELD: usize = 16;
const LOG_TAIL_LINES: usize = 5;

/// The processes' total CPU time in user and kernel mode.
pub fn cpu_time(pids: &[u32]) -> io::Result<Duration> {
    cpu_time_at(pids, UTIME_FIELD)
}

/// The total CPU time of the children that this process has reaped.
pub fn reaped_cpu_time() -> io::Result<Duration> {
    cpu_time_at(&[std::process::id()], CUTIME_FIELD)
}

fn cpu_time_at(pids: &[u32], field: usize) -> io::Result<Duration> {
    pids.iter().try_fold(Duration::ZERO, |sum, pid| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        let ticks = ticks_of(&stat, field).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("/proc/{pid}/stat has an unexpected format"),
            )
        })?;
        Ok(sum + Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND))
    })
}

/// A process's peak memory in bytes, if the system reports it.
pub fn peak_memory(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = peak.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// Lowers a process's peak memory to its current resident memory (see `clear_refs` in proc(5)).
pub fn reset_peak_memory(pid: u32) -> io::Result<()> {
    fs::write(format!("/proc/{pid}/clear_refs"), "5")
}

/// Two totals for the processes: the bytes of file pages that they made dirty, and the bytes that they passed to
/// `write` and its variants. The second total includes such writes to sockets.
pub fn bytes_written(pids: &[u32]) -> io::Result<[u64; 2]> {
    let mut totals = [0; 2];
    for pid in pids {
        let text = fs::read_to_string(format!("/proc/{pid}/io"))?;
        for (total, name) in totals.iter_mut().zip(["write_bytes: ", "wchar: "]) {
            let bytes = text.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
            *total += bytes.ok_or_else(|| {
                io::Error::other(format!("/proc/{pid}/io has an unexpected format"))
            })?;
        }
    }
    Ok(totals)
}

/// Returns the sum of `field` and the next field. Counts from the last `)`, because field 2, the program name in
/// parentheses, may itself contain spaces and parentheses.
fn ticks_of(stat: &str, field: usize) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(field - 3);
    let utime: u64 = fields.next()?.parse().ok()?;
    let stime: u64 = fields.next()?.parse().ok()?;
    Some(utime + stime)
}

/// A server binary. detcd and etcd take the same flags.
#[derive(Debug, Clone)]
pub struct Program {
    pub name: &'static str,
    pub path: PathBuf,
}

impl Program {
    /// The path of `etcdutl` or `detcdutl` in the server's folder.
    pub fn utility(&self) -> PathBuf {
        // The file name takes precedence, so that a second detcd build can take the place of etcd.
        let name = if self.path.ends_with("detcd") { "detcd" } else { self.name };
        self.path.with_file_name(format!("{name}utl"))
    }
}

/// A cluster on this machine. Dropping it stops the members and removes their data.
#[derive(Debug)]
pub struct Servers {
    program: Program,
    children: Vec<Process>,
    members: Vec<MemberFlags>,
    extra_flags: Vec<String>,
    tls: Option<ClientTls>,
    /// Dropped last, after the processes have ended.
    folder: Folder,
}

impl Servers {
    /// Starts `members` members with empty data directories below `folder`.
    pub fn start(program: &Program, members: usize, folder: &Path) -> io::Result<Self> {
        let mut servers = Self::new(program, members, folder)?;
        servers.spawn()?;
        Ok(servers)
    }

    /// Chooses the ports and creates a folder below `folder`, but starts no process.
    pub fn new(program: &Program, members: usize, folder: &Path) -> io::Result<Self> {
        let folder = Folder::create(folder, program.name)?;
        let names = (0..members).map(|member| format!("m{member}"));
        let members =
            names.map(|name| MemberFlags::on_free_ports(&name, folder.path().join(&name)));
        let members = members.collect::<io::Result<_>>()?;
        Ok(Self {
            program: program.clone(),
            children: Vec::new(),
            members,
            extra_flags: Vec::new(),
            tls: None,
            folder,
        })
    }

    pub fn with_flag(mut self, flag: &str) -> Self {
        self.extra_flags.push(flag.into());
        self
    }

    pub(crate) fn with_mutual_tls(mut self) -> Result<Self> {
        let (flags, tls) = mutual_tls(self.folder())?;
        self.extra_flags.extend(flags);
        self.tls = Some(tls);
        self.members.iter_mut().for_each(|member| member.scheme = "https");
        Ok(self)
    }

    pub(crate) fn tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()
    }

    pub(crate) fn data_dir(&self, member: usize) -> &Path {
        &self.members[member].data_dir
    }

    /// Starts all members on their data directories. Kills the processes of an earlier start first.
    pub fn spawn(&mut self) -> io::Result<()> {
        self.children.clear();
        for member in 0..self.members.len() {
            self.spawn_for(member, &mut self.server_command(member))?;
        }
        Ok(())
    }

    fn server_command(&self, member: usize) -> Command {
        let mut command = Command::new(&self.program.path);
        command.args(&self.extra_flags).args(self.members[member].server()).arg("--log-level=warn");
        command
    }

    /// Chooses the ports of one more member, and returns its peer URL.
    pub(crate) fn plan_member(&mut self) -> io::Result<String> {
        let name = format!("m{}", self.members.len());
        let member = MemberFlags::on_free_ports(&name, self.folder().join(&name))?;
        let url = format!("{}://{HOST}:{}", member.scheme, member.peer_port);
        self.members.push(member);
        Ok(url)
    }

    /// Starts the member of `plan_member`, and returns its process id.
    pub(crate) fn spawn_planned(&mut self) -> io::Result<u32> {
        let member = self.children.len();
        self.spawn_for(
            member,
            self.server_command(member).arg("--initial-cluster-state=existing"),
        )?;
        Ok(self.children[member].id())
    }

    /// Starts the process that creates the first member's data directory from a snapshot file.
    pub fn spawn_restore(&mut self, snapshot: &Path) -> io::Result<()> {
        let mut command = Command::new(self.program.utility());
        command.args(["snapshot", "restore"]).arg(snapshot).args(self.members[0].identity());
        self.spawn_for(0, &mut command)
    }

    fn spawn_for(&mut self, member: usize, command: &mut Command) -> io::Result<()> {
        command.arg(initial_cluster(&self.members));
        self.children.push(Process::spawn_logged(command, &self.log_path(member))?);
        Ok(())
    }

    /// Sends SIGKILL to a member and waits until it has exited.
    pub fn kill(&mut self, member: usize) -> io::Result<()> {
        self.children[member].kill()?;
        self.children[member].wait().map(drop)
    }

    /// The index and exit status of the first member whose process has exited.
    pub fn exited(&mut self) -> io::Result<Option<(usize, ExitStatus)>> {
        for (member, child) in self.children.iter_mut().enumerate() {
            if let Some(status) = child.try_wait()? {
                return Ok(Some((member, status)));
            }
        }
        Ok(None)
    }

    /// The last lines of each member's log, as a suffix for an error message. The folder is replaced with `PATH`,
    /// because reports are published.
    pub fn log_tails(&self) -> String {
        let tails = (0..self.members.len()).filter_map(|member| {
            let log = fs::read(self.log_path(member)).ok()?;
            let log = String::from_utf8_lossy(&log);
            let mut lines: Vec<_> = log.lines().rev().take(LOG_TAIL_LINES).collect();
            lines.reverse();
            let tail = lines.join("\n").replace(&self.folder().display().to_string(), "PATH");
            (!tail.is_empty()).then(|| format!("\nthe log of m{member} ends with:\n{tail}"))
        });
        tails.collect()
    }

    fn log_path(&self, member: usize) -> PathBuf {
        self.folder().join(format!("m{member}.log"))
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The client addresses as `host:port`.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(MemberFlags::address).collect()
    }

    pub fn pids(&self) -> Vec<u32> {
        self.children.iter().map(|child| child.id()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_may_have_any_name() {
        let stat = "42 (a ) 7 (b) S 1 42 42 0 -1 4194560 100 0 0 0 12 30 3 4 20 0 5 0 9 9 9";
        assert_eq!(ticks_of(stat, UTIME_FIELD), Some(42));
        assert_eq!(ticks_of(stat, CUTIME_FIELD), Some(7));
        assert_eq!(ticks_of("42 (a) S 1", UTIME_FIELD), None);
    }

    #[test]
    fn cpu_time_of_nobody_is_zero_and_of_a_stranger_an_error() {
        assert_eq!(cpu_time(&[]).unwrap(), Duration::ZERO);
        assert!(cpu_time(&[u32::MAX]).is_err());
    }
}
