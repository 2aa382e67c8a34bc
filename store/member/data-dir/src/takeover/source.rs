//! Reads etcd's files.

use std::io;
use std::sync::Arc;

use detcd_bolt::ReadAt;
use detcd_etcd_format::log::{EtcdLog, History, LogReader, sequence_of};
use detcd_etcd_format::{RaftSnapshot, raft_snapshot_name};
use detcd_runtime::{Disk, File};

use super::{Folders, TakeoverError};

const DATABASE: &str = "db";
/// Maximum size of a log file or a Raft snapshot in bytes. etcd begins a new log file after 64 MB.
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Debug)]
pub(super) struct DatabaseFile(pub(super) Arc<dyn File>);

impl ReadAt for DatabaseFile {
    fn size(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_at(offset, buffer)
    }
}

fn has_database(folders: &Folders) -> io::Result<bool> {
    Ok(folders.snap.list()?.iter().any(|name| name == DATABASE))
}

/// The names of the log files, in order.
pub(super) fn log_files(folders: &Folders) -> io::Result<Vec<String>> {
    let mut names = folders.wal.list()?;
    names.retain(|name| sequence_of(name).is_some());
    names.sort();
    Ok(names)
}

/// Whether the folders contain any data of etcd.
pub fn has_data(folders: &Folders) -> io::Result<bool> {
    Ok(has_database(folders)? || !log_files(folders)?.is_empty())
}

pub(super) fn database(folders: &Folders) -> Result<DatabaseFile, TakeoverError> {
    if !has_database(folders)? {
        return Err(TakeoverError::NoDatabase);
    }
    Ok(DatabaseFile(folders.snap.open(DATABASE, false)?))
}

pub(super) fn log(folders: &Folders, applied: u64) -> Result<(EtcdLog, History), TakeoverError> {
    let names = log_files(folders)?;
    let Some(last) = names.last() else { return Err(TakeoverError::NoLog) };
    let mut reader = LogReader::new(applied);
    for name in &names {
        reader.file(name, &read(&*folders.wal, name)?, name == last)?;
    }
    let history = reader.history();
    Ok((reader.finish()?, history))
}

/// `None` if the file is missing or damaged.
pub(super) fn raft_snapshot(
    folders: &Folders,
    term: u64,
    index: u64,
) -> io::Result<Option<RaftSnapshot>> {
    match read(&*folders.snap, &raft_snapshot_name(term, index)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => Ok(RaftSnapshot::decode(&bytes?)),
    }
}

pub(super) fn read(folder: &dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = folder.open(name, false)?;
    let length = file.len()?;
    if length > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("{name} has {length} bytes")));
    }
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}
