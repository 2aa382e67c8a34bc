//! The disk as one process sees it.

use std::io;
use std::sync::Arc;

use detcd_node::runtime::{Disk, File};

use crate::context;
use crate::disk::SECTOR_BYTES;
use crate::disk::call::Call;
use crate::disk::device::Shared;
use crate::disk::directory::FileId;
use crate::disk::fault_sites::{Place, Strike};
use crate::disk::state::{State, eio};
use crate::memory::uncharged;
use crate::runtime::is_in_blocking_work;
use crate::trace::Value;

/// The disk of a machine for one of its processes. All calls fail after this process has ended.
#[derive(Debug, Clone)]
pub struct Mount {
    shared: Arc<Shared>,
    generation: u64,
}

#[derive(Debug, Clone, Copy)]
enum Target<'a> {
    Names,
    Name(&'a str),
    File(FileId),
}

impl Target<'_> {
    fn place(self, call: Call, state: &mut State) -> Place {
        let kind = match self {
            Self::Names => Default::default(),
            Self::Name(name) => state.sites.kind_of(name),
            Self::File(file) => state.stored(file).kind,
        };
        Place { call, kind }
    }
}

/// Whether a call still takes effect when a power loss interrupts it. An interrupted sync has no effect, so its data
/// may be lost.
fn has_effect(call: Call) -> bool {
    !matches!(call, Call::Sync | Call::SyncDirectory)
}

fn power_is_lost() -> io::Error {
    io::Error::other("the machine has lost power or the process was killed")
}

impl Mount {
    pub(super) fn new(shared: Arc<Shared>, generation: u64) -> Self {
        Self { shared, generation }
    }

    fn state_of_living(&self) -> io::Result<std::sync::MutexGuard<'_, State>> {
        let state = self.shared.state();
        if state.generation == self.generation { Ok(state) } else { Err(power_is_lost()) }
    }

    /// Performs one operation. Fails if the process has ended, or if the machine loses power during the operation.
    fn operate<T>(
        &self,
        call: Call,
        target: Target<'_>,
        operation: impl FnOnce(&mut State, Place) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.state_of_living()?;
        state.counters.operations += 1;
        if !is_in_blocking_work() && context::machine_name().is_some_and(|it| state.is_in(&it)) {
            state.outside_blocking += 1;
        }
        let place = target.place(call, &mut state);
        state.sites.called(place);
        if !state.loses_power(place) {
            return uncharged(|| {
                let result = operation(&mut state, place);
                state.sample_crash(place);
                result
            });
        }
        if has_effect(call) {
            _ = uncharged(|| operation(&mut state, place));
        }
        drop(state);
        self.shared.switch_off();
        Err(power_is_lost())
    }

    fn event(&self, kind: &'static str, fields: [(&'static str, Value<'_>); 3]) {
        let [a, b, c] = fields;
        self.shared.trace.event(kind, &[("disk", self.shared.name.as_str().into()), a, b, c]);
    }
}

impl Disk for Mount {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let is_there = self.state_of_living()?.directory.get(name).is_some();
        let call = if create && !is_there { Call::Create } else { Call::Open };
        let file = self.operate(call, Target::Name(name), |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            let file = match state.directory.get(name) {
                Some(file) => file,
                None if create => state.reserve_name(place).map(|()| state.create(name))?,
                None => return Err(io::ErrorKind::NotFound.into()),
            };
            let stored = state.stored(file);
            stored.handles += 1;
            // Updates the file's name pattern, because a power loss may have undone a rename.
            stored.kind = place.kind;
            Ok(file)
        })?;
        Ok(Arc::new(Handle { mount: self.clone(), file }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.operate(Call::Rename, Target::Name(from), |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            state.rename(from, to)
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.operate(Call::Remove, Target::Name(name), |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            state.directory.remove(name)
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.operate(Call::List, Target::Names, |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            Ok(state.directory.names())
        })
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        self.state_of_living()?.outside.get(path).cloned().ok_or(io::ErrorKind::NotFound.into())
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.operate(Call::SyncDirectory, Target::Names, |state, place| {
            state.counters.syncs += 1;
            state.charge_sync(place);
            state.may_fail(place)?;
            if state.sync_lies(place) {
                return Ok(());
            }
            state.directory.sync();
            state.collect();
            Ok(())
        })?;
        self.shared.trace.event("sync directory", &[("disk", self.shared.name.as_str().into())]);
        Ok(())
    }
}

#[derive(Debug)]
struct Handle {
    mount: Mount,
    file: FileId,
}

impl Handle {
    fn operate<T>(
        &self,
        call: Call,
        operation: impl FnOnce(&mut State, Place) -> io::Result<T>,
    ) -> io::Result<T> {
        self.mount.operate(call, Target::File(self.file), operation)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        // Destructors of a killed process still run, but its handles are already closed.
        if let Ok(mut state) = self.mount.state_of_living() {
            let stored = state.stored(self.file);
            stored.handles -= 1;
            if stored.handles == 0 {
                state.collect();
            }
        }
    }
}

fn position(offset: u64) -> usize {
    usize::try_from(offset).expect("a simulated file fits into memory")
}

fn sectors(offset: u64, len: usize) -> std::ops::Range<u64> {
    offset / SECTOR_BYTES..(offset + len as u64).div_ceil(SECTOR_BYTES)
}

impl File for Handle {
    fn len(&self) -> io::Result<u64> {
        self.operate(Call::Length, |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            Ok(state.stored(self.file).image.len() as u64)
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.operate(Call::Resize, |state, place| {
            state.charge(state.timing.call);
            state.may_fail(place)?;
            state.reserve(place, self.file, len)?;
            let stored = state.stored(self.file);
            stored.image.set_len(position(len));
            stored.overwrite_cache(len, u64::MAX);
            Ok(())
        })
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_uncached_at(offset, buffer)?;
        self.mount.state_of_living()?.stored(self.file).apply_cache(offset, buffer);
        Ok(())
    }

    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.operate(Call::Read, |state, place| {
            state.charge(state.timing.transfer(buffer.len()));
            state.may_fail(place)?;
            let stored = state.stored(self.file);
            if stored.unreadable.range(sectors(offset, buffer.len())).next().is_some() {
                state.struck(Strike::Unreadable, place);
                return Err(eio());
            }
            stored.image.read(position(offset), buffer)?;
            state.bytes_read += buffer.len() as u64;
            Ok(())
        })
    }

    /// Half of the reads find their data in memory, unless the file has an unreadable sector.
    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let Ok(mut state) = self.mount.state_of_living() else { return false };
        let is_cached = state.draw("cached", state.bytes_read).below(2) == 0;
        let stored = state.stored(self.file);
        let is_read = is_cached
            && stored.unreadable.is_empty()
            && stored.image.read(position(offset), buffer).is_ok();
        if is_read {
            stored.apply_cache(offset, buffer);
            state.bytes_read += buffer.len() as u64;
        }
        is_read
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let landed = self.operate(Call::Write, |state, place| {
            state.charge(state.timing.transfer(data.len()));
            state.may_fail(place)?;
            state.reserve(place, self.file, offset + data.len() as u64)?;
            state.counters.writes += 1;
            state.counters.bytes_written += data.len() as u64;
            let goes_astray = state.misdirects(place);
            let landed = if goes_astray { misdirect(state, self.file, offset) } else { offset };
            let stored = state.stored(self.file);
            for sector in sectors(landed, data.len()) {
                stored.unreadable.remove(&sector);
            }
            stored.image.write(position(landed), data);
            stored.overwrite_cache(landed, data.len() as u64);
            if goes_astray {
                state.struck(Strike::Astray, place);
                state.went_astray(self.file, (offset, landed), data);
            } else if data.iter().any(|byte| *byte != 0) {
                // Zeros only preallocate space, and prove no earlier write.
                state.wrote_behind(self.file, offset);
            }
            Ok(landed)
        })?;
        self.mount.event(
            "write",
            [("file", self.file.0.into()), ("offset", landed.into()), ("data", data.into())],
        );
        if landed != offset {
            self.mount.event(
                "astray",
                [("file", self.file.0.into()), ("meant", offset.into()), ("landed", landed.into())],
            );
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let (pending, lies) = self.operate(Call::Sync, |state, place| {
            state.counters.syncs += 1;
            state.charge_sync(place);
            if let Err(error) = state.may_fail(place) {
                state.stored(self.file).image.abandon();
                state.abandoned(self.file);
                return Err(error);
            }
            let lies = state.sync_lies(place);
            let image = &mut state.stored(self.file).image;
            let pending = image.pending_count() as u64;
            if !lies {
                image.sync();
                state.synced(self.file);
            }
            Ok((pending, lies))
        })?;
        self.mount.event(
            "sync",
            [
                ("file", self.file.0.into()),
                ("sectors", pending.into()),
                ("lies", u64::from(lies).into()),
            ],
        );
        Ok(())
    }
}

/// Chooses the offset at which a misdirected write lands: the beginning of another sector of the file.
fn misdirect(state: &mut State, file: FileId, offset: u64) -> u64 {
    let draw = state.draw("misdirect", state.counters.writes);
    let count = (state.stored(file).image.len() as u64).div_ceil(SECTOR_BYTES).max(2);
    let meant = offset / SECTOR_BYTES % count;
    let found = (meant + 1 + draw.below(count - 1)) % count;
    found * SECTOR_BYTES
}
