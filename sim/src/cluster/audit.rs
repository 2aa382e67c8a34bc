//! The audit logs of the members. Each log has its own disk, which loses power at half of the crashes of its member.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use detcd_audit::{AuditFile, AuditLog, Filter};
use detcd_node::observer::Observer;
use detcd_node::runtime::{Disk, Runtime};

use crate::disk::{Aim, Call, Mount, SimDisk, Times};
use crate::process::World;
use crate::runtime::SimRuntime;

const FILE: &str = "audit.log";
/// A stopping member repeats a failed write once a second, and gives up after ten seconds. So this many failures
/// during a stop may lose records, as a crash does.
const FAILURES_OF_A_CRASH: u64 = 9;

/// The disk of each member's audit log. Clones share the disks.
#[derive(Debug, Clone, Default)]
pub(super) struct AuditDisks(Arc<Mutex<BTreeMap<usize, AuditDisk>>>);

#[derive(Debug, Clone)]
pub(super) struct AuditDisk {
    disk: SimDisk,
    is_open: Arc<AtomicBool>,
    crashes: Arc<AtomicU64>,
}

/// The audit log of a running member.
pub(super) struct Audit {
    log: AuditLog<SimRuntime>,
    disk: AuditDisk,
}

impl AuditDisks {
    pub(super) fn of(&self, world: &World, member: usize) -> AuditDisk {
        let new = || AuditDisk {
            disk: SimDisk::new(&format!("audit-{member}"), world.streams(), world.trace().clone()),
            is_open: Arc::default(),
            crashes: Arc::default(),
        };
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(member)
            .or_insert_with(new)
            .clone()
    }
}

impl AuditDisk {
    pub(super) async fn open(&self, filter: Filter) -> Audit {
        if self.is_open.swap(true, Ordering::Relaxed) {
            self.crashes.fetch_add(1, Ordering::Relaxed);
            if SimRuntime::random_u64().is_multiple_of(2) {
                self.disk.kill()
            } else {
                self.disk.power_loss()
            }
        }
        let (file, disk) = (Arc::new(LogFile(self.disk.mount())), Arc::new(self.disk.mount()));
        let log = AuditLog::start(file, filter, disk).await.expect("only writes fail");
        Audit { log, disk: self.clone() }
    }

    pub(super) fn fail_writes(&self, files: &str, calls: u32) {
        let aim = Aim { times: Times::Next(calls), files: files.into() };
        self.disk.set_faults(|faults| _ = faults.fails.insert(Call::Write, aim));
    }

    pub(super) fn crashes(&self) -> u64 {
        self.crashes.load(Ordering::Relaxed)
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.disk.durable_bytes(FILE).unwrap_or_default()).into_owned()
    }
}

impl Audit {
    pub(super) fn observer(&self, next: Arc<dyn Observer>) -> Arc<dyn Observer> {
        self.log.observer(next)
    }

    pub(super) async fn close(self) {
        let failures = || self.disk.disk.strikes().values().sum::<u64>();
        let before = failures();
        self.log.close().await;
        self.disk.is_open.store(failures() - before >= FAILURES_OF_A_CRASH, Ordering::Relaxed);
    }
}

/// Stands in for the daemon's file, which lies outside the data directory and is rotated.
struct LogFile(Mount);

impl AuditFile for LogFile {
    fn append(&self, lines: &str) -> io::Result<()> {
        let file = self.0.open(FILE, true)?;
        let (length, mut last) = (file.len()?, *b"\n");
        match length {
            0 => self.0.sync_dir()?,
            _ => file.read_at(length - 1, &mut last)?,
        }
        let start = if last == *b"\n" { "" } else { "\n" };
        file.write_at(length, [start, lines].concat().as_bytes())?;
        file.sync()
    }
}
