//! The disk of a machine. The simulator uses it to inject faults, and checkers to read its content.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::clock::nanos;
use crate::context;
use crate::disk::call::Call;
use crate::disk::crash_images::CrashImage;
use crate::disk::fault::Faults;
use crate::disk::fault_sites::Site;
use crate::disk::misdirected_writes::Astray;
use crate::disk::mount::Mount;
use crate::disk::state::{Counters, State};
use crate::disk::timing::Timing;
use crate::disk::torn_writes::Image;
use crate::random::Streams;
use crate::trace::Trace;

/// The disk of one machine; clones share it.
#[derive(Debug, Clone)]
pub struct SimDisk {
    shared: Arc<Shared>,
}

pub(super) struct Shared {
    state: Mutex<State>,
    pub(super) name: String,
    pub(super) trace: Trace,
    /// Called when power is lost during an operation.
    power_switch: Mutex<Option<PowerSwitch>>,
}

type PowerSwitch = Arc<dyn Fn() + Send + Sync>;

impl fmt::Debug for Shared {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Shared").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Cuts the power during an operation. If the disk belongs to a machine, the whole machine loses power.
    pub(super) fn switch_off(&self) {
        let switch = self.power_switch.lock().unwrap_or_else(PoisonError::into_inner).clone();
        match switch {
            Some(switch) => switch(),
            None => self.power_loss(),
        }
    }

    fn power_loss(&self) {
        self.state().power_loss();
        self.trace.event("power loss", &[("disk", self.name.as_str().into())]);
    }
}

impl SimDisk {
    /// Creates an empty disk. Disks with different names have independent random faults and durations.
    pub fn new(name: &str, streams: Streams, trace: Trace) -> Self {
        Self::with_timing(name, streams, trace, Timing::default())
    }

    pub fn with_timing(name: &str, streams: Streams, trace: Trace, timing: Timing) -> Self {
        let state = Mutex::new(State::new(streams, name, timing));
        let power_switch = Mutex::new(None);
        Self { shared: Arc::new(Shared { state, name: name.to_owned(), trace, power_switch }) }
    }

    /// Creates a disk that holds these files durably. Its calls are not traced.
    pub(crate) fn with_files(streams: Streams, files: BTreeMap<String, Vec<u8>>) -> Self {
        let disk = Self::new("copy", streams, Trace::default());
        let mut state = disk.shared.state();
        for (name, bytes) in files {
            let file = state.create(&name);
            state.stored(file).image = Image::from_durable(bytes);
        }
        state.directory.sync();
        drop(state);
        disk
    }

    /// Starts to keep a sample of what power losses would leave. Damage or the loss of the disk ends this.
    pub fn sample_crashes(&self) {
        self.shared.state().crash_images.is_on = true;
    }

    /// Returns the sample of [`Self::sample_crashes`], and ends the sampling.
    pub fn take_crash_images(&self) -> Vec<CrashImage> {
        self.shared.state().crash_images.take()
    }

    /// Returns a handle to the disk for the current process. All calls through it fail once that process is killed or
    /// loses power.
    pub fn mount(&self) -> Mount {
        let generation = self.shared.state().generation;
        Mount::new(Arc::clone(&self.shared), generation)
    }

    /// Stores a file outside the data directory, such as a certificate. Faults do not affect it.
    pub fn put_outside(&self, path: &str, content: &[u8]) {
        self.shared.state().outside.insert(path.to_owned(), content.to_vec());
    }

    /// Simulates the end of the current process: its disk handles fail from now on, but its writes are kept.
    pub fn kill(&self) {
        self.shared.state().kill();
    }

    /// Cuts the power: all disk handles fail from now on, and unsynced data may be lost.
    pub fn power_loss(&self) {
        self.shared.power_loss();
    }

    /// Cuts the power at the `operation`-th call from now; 1 is the next call.
    pub fn power_loss_at(&self, operation: u64) {
        let mut state = self.shared.state();
        state.power_until = Some(state.counters.operations + operation.max(1));
    }

    /// Sets a function that is called instead of [`Self::power_loss`] when power is lost during an operation.
    pub(crate) fn set_power_switch(&self, switch: impl Fn() + Send + Sync + 'static) {
        let mut slot = self.shared.power_switch.lock().unwrap_or_else(PoisonError::into_inner);
        *slot = Some(Arc::new(switch));
    }

    pub fn faults(&self) -> Faults {
        self.shared.state().faults.clone()
    }

    pub fn set_faults(&self, change: impl FnOnce(&mut Faults)) {
        let mut state = self.shared.state();
        state.faults.expire(context::true_nanos());
        change(&mut state.faults);
    }

    /// Like [`Self::set_faults`], but stalls and slowdowns end after `lasting`. This limit also applies to operations
    /// that are in progress or are stalled repeatedly. Other faults stay set.
    pub fn set_faults_for(&self, lasting: Duration, change: impl FnOnce(&mut Faults)) {
        let end = context::true_nanos() + nanos(lasting);
        self.set_faults(|faults| {
            change(faults);
            faults.slow_until = faults.slow_until.max(Some(end));
        });
    }

    /// Flips one bit of a file, both in the durable content and in the content that readers see.
    pub fn flip_bit(&self, name: &str, bit: u64) -> io::Result<()> {
        let mut state = self.shared.state();
        let file = state.directory.get(name).ok_or(io::ErrorKind::NotFound)?;
        state.stored(file).image.flip_bit(bit);
        state.is_damaged = true;
        Ok(())
    }

    /// Like [`Self::flip_bit`], but the page cache hides the damage from ordinary reads until the power fails.
    pub fn flip_bit_under_cache(&self, name: &str, bit: u64) -> io::Result<()> {
        self.flip_bit(name, bit)?;
        let mut state = self.shared.state();
        let file = state.directory.get(name).ok_or(io::ErrorKind::NotFound)?;
        let cached = &mut state.stored(file).cached_bits;
        *cached = &*cached ^ &[bit].into();
        Ok(())
    }

    /// Makes a sector unreadable until it is written again.
    pub fn break_sector(&self, name: &str, sector: u64) -> io::Result<()> {
        let mut state = self.shared.state();
        let file = state.directory.get(name).ok_or(io::ErrorKind::NotFound)?;
        state.stored(file).unreadable.insert(sector);
        state.is_damaged = true;
        Ok(())
    }

    /// Copies one sector of a file over another, like a misdirected write.
    pub fn misplace_sector(&self, name: &str, from: u64, to: u64) -> io::Result<()> {
        let sector = |at: u64| usize::try_from(at).map_err(|_| io::ErrorKind::InvalidInput);
        let (from, to) = (sector(from)?, sector(to)?);
        let mut state = self.shared.state();
        let file = state.directory.get(name).ok_or(io::ErrorKind::NotFound)?;
        let stored = state.stored(file);
        stored.image.misplace(from, to);
        // Writing a sector makes it readable again.
        stored.unreadable.remove(&(to as u64));
        state.is_damaged = true;
        Ok(())
    }

    /// Replaces the disk by an empty, healthy one. No process may be running.
    pub fn lose_everything(&self) {
        let mut state = self.shared.state();
        state.directory.clear();
        state.faults = Faults::default();
        state.is_damaged = false;
        state.crash_images.is_on = false;
        state.strays.clear();
        state.be_idle();
        state.kill();
    }

    /// The content that a file would have if all unsynced data were lost. `None` if the file's directory entry is not
    /// durable.
    pub fn durable_bytes(&self, name: &str) -> Option<Vec<u8>> {
        let mut state = self.shared.state();
        let file = state.directory.get_durable(name)?;
        Some(state.stored(file).image.durable())
    }

    /// Returns the first offset, within the file's first `bytes` bytes, whose data a power loss could change or lose.
    /// `None` if all these bytes are durable. `Some(0)` if the file's directory entry is not durable.
    pub fn at_risk(&self, name: &str, bytes: u64) -> Option<u64> {
        let state = self.shared.state();
        let file = state.directory.get(name);
        if file.is_none() || file != state.directory.get_durable(name) {
            return Some(0);
        }
        let stored = file.and_then(|file| state.files.get(&file))?;
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        stored.image.at_risk(bytes).map(|byte| byte as u64)
    }

    /// Whether `flip_bit`, `break_sector` or `misplace_sector` has hit the disk since it was last replaced.
    pub fn is_damaged(&self) -> bool {
        self.shared.state().is_damaged
    }

    /// All misdirected writes, oldest first.
    pub fn astray(&self) -> Vec<Astray> {
        self.shared.state().astray()
    }

    /// The content as readers see it.
    pub fn current_bytes(&self, name: &str) -> Option<Vec<u8>> {
        let mut state = self.shared.state();
        let file = state.directory.get(name)?;
        Some(state.stored(file).image.current().to_vec())
    }

    /// Number of sectors written since the last sync.
    pub fn pending_sectors(&self, name: &str) -> usize {
        let mut state = self.shared.state();
        match state.directory.get(name) {
            Some(file) => state.stored(file).image.pending_count(),
            None => 0,
        }
    }

    pub fn bytes_read(&self) -> u64 {
        self.shared.state().bytes_read
    }

    /// The total size of all files, including removed files that are still open.
    pub fn used_bytes(&self) -> u64 {
        self.shared.state().used_bytes()
    }

    /// The file names that processes see.
    pub fn names(&self) -> Vec<String> {
        self.shared.state().directory.names()
    }

    /// The file names that certainly survive a power loss.
    pub fn durable_names(&self) -> Vec<String> {
        self.shared.state().directory.durable_names()
    }

    /// Number of calls by kind of call and kind of file.
    pub fn calls(&self) -> BTreeMap<(Call, String), u64> {
        self.shared.state().sites.all_called()
    }

    /// The number of injected faults for each combination of fault, call and kind of file.
    pub fn strikes(&self) -> BTreeMap<Site, u64> {
        self.shared.state().sites.all_struck()
    }

    /// Counts the calls of the current process outside blocking work. In production, each would stall a runtime thread.
    pub fn calls_outside_blocking(&self) -> u64 {
        self.shared.state().outside_blocking
    }

    pub fn counters(&self) -> Counters {
        self.shared.state().counters
    }
}
