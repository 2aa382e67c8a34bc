//! An in-memory directory for tests. A power loss removes a random part of the data that was not synced.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use detcd_runtime::{Disk, File};

use crate::rng::Rng;

const SECTOR: usize = 512;

/// A handle to the disk that is valid until the next power loss. After that, all operations on the handle and its files
/// fail.
#[derive(Debug, Clone)]
pub struct TestDisk {
    platter: Arc<Platter>,
    life: u64,
}

#[derive(Debug, Default)]
struct Platter {
    state: Mutex<State>,
    released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    names: BTreeMap<String, u64>,
    names_durable: BTreeMap<String, u64>,
    names_pending: Vec<NameChange>,
    inodes: BTreeMap<u64, Inode>,
    life: u64,
    operations: u64,
    syncs: u64,
    lose_power_at: Option<u64>,
    fail_at: Option<u64>,
    fail_sync_at: Option<u64>,
    /// How many reads still return correct data before one read returns only zeros. `None` disables this fault.
    good_reads: Option<u64>,
    hold_syncs: bool,
    syncs_held: usize,
    is_cold: bool,
    prefetches: usize,
    /// The limit on the total size of all files, in bytes. `None` means no limit.
    capacity: Option<usize>,
}

#[derive(Debug, Clone)]
enum NameChange {
    Create(String, u64),
    Rename(String, String, u64),
    Remove(String),
}

#[derive(Debug, Default)]
struct Inode {
    bytes: Vec<u8>,
    durable: Vec<u8>,
    dirty: BTreeSet<usize>,
}

impl Inode {
    fn touch(&mut self, from: usize, to: usize) {
        self.dirty.extend(from / SECTOR..to.div_ceil(SECTOR));
    }

    fn sync(&mut self) {
        resize(&mut self.durable, self.bytes.len());
        for sector in std::mem::take(&mut self.dirty) {
            copy_sector(sector, &self.bytes, &mut self.durable);
        }
    }

    /// Keeps a random subset of the unsynced sectors, and either the current or the last synced file length.
    fn lose_power(&mut self, rng: &mut Rng) {
        let odds = rng.below(5);
        let len = if rng.below(2) == 0 { self.bytes.len() } else { self.durable.len() };
        let mut survived = self.durable.clone();
        resize(&mut survived, len.max(self.durable.len()));
        for sector in std::mem::take(&mut self.dirty) {
            if rng.below(4) < odds {
                copy_sector(sector, &self.bytes, &mut survived);
            }
        }
        survived.truncate(len);
        self.bytes.clone_from(&survived);
        self.durable = survived;
    }
}

/// `Vec::resize` writes each byte separately in the dev profile, which took half of the time of the storage's tests.
fn resize(bytes: &mut Vec<u8>, len: usize) {
    const ZEROS: [u8; 4096] = [0; 4096];
    bytes.truncate(len);
    bytes.reserve(len - bytes.len());
    while bytes.len() < len {
        bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(len - bytes.len())]);
    }
}

fn copy_sector(sector: usize, from: &[u8], to: &mut [u8]) {
    let start = sector * SECTOR;
    let end = (start + SECTOR).min(from.len()).min(to.len());
    if start < end {
        to[start..end].copy_from_slice(&from[start..end]);
    }
}

impl State {
    fn change_name(names: &mut BTreeMap<String, u64>, change: &NameChange) {
        match change {
            NameChange::Create(name, inode) => {
                names.insert(name.clone(), *inode);
            }
            NameChange::Rename(from, to, inode) => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
            NameChange::Remove(name) => {
                names.remove(name);
            }
        }
    }

    fn used(&self) -> usize {
        let named = self.names.values().map(|inode| self.inodes[inode].bytes.len());
        named.sum()
    }

    /// Fails if growing `inode` to `len` bytes would exceed `capacity`.
    fn reserve(&self, inode: u64, len: usize) -> io::Result<()> {
        let Some(capacity) = self.capacity else { return Ok(()) };
        let old = self.inodes[&inode].bytes.len();
        if len > old && self.used() - old + len > capacity {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn record(&mut self, change: NameChange) {
        Self::change_name(&mut self.names, &change);
        self.names_pending.push(change);
    }

    fn inode(&self, name: &str) -> io::Result<u64> {
        self.names.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Default for TestDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl TestDisk {
    pub fn new() -> Self {
        Self { platter: Arc::default(), life: 0 }
    }

    /// The number of operations since the last power loss.
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Whether prefetches find their data missing from memory.
    pub fn set_cold(&self, is_cold: bool) {
        self.state().is_cold = is_cold;
    }

    /// The number of prefetches since the last call.
    pub fn take_prefetches(&self) -> usize {
        std::mem::take(&mut self.state().prefetches)
    }

    /// The number of file syncs since the last power loss.
    pub fn syncs(&self) -> u64 {
        self.state().syncs
    }

    /// Makes the disk operation with this number and all later ones fail, as after a power loss.
    pub fn lose_power_at(&self, operation: u64) {
        self.state().lose_power_at = Some(operation);
    }

    /// Makes only the disk operation with this number fail, without an effect.
    pub fn fail_at(&self, operation: u64) {
        self.state().fail_at = Some(operation);
    }

    /// Makes the file sync with this number fail. A power loss then removes the data that this sync should have saved,
    /// even if a later sync succeeds.
    pub fn fail_sync_at(&self, sync: u64) {
        self.state().fail_sync_at = Some(sync);
    }

    /// From now on, all files together may grow by this many bytes. `None` removes the limit.
    pub fn leave_room(&self, bytes: Option<usize>) {
        let mut state = self.state();
        state.capacity = bytes.map(|bytes| bytes + state.used());
    }

    /// Syncs that begin from now on wait for [`Self::release_syncs`].
    pub fn hold_syncs(&self) {
        self.state().hold_syncs = true;
    }

    pub fn syncs_held(&self) -> usize {
        self.state().syncs_held
    }

    pub fn release_syncs(&self) {
        self.state().hold_syncs = false;
        self.platter.released.notify_all();
    }

    /// Simulates a power loss and returns the disk with the surviving data.
    pub fn lose_power(&self, rng: &mut Rng) -> Self {
        let mut state = self.state();
        let mut names = state.names_durable.clone();
        let odds = rng.below(5);
        for change in std::mem::take(&mut state.names_pending) {
            if rng.below(4) < odds {
                State::change_name(&mut names, &change);
            }
        }
        state.names.clone_from(&names);
        state.names_durable = names;
        for inode in state.inodes.values_mut() {
            inode.lose_power(rng);
        }
        state.life += 1;
        (state.lose_power_at, state.fail_sync_at, state.hold_syncs) = (None, None, false);
        (state.fail_at, state.capacity) = (None, None);
        state.operations = 0;
        state.syncs = 0;
        self.platter.released.notify_all();
        Self { platter: Arc::clone(&self.platter), life: state.life }
    }

    pub fn names(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    pub fn bytes(&self, name: &str) -> Vec<u8> {
        let state = self.state();
        state.inodes[&state.names[name]].bytes.clone()
    }

    /// Injects a fault: the next `reads` reads work normally, and then one read returns only zeros.
    pub fn blank_read_after(&self, reads: u64) {
        self.state().good_reads = Some(reads);
    }

    /// Cancels the fault from `blank_read_after`. Returns true if that fault had not happened yet.
    pub fn cancel_blank_read(&self) -> bool {
        self.state().good_reads.take().is_some()
    }

    fn is_read_blank(&self) -> bool {
        let mut state = self.state();
        let good_reads = state.good_reads;
        state.good_reads = good_reads.and_then(|reads| reads.checked_sub(1));
        good_reads == Some(0)
    }

    /// Creates a durable file.
    pub fn put(&self, name: &str, bytes: &[u8]) {
        let mut state = self.state();
        let id = state.inodes.len() as u64;
        let inode =
            Inode { bytes: bytes.to_vec(), durable: bytes.to_vec(), dirty: BTreeSet::new() };
        state.inodes.insert(id, inode);
        state.names.insert(name.to_owned(), id);
        state.names_durable.insert(name.to_owned(), id);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.platter.state.lock().unwrap()
    }

    /// Counts an operation and returns the state. Fails after a power loss.
    fn operate(&self) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.state();
        let operation = state.operations;
        state.operations += 1;
        if state.life != self.life || state.lose_power_at.is_some_and(|at| operation >= at) {
            return Err(io::Error::other("the power is gone"));
        }
        if state.fail_at == Some(operation) {
            return Err(io::Error::other("the disk is broken"));
        }
        Ok(state)
    }
}

impl Disk for TestDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let mut state = self.operate()?;
        let inode = match state.inode(name) {
            Err(_) if create => {
                let id = state.inodes.len() as u64;
                state.inodes.insert(id, Inode::default());
                state.record(NameChange::Create(name.to_owned(), id));
                id
            }
            found => found?,
        };
        Ok(Arc::new(TestFile { disk: self.clone(), inode }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.operate()?;
        let inode = state.inode(from)?;
        state.record(NameChange::Rename(from.to_owned(), to.to_owned(), inode));
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.operate()?;
        state.inode(name)?;
        state.record(NameChange::Remove(name.to_owned()));
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.operate()?.names.keys().cloned().collect())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.operate()?;
        state.names_pending.clear();
        state.names_durable = state.names.clone();
        Ok(())
    }
}

#[derive(Debug)]
struct TestFile {
    disk: TestDisk,
    inode: u64,
}

impl TestFile {
    fn with<T>(&self, work: impl FnOnce(&mut Inode) -> T) -> io::Result<T> {
        self.with_room(0, work)
    }

    fn with_room<T>(&self, len: usize, work: impl FnOnce(&mut Inode) -> T) -> io::Result<T> {
        let mut state = self.disk.operate()?;
        state.reserve(self.inode, len)?;
        Ok(work(state.inodes.get_mut(&self.inode).expect("inodes are never forgotten")))
    }
}

impl File for TestFile {
    fn len(&self) -> io::Result<u64> {
        self.with(|inode| inode.bytes.len() as u64)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let len = len as usize;
        self.with_room(len, |inode| {
            let old = inode.bytes.len();
            resize(&mut inode.bytes, len);
            inode.touch(old.min(len), old.max(len));
        })
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if self.disk.is_read_blank() {
            buffer.fill(0);
            return Ok(());
        }
        let start = offset as usize;
        self.with(|inode| {
            let bytes = inode.bytes.get(start..start + buffer.len());
            buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })?
    }

    fn prefetch(&self, _: u64, _: u64) -> bool {
        let mut state = self.disk.state();
        state.prefetches += 1;
        state.is_cold
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let (start, end) = (offset as usize, offset as usize + data.len());
        self.with_room(end, |inode| {
            if inode.bytes.len() < end {
                resize(&mut inode.bytes, end);
            }
            inode.bytes[start..end].copy_from_slice(data);
            inode.touch(start, end);
        })
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.operate()?;
        state.syncs_held += 1;
        while state.hold_syncs && state.life == self.disk.life {
            state = self.disk.platter.released.wait(state).unwrap();
        }
        state.syncs_held -= 1;
        if state.life != self.disk.life {
            return Err(io::Error::other("the power is gone"));
        }
        let sync = state.syncs;
        state.syncs += 1;
        let fails = state.fail_sync_at == Some(sync);
        let inode = state.inodes.get_mut(&self.inode).expect("inodes are never forgotten");
        if fails {
            inode.dirty.clear();
            return Err(io::Error::other("the disk is broken"));
        }
        inode.sync();
        Ok(())
    }
}

/// Blocks all syncs until it is dropped. Without this guard, a failed test would hang, because the runtime's shutdown
/// waits for the blocked sync.
pub struct HeldSyncs(TestDisk);

impl HeldSyncs {
    pub fn of(disk: &TestDisk) -> Self {
        disk.hold_syncs();
        Self(disk.clone())
    }
}

impl Drop for HeldSyncs {
    fn drop(&mut self) {
        self.0.release_syncs();
    }
}
