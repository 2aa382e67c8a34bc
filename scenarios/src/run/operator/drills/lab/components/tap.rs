//! A disk that records its calls, and can fail one of them.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use detcd_node::runtime::{Disk, File};
use sim::disk::{Aim, Call, SimDisk};

use crate::run::shared::Shared;

#[derive(Debug, Clone)]
pub(super) struct Made {
    pub(super) call: Call,
    /// The name under which the file was opened.
    pub(super) file: String,
    pub(super) bytes: usize,
}

/// The place of a call among the recorded ones, and the error of that call.
pub(super) type Fault = (usize, ErrorKind);

#[derive(Default)]
struct Record {
    calls: Vec<Made>,
    fault: Option<Fault>,
}

/// The disk as one process sees it. Clones share the record.
#[derive(Clone)]
pub(super) struct Tap {
    pub(super) disk: SimDisk,
    mount: Arc<dyn Disk>,
    record: Shared<Record>,
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.mount.fmt(out)
    }
}

impl Tap {
    pub(super) fn new(disk: &SimDisk) -> Self {
        let record = Shared::new(Record::default());
        Self { disk: disk.clone(), mount: Arc::new(disk.mount()), record }
    }

    pub(super) fn shared(&self) -> Arc<dyn Disk> {
        Arc::new(self.clone())
    }

    /// Begins a new record, and returns the calls of the old one.
    pub(super) fn rewind(&self, fault: Option<Fault>) -> Vec<Made> {
        std::mem::replace(&mut *self.record.lock(), Record { calls: Vec::new(), fault }).calls
    }

    /// The recorded calls of one kind.
    pub(super) fn made(&self, call: Call) -> Vec<Made> {
        self.record.lock().calls.iter().filter(|it| it.call == call).cloned().collect()
    }

    pub(super) fn count(&self) -> usize {
        self.record.lock().calls.len()
    }

    /// The call that has failed.
    pub(super) fn struck(&self) -> Option<Made> {
        let record = self.record.lock();
        record.calls.get(record.fault?.0).cloned()
    }

    fn pass(&self, call: Call, file: &str, bytes: usize) -> io::Result<()> {
        let mut record = self.record.lock();
        let fault = record.fault.filter(|(place, _)| *place == record.calls.len());
        record.calls.push(Made { call, file: file.to_owned(), bytes });
        match fault {
            // The simulated disk also loses the data of a failed sync.
            Some((_, ErrorKind::Other)) if call == Call::Sync => {
                self.disk.set_faults(|it| _ = it.fails.insert(call, Aim::next("")));
                Ok(())
            }
            Some((_, kind)) => Err(kind.into()),
            None => Ok(()),
        }
    }
}

impl Disk for Tap {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        self.pass(if create { Call::Create } else { Call::Open }, name, 0)?;
        let file = self.mount.open(name, create)?;
        Ok(Arc::new(TappedFile { tap: self.clone(), name: name.to_owned(), file }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.pass(Call::Rename, from, 0)?;
        self.mount.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.pass(Call::Remove, name, 0)?;
        self.mount.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.pass(Call::List, "", 0)?;
        self.mount.list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.pass(Call::SyncDirectory, "", 0)?;
        self.mount.sync_dir()
    }
}

#[derive(Debug)]
struct TappedFile {
    tap: Tap,
    name: String,
    file: Arc<dyn File>,
}

impl File for TappedFile {
    fn len(&self) -> io::Result<u64> {
        self.tap.pass(Call::Length, &self.name, 0)?;
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.tap.pass(Call::Resize, &self.name, 0)?;
        self.file.set_len(len)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.tap.pass(Call::Read, &self.name, buffer.len())?;
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.tap.pass(Call::Write, &self.name, data.len())?;
        self.file.write_at(offset, data)
    }

    fn sync(&self) -> io::Result<()> {
        self.tap.pass(Call::Sync, &self.name, 0)?;
        self.file.sync()
    }
}
