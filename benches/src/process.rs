//! Server processes for a measurement, and their CPU time.

use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The unit of the CPU times in `/proc/<pid>/stat`: `USER_HZ`, which is 100 on all common Linux architectures.
const TICKS_PER_SECOND: u64 = 100;

/// The processes' total CPU time in user and kernel mode.
pub fn cpu_time(pids: &[u32]) -> io::Result<Duration> {
    pids.iter().try_fold(Duration::ZERO, |sum, pid| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        let ticks = ticks_of(&stat).ok_or_else(|| {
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

/// Returns `utime + stime` (fields 14 and 15). Counts from the last `)`, because field 2, the program name in
/// parentheses, may itself contain spaces and parentheses.
fn ticks_of(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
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

/// A running cluster on this machine. Dropping it stops the members and removes their data.
#[derive(Debug)]
pub struct Servers {
    children: Vec<Child>,
    client_ports: Vec<u16>,
    folder: PathBuf,
}

impl Servers {
    /// Starts `members` members with empty data directories below `folder`.
    pub fn start(program: &Program, members: usize, folder: &Path) -> io::Result<Self> {
        let folder = folder.join(format!("{}-{}", program.name, std::process::id()));
        fs::create_dir_all(&folder)?;
        let ports = free_ports(members * 2)?;
        let (client_ports, peer_ports) = ports.split_at(members);
        let initial_cluster: Vec<String> = peer_ports
            .iter()
            .enumerate()
            .map(|(at, port)| format!("m{at}={}", url(*port)))
            .collect();
        let mut servers =
            Self { children: Vec::new(), client_ports: client_ports.to_vec(), folder };
        for (at, (client, peer)) in client_ports.iter().zip(peer_ports).enumerate() {
            let flags = flags(at, &servers.folder, *client, *peer, &initial_cluster.join(","));
            let log = File::create(servers.folder.join(format!("m{at}.log")))?;
            let child = Command::new(&program.path)
                .args(flags)
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log)
                .spawn()?;
            servers.children.push(child);
        }
        Ok(servers)
    }

    /// The client addresses as `host:port`.
    pub fn endpoints(&self) -> Vec<String> {
        self.client_ports.iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }

    pub fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.children {
            // Errors are ignored, because the process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

fn flags(at: usize, folder: &Path, client: u16, peer: u16, initial_cluster: &str) -> Vec<String> {
    let data_dir = folder.join(format!("m{at}"));
    vec![
        format!("--name=m{at}"),
        format!("--data-dir={}", data_dir.display()),
        format!("--listen-client-urls={}", url(client)),
        format!("--advertise-client-urls={}", url(client)),
        format!("--listen-peer-urls={}", url(peer)),
        format!("--initial-advertise-peer-urls={}", url(peer)),
        format!("--initial-cluster={initial_cluster}"),
        "--log-level=warn".to_owned(),
    ]
}

/// Finds free ports. Every listener stays open until the last port is found, so that the ports differ.
fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let held: Vec<TcpListener> =
        (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<_>>()?;
    held.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_may_have_any_name() {
        let stat = "42 (a ) 7 (b) S 1 42 42 0 -1 4194560 100 0 0 0 12 30 0 0 20 0 5 0 9 9 9";
        assert_eq!(ticks_of(stat), Some(42));
        assert_eq!(ticks_of("42 (a) S 1"), None);
    }

    #[test]
    fn cpu_time_of_nobody_is_zero_and_of_a_stranger_an_error() {
        assert_eq!(cpu_time(&[]).unwrap(), Duration::ZERO);
        assert!(cpu_time(&[u32::MAX]).is_err());
    }
}
