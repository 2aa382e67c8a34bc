//! The complete state of a disk: names, files, faults, and its current load.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use crate::clock::nanos;
use crate::context;
use crate::disk::crash::Crash;
use crate::disk::crash_images::CrashImages;
use crate::disk::directory::{Directory, FileId};
use crate::disk::fault::{Faults, Stall};
use crate::disk::fault_sites::{Kind, Place, Sites, Strike};
use crate::disk::misdirected_writes::Stray;
use crate::disk::timing::Timing;
use crate::disk::torn_writes::Image;
use crate::random::{Draw, Key, Stream, Streams};
use crate::runtime::in_blocking_time;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    pub operations: u64,
    pub writes: u64,
    /// The number of misdirected writes.
    pub writes_astray: u64,
    pub bytes_written: u64,
    /// Syncs of files and of the directory.
    pub syncs: u64,
    pub crashes: u64,
}

pub(super) fn eio() -> io::Error {
    io::Error::other("input/output error")
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) streams: Streams,
    pub(super) key: Key,
    /// The number of the current process. Disk handles of earlier processes fail.
    pub(super) generation: u64,
    pub(super) directory: Directory,
    pub(super) files: BTreeMap<FileId, Stored>,
    /// Files outside the data directory, by path.
    pub(super) outside: BTreeMap<String, Vec<u8>>,
    pub(super) faults: Faults,
    pub(super) timing: Timing,
    pub(super) counters: Counters,
    pub(super) bytes_read: u64,
    pub(super) outside_blocking: u64,
    /// A scheduled power loss: it happens when `counters.operations` reaches this number.
    pub(super) power_until: Option<u64>,
    /// Set by `SimDisk::flip_bit`, `break_sector` and `misplace_sector`.
    pub(super) is_damaged: bool,
    pub(super) strays: Vec<Stray>,
    pub(super) sites: Sites,
    pub(super) crash_images: CrashImages,
    busy_until: u64,
    next_file: u64,
}

#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) image: Image,
    pub(super) kind: Kind,
    /// Open handles of the current process.
    pub(super) handles: u32,
    /// Sectors that are unreadable until they are written again.
    pub(super) unreadable: BTreeSet<u64>,
    /// Flipped bits of `image` whose true value is still in the page cache.
    pub(super) cached_bits: BTreeSet<u64>,
}

impl Stored {
    /// The bits of `cached_bits` in `len` bytes from `offset`.
    fn cached_bits_in(&self, offset: u64, len: usize) -> impl Iterator<Item = u64> {
        self.cached_bits.range(8 * offset..8 * (offset + len as u64)).copied()
    }

    /// Turns the bytes that the device has at `offset` into those of the page cache.
    pub(super) fn apply_cache(&self, offset: u64, bytes: &mut [u8]) {
        for bit in self.cached_bits_in(offset, bytes.len()) {
            bytes[(bit / 8 - offset) as usize] ^= 1 << (bit % 8);
        }
    }

    /// Notes that `len` bytes from `offset` are the same in the page cache and on the device.
    pub(super) fn overwrite_cache(&mut self, offset: u64, len: u64) {
        self.cached_bits.retain(|bit| !(offset..offset.saturating_add(len)).contains(&(bit / 8)));
    }
}

impl State {
    pub(super) fn new(streams: Streams, name: &str, timing: Timing) -> Self {
        Self {
            streams,
            key: Key::of("disk").text(name),
            generation: 0,
            directory: Directory::default(),
            files: BTreeMap::new(),
            outside: BTreeMap::new(),
            faults: Faults::default(),
            timing,
            counters: Counters::default(),
            bytes_read: 0,
            outside_blocking: 0,
            power_until: None,
            is_damaged: false,
            strays: Vec::new(),
            sites: Sites::default(),
            crash_images: CrashImages::default(),
            busy_until: 0,
            next_file: 0,
        }
    }

    pub(super) fn draw(&self, what: &str, number: u64) -> Draw {
        crate::branch::streams(self.streams).draw(Stream::Disk, self.key.text(what).number(number))
    }

    pub(super) fn struck(&mut self, strike: Strike, place: Place) {
        self.sites.struck(strike, place);
    }

    /// Fails if a fault is set for this call.
    pub(super) fn may_fail(&mut self, place: Place) -> io::Result<()> {
        let Some(aim) = self.faults.fails.get_mut(&place.call) else { return Ok(()) };
        if !aim.strike(self.sites.files(place.kind)) {
            return Ok(());
        }
        self.struck(Strike::Failure, place);
        Err(eio())
    }

    /// Whether the machine loses power in this call.
    pub(super) fn loses_power(&mut self, place: Place) -> bool {
        let is_due = self.power_until.is_some_and(|until| self.counters.operations >= until);
        let aim = self.faults.loses_power.get_mut(&place.call);
        let is_struck = aim.is_some_and(|aim| aim.strike(self.sites.files(place.kind)));
        if is_due || is_struck {
            self.struck(Strike::PowerLoss, place);
        }
        is_due || is_struck
    }

    pub(super) fn stored(&mut self, file: FileId) -> &mut Stored {
        self.files.get_mut(&file).expect("a file lives as long as its handles")
    }

    pub(super) fn create(&mut self, name: &str) -> FileId {
        self.next_file += 1;
        let file = FileId(self.next_file);
        let kind = self.sites.kind_of(name);
        self.files.insert(file, Stored { kind, ..Stored::default() });
        self.directory.create(name, file);
        file
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.directory.rename(from, to)?;
        let kind = self.sites.kind_of(to);
        if let Some(file) = self.directory.get(to) {
            self.stored(file).kind = kind;
        }
        Ok(())
    }

    /// Fails with `StorageFull` if growing `file` to `len` bytes would exceed the disk's capacity.
    pub(super) fn reserve(&mut self, place: Place, file: FileId, len: u64) -> io::Result<()> {
        let Some(capacity) = self.faults.capacity_bytes else { return Ok(()) };
        let others = self.files.iter().filter(|(id, _)| **id != file);
        let used: u64 = others.map(|(_, stored)| stored.image.len() as u64).sum();
        let old = self.files.get(&file).map_or(0, |stored| stored.image.len() as u64);
        if len > old && used + len > capacity {
            self.struck(Strike::NoSpace, place);
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Fails with `StorageFull` if the disk has no room for another file.
    pub(super) fn reserve_name(&mut self, place: Place) -> io::Result<()> {
        if self.faults.capacity_bytes.is_some_and(|capacity| self.used_bytes() >= capacity) {
            self.struck(Strike::NoSpace, place);
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.files.values().map(|stored| stored.image.len() as u64).sum()
    }

    pub(super) fn is_in(&self, machine: &str) -> bool {
        self.key == Key::of("disk").text(machine)
    }

    /// Drops files without a name and without open handles.
    pub(super) fn collect(&mut self) {
        let named = self.directory.files();
        self.files.retain(|file, stored| stored.handles > 0 || named.contains(file));
    }

    /// Whether a sync reports success without making anything durable.
    pub(super) fn sync_lies(&mut self, place: Place) -> bool {
        self.faults.sync_lies.strike(self.sites.files(place.kind))
    }

    /// Whether this write goes to a wrong offset in its file.
    pub(super) fn misdirects(&mut self, place: Place) -> bool {
        self.faults.write_misdirected.strike(self.sites.files(place.kind))
    }

    /// Makes the calling task wait for the simulated duration of a sync.
    pub(super) fn charge_sync(&mut self, place: Place) {
        self.faults.expire(context::true_nanos());
        let drawn = self.draw("sync time", self.counters.syncs).duration(&self.timing.sync);
        let Stall { time, files } = &self.faults.sync_stalls;
        let (stall, everything_stalls) = (*time, files.are_all());
        let is_hit = files.contain(self.sites.files(place.kind));
        if is_hit && !stall.is_zero() {
            self.struck(Strike::Stall, place);
        }
        if everything_stalls {
            self.charge_all(drawn, stall);
        } else {
            self.charge(drawn);
            if is_hit {
                self.hold(stall);
            }
        }
    }

    /// Makes the calling task wait for an operation that takes `cost`. The operation begins after all earlier ones.
    pub(super) fn charge(&mut self, cost: Duration) {
        self.charge_all(cost, Duration::ZERO);
    }

    /// Makes the calling task wait for an operation and a stall. The stall also delays later operations.
    fn charge_all(&mut self, cost: Duration, stall: Duration) {
        let ailing = nanos((cost + stall) * (1 + self.faults.slowdown));
        let (cost, slow_until) = (nanos(cost), self.faults.slow_until);
        let busy_until = &mut self.busy_until;
        in_blocking_time(|time| {
            let begin = (*busy_until).max(time.started);
            let slow = slow_until.unwrap_or(u64::MAX).min(begin.saturating_add(ailing));
            *busy_until = slow.max(begin + cost);
            time.done = time.done.max(*busy_until);
        });
    }

    /// Makes only the calling task wait for a stall. The disk serves other files meanwhile.
    fn hold(&mut self, stall: Duration) {
        let slow_until = self.faults.slow_until.unwrap_or(u64::MAX);
        in_blocking_time(|time| {
            let held = time.done.saturating_add(nanos(stall)).min(slow_until);
            time.done = time.done.max(held);
        });
    }

    /// Ends the current process. The operating system keeps its writes.
    pub(super) fn kill(&mut self) {
        self.generation += 1;
        self.power_until = None;
        self.outside_blocking = 0;
        for stored in self.files.values_mut() {
            stored.handles = 0;
        }
        self.collect();
    }

    /// Applies a power loss. Only durable data and a random part of the unsynced data are left.
    pub(super) fn power_loss(&mut self) {
        self.counters.crashes += 1;
        self.forget_unsynced();
        let crash = self.crash(self.key.text("crash").number(self.counters.crashes));
        crash.hit_directory(&mut self.directory);
        for (file, stored) in &mut self.files {
            crash.hit_file(*file, &mut stored.image);
            stored.cached_bits.clear();
        }
        self.kill();
        self.be_idle();
    }

    pub(super) fn crash(&self, key: Key) -> Crash {
        Crash { streams: crate::branch::streams(self.streams), key }
    }

    /// Resets `busy_until`, so that new operations do not queue behind earlier ones.
    pub(super) fn be_idle(&mut self) {
        self.busy_until = context::true_nanos();
    }
}
