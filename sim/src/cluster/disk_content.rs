//! Reads the content of a member's disk with the member's own recovery code.
//!
//! This code works on a copy of the disk, so it does not disturb a running member. The copy contains either what
//! processes see, or only what is certain to survive a power loss.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use detcd_api::peer::{self, entry::Payload};
use detcd_machine::{Machine, Revision, RowRef};
use detcd_node::raft::codec;
use detcd_node::runtime::Disk;
use detcd_node::state::State;
use detcd_node::storage::{self, Storage};
use detcd_node::wal::{self, Log};
use prost::Message;

use super::Cluster;
use crate::disk::SimDisk;
use crate::runtime::SimRuntime;

/// The Raft log and the applied state that recovery finds on a disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    pub term: Option<u64>,
    /// The last purged index.
    pub purged: Option<u64>,
    /// Bytes of an incomplete batch at the end of the log.
    pub torn_tail_bytes: u64,
    pub log: Vec<LogEntry>,
    pub applied: Option<u64>,
    pub revision: i64,
    pub compact_revision: i64,
    /// Whether a compaction still has rows to remove.
    pub is_compacting: bool,
    /// The number of stored rows that the last compaction has made obsolete.
    pub obsolete_rows: usize,
    pub keys: usize,
    pub leases: usize,
    pub digest: u64,
}

/// The state with which a member would start. Indexes and the term are 0 if there are none.
#[non_exhaustive]
pub struct Recovered {
    pub term: u64,
    /// The index at which the log ends.
    pub last_index: u64,
    pub applied: u64,
    pub state: Arc<State<SimRuntime>>,
    /// The last stored value for each revision and key. `None` is a tombstone.
    pub rows: BTreeMap<(i64, Vec<u8>), Option<Vec<u8>>>,
}

struct Opened {
    log: Log<SimRuntime>,
    found: wal::Recovered,
    stored: storage::Recovered,
    state: Arc<State<SimRuntime>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub term: u64,
    pub index: u64,
    /// A readable description of the content, cut after `LETTERS_MAX` characters.
    pub what: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileSize {
    pub name: String,
    /// The size that a running process sees. `None` if the file does not currently exist.
    pub current: Option<usize>,
    /// The size that certainly survives a power loss; `None` if the file's directory entry is not durable.
    pub durable: Option<usize>,
    /// Sectors written since the last sync.
    pub pending_sectors: usize,
}

/// Which content of the disk to copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// The content that processes see.
    Current,
    /// The content that certainly survives a power loss.
    Durable,
}

/// Maximum length of the log tail in [`Content::log`].
const ENTRIES_MAX: u64 = 12;
/// Maximum length of the description of an entry, in characters.
const LETTERS_MAX: usize = 160;

#[derive(Debug, Clone)]
pub struct DiskCopy {
    files: BTreeMap<String, Vec<u8>>,
}

impl Cluster {
    pub fn copy_disk(&self, member: usize, view: View) -> DiskCopy {
        let disk = self.host(member).disk().clone();
        let mut files = BTreeMap::new();
        for FileSize { name, .. } in self.files(member) {
            let bytes = match view {
                View::Current => disk.current_bytes(&name),
                View::Durable => disk.durable_bytes(&name),
            };
            files.extend(bytes.map(|bytes| (name, bytes)));
        }
        DiskCopy { files }
    }

    /// Runs recovery on a copy of a disk. Returns the recovered content, or the error that would prevent a start.
    pub async fn read_copy(&self, copy: &DiskCopy) -> Result<Content, String> {
        content(self.open_files(copy.files.clone()).await?).await
    }

    /// Runs recovery on these files, and reads all rows. Returns the error that would prevent a start.
    pub async fn recover_files(
        &self,
        files: BTreeMap<String, Vec<u8>>,
    ) -> Result<Recovered, String> {
        let Opened { log, found, stored, state } = self.open_files(files).await?;
        let applied = stored.mark.map_or(0, |last_applied| last_applied.position.index);
        let last_index = log.last().map_or(0, |last| last.index);
        let purged = found.purged.map_or(0, |purged| purged.index);
        // A received snapshot replaces the database before the log.
        if applied < purged || (applied > last_index && stored.received != Some(applied)) {
            return Err(format!("the log from {purged} to {last_index} does not reach {applied}"));
        }
        let end = Revision { main: i64::MAX, sub: 0 };
        let rows = state.storage().scan(Revision::default(), end, usize::MAX, usize::MAX).await;
        let rows = rows.map_err(text)?;
        let rows = rows.iter().map(|(revision, row)| {
            let RowRef { key, value } = row.into();
            ((revision.main, key.to_vec()), value.map(|(_, bytes)| bytes.to_vec()))
        });
        let term = term(&found).unwrap_or(0);
        Ok(Recovered { term, last_index, applied, rows: rows.collect(), state })
    }

    async fn open_files(&self, files: BTreeMap<String, Vec<u8>>) -> Result<Opened, String> {
        open(Arc::new(SimDisk::with_files(self.world.streams(), files).mount())).await
    }

    /// The total size of all files that the member's processes see.
    pub fn disk_bytes(&self, member: usize) -> u64 {
        let disk = self.host(member).disk().clone();
        let sizes = disk.names().into_iter().filter_map(|name| disk.current_bytes(&name));
        sizes.map(|bytes| bytes.len() as u64).sum()
    }

    pub fn files(&self, member: usize) -> Vec<FileSize> {
        let disk = self.host(member).disk().clone();
        let mut names = disk.names();
        names.extend(disk.durable_names());
        names.sort();
        names.dedup();
        let size = |name: String| FileSize {
            current: disk.current_bytes(&name).map(|bytes| bytes.len()),
            durable: disk.durable_bytes(&name).map(|bytes| bytes.len()),
            pending_sectors: disk.pending_sectors(&name),
            name,
        };
        names.into_iter().map(size).collect()
    }
}

async fn open(disk: Arc<dyn Disk>) -> Result<Opened, String> {
    let known = Log::<SimRuntime>::identify(disk.clone()).await.map_err(text)?;
    let Some(identity) = known else { return Err("it has no data".to_owned()) };
    let opened = Log::<SimRuntime>::open(disk.clone(), identity, wal::Options::default()).await;
    let (log, found) = opened.map_err(text)?;
    let wal::Identity { cluster_id, member_id } = identity;
    let identity = storage::Identity { cluster_id, member_id };
    let options = storage::Options::default();
    let opened = Storage::<SimRuntime>::open(disk, identity, options, log.watch_durable()).await;
    let (storage, stored) = opened.map_err(text)?;
    Ok(Opened { log, found, stored, state: State::restore(storage).await.map_err(text)? })
}

fn term(found: &wal::Recovered) -> Option<u64> {
    Some(peer::Vote::decode(found.vote.clone()?).ok()?.term)
}

async fn content(Opened { log, found, stored, state }: Opened) -> Result<Content, String> {
    let entries = tail(&log, found.purged).await?;
    let obsolete_rows = obsolete_rows(&state).await?;
    Ok(state.with_machine(|machine| Content {
        term: term(&found),
        purged: found.purged.map(|position| position.index),
        torn_tail_bytes: found.torn_tail_bytes,
        log: entries,
        applied: stored.mark.as_ref().map(|last_applied| last_applied.position.index),
        revision: machine.revision(),
        compact_revision: machine.compact_revision(),
        is_compacting: machine.compaction_pending(),
        obsolete_rows,
        keys: machine.key_count(),
        leases: machine.leases().len(),
        digest: machine.digest(),
    }))
}

/// Counts the rows before the compacted revision that are tombstones, or that a read at that revision does not see.
async fn obsolete_rows(state: &State<SimRuntime>) -> Result<usize, String> {
    let compacted = state.with_machine(Machine::compact_revision);
    let end = Revision { main: compacted + 1, sub: 0 };
    let rows = state.storage().scan(Revision::default(), end, usize::MAX, usize::MAX).await;
    let (mut later_keys, mut count) = (BTreeSet::new(), 0);
    for (revision, row) in rows.map_err(text)?.iter().rev() {
        let RowRef { key, value } = row.into();
        let is_visible = later_keys.insert(key.to_vec()) && value.is_some();
        count += usize::from(!is_visible && revision.main < compacted);
    }
    Ok(count)
}

async fn tail(
    log: &Log<SimRuntime>,
    purged: Option<wal::Position>,
) -> Result<Vec<LogEntry>, String> {
    let Some(last) = log.last() else { return Ok(Vec::new()) };
    let end = last.index + 1;
    let begin = purged.map_or(0, |purged| purged.index + 1).max(end.saturating_sub(ENTRIES_MAX));
    let stored = log.read(begin..end, usize::MAX).await.map_err(text)?;
    let entry = |stored: wal::Entry| {
        let wal::Position { term, index, .. } = stored.position;
        LogEntry { term, index, what: words(stored) }
    };
    Ok(stored.into_iter().map(entry).collect())
}

fn words(stored: wal::Entry) -> String {
    let words = match peer::Entry::decode(stored.payload).map(|entry| entry.payload) {
        Ok(Some(Payload::Blank(_))) => "blank".to_owned(),
        Ok(Some(Payload::Membership(membership))) => format!("{membership:?}"),
        Ok(Some(Payload::Command(bytes))) => match codec::decode_command(bytes) {
            Ok((_, command)) => format!("{command:?}"),
            Err(error) => text(error),
        },
        Ok(None) => "nothing".to_owned(),
        Err(error) => text(error),
    };
    if words.chars().count() <= LETTERS_MAX {
        return words;
    }
    words.chars().take(LETTERS_MAX).chain(['…']).collect()
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
