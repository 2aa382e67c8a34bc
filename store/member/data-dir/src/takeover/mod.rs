//! Takes over the data directory of an etcd member.
//!
//! The new member continues etcd's Raft log with the same term, vote and commit index. Each entry that etcd has not
//! applied yet is converted to an equivalent detcd command with the same log id. So no acknowledged entry is lost, even
//! if the etcd members stopped at different applied indexes. To Raft, a takeover looks like a restart of the whole
//! cluster.
//!
//! etcd's files are only read.

mod cross_check;
pub mod live;
mod members;
mod progress;
mod request;
mod source;
mod staging;

use std::io;
use std::sync::Arc;

use detcd_api::peer::Empty;
use detcd_api::peer::entry::Payload;
use detcd_api::raftpb::{ConfChange, Entry as EtcdEntry, EntryType, HardState};
use detcd_convert::encode_command;
use detcd_etcd_format::log::{EtcdLog, LogError, Voting};
use detcd_etcd_format::{FileMembership, ImportError, SnapshotContent};
use detcd_runtime::{Disk, Runtime};
use detcd_state::Lineage;
use detcd_storage::{self as storage, LastApplied, StateBuilder};
use detcd_wal as wal;
use futures_util::future::BoxFuture;
use prost::Message;
use tokio::sync::oneshot;

use self::cross_check::Stored;
use self::members::Members;
use self::staging::Staging;
use crate::raft_records;

pub use self::progress::has_changes;
pub use self::request::RequestError;
pub use self::source::has_data;
pub use self::staging::{conclude, is_database_file, is_staged, publish, staged_state};

/// The folders of an etcd member.
#[derive(Debug, Clone)]
pub struct Folders {
    /// `member/snap`, with the database.
    pub snap: Arc<dyn Disk>,
    /// `member/wal`, or the folder in `--wal-dir`.
    pub wal: Arc<dyn Disk>,
}

/// Why etcd's data cannot be taken over. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    #[error("etcd's files: {0}")]
    Disk(#[from] io::Error),
    #[error("etcd's database: {0}")]
    Database(#[from] ImportError),
    #[error("etcd's log: {0}")]
    Log(#[from] LogError),
    #[error("found etcd's database, but not its log: set --wal-dir as for etcd")]
    NoLog,
    #[error("found etcd's log, but not its database snap/db")]
    NoDatabase,
    /// The member stopped after it had received a snapshot from its leader, but before it installed the snapshot.
    #[error("etcd has not installed its last snapshot")]
    PendingSnapshot,
    #[error("etcd has never finished its first start")]
    NeverStarted,
    #[error("etcd's members: {0}")]
    Members(String),
    #[error("entry {index} of etcd's log: {source}")]
    Entry { index: u64, source: RequestError },
    #[error("database: {0}")]
    Storage(#[from] storage::Error),
    #[error("write-ahead log: {0}")]
    OwnLog(#[from] wal::Error),
}

impl TakeoverError {
    /// Whether starting and stopping etcd once more would fix this error.
    pub fn etcd_can_repair(&self) -> bool {
        match self {
            Self::PendingSnapshot | Self::NeverStarted => true,
            Self::Entry { source, .. } => *source == RequestError::PlainPassword,
            _ => false,
        }
    }
}

/// A summary of a completed takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TakenOver {
    pub cluster_id: u64,
    pub member_id: u64,
    pub revision: i64,
    /// Index of the last entry that etcd had applied.
    pub applied: u64,
    /// Number of entries in etcd's log that etcd had not applied yet.
    pub entries: usize,
}

/// The content of detcd's new write-ahead log, and a summary of the data converted from etcd.
struct NewLog {
    taken: TakenOver,
    position: wal::Position,
    state: HardState,
    entries: Vec<wal::Entry>,
}

/// Converts etcd's data into detcd files with temporary names on `disk`. The caller must then call [`publish`] and
/// [`conclude`]. After a crash, it must repeat both calls if [`is_staged`] returns true.
///
/// `lease_ttl_min` is the minimum TTL of a lease in seconds.
pub fn stage<R: Runtime>(
    disk: Arc<dyn Disk>,
    folders: Folders,
    lease_ttl_min: i64,
) -> BoxFuture<'static, Result<TakenOver, TakeoverError>> {
    Box::pin(async move {
        if let Some(log) = live::resume::<R>(disk.clone(), &folders, lease_ttl_min).await? {
            let taken = write_log::<R>(Arc::new(Staging { disk: disk.clone() }), log).await?;
            R::blocking(move || staging::complete(&*disk)).await?;
            return Ok(taken);
        }
        let old = disk.clone();
        R::blocking(move || staging::discard(&*old)).await?;
        match try_stage::<R>(disk.clone(), folders, lease_ttl_min).await {
            Ok(taken) => {
                R::blocking(move || staging::complete(&*disk)).await?;
                Ok(taken)
            }
            Err(error) => {
                // Ignore a failed cleanup, because the next attempt begins by removing leftover files.
                let _ = R::blocking(move || staging::discard(&*disk)).await;
                Err(error)
            }
        }
    })
}

async fn try_stage<R: Runtime>(
    disk: Arc<dyn Disk>,
    folders: Folders,
    lease_ttl_min: i64,
) -> Result<TakenOver, TakeoverError> {
    let disk: Arc<dyn Disk> = Arc::new(Staging { disk });
    let target = disk.clone();
    let log = R::blocking(move || convert(&*target, &folders, lease_ttl_min)).await?;
    write_log::<R>(disk, log).await
}

async fn write_log<R: Runtime>(
    disk: Arc<dyn Disk>,
    log: NewLog,
) -> Result<TakenOver, TakeoverError> {
    let NewLog { taken, position, state, entries } = log;
    let identity = wal::Identity { cluster_id: taken.cluster_id, member_id: taken.member_id };
    end_log(begin_log::<R>(disk, identity, position).await?, position, state, entries).await?;
    Ok(taken)
}

/// Creates a log that begins after `position`.
async fn begin_log<R: Runtime>(
    disk: Arc<dyn Disk>,
    identity: wal::Identity,
    position: wal::Position,
) -> Result<wal::Log<R>, TakeoverError> {
    let (log, _) = wal::Log::<R>::open(disk, identity, wal::Options::default()).await?;
    log.install(position).await?;
    Ok(log)
}

/// Stores etcd's Raft state and its entries after `position`, and closes the log.
async fn end_log<R: Runtime>(
    log: wal::Log<R>,
    position: wal::Position,
    state: HardState,
    entries: Vec<wal::Entry>,
) -> Result<(), TakeoverError> {
    let last = entries.last().map_or(position, |last| last.position);
    // etcd does not persist every commit index, so `commit` can be below `applied`. No entry matches then, and the last
    // applied entry (`position`) becomes the commit index.
    let committed = entries.iter().rev().find(|entry| entry.position.index <= state.commit);
    let committed = committed.map_or(position, |entry| entry.position);
    log.save_vote(raft_records::vote(state.term.max(last.term), state.vote)).await?;
    let (done, appended) = oneshot::channel();
    log.append(entries, move |result| {
        // Sending succeeds, because the receiver is awaited below.
        let _ = done.send(result);
    });
    appended.await.map_err(io::Error::other)??;
    log.save_committed(Some(committed));
    log.stop().await;
    Ok(())
}

/// An etcd member as its files describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    pub cluster_id: u64,
    pub member_id: u64,
    /// The members as of the last applied entry.
    pub members: Voting,
}

impl Checked {
    pub fn has_peers(&self) -> bool {
        self.members.ids().any(|id| *id != self.member_id)
    }
}

/// Checks that [`stage`] would accept etcd's files. This blocks the thread.
///
/// The keys are read only `with_keys`, because a running etcd overwrites their pages meanwhile.
pub fn check<R: Runtime>(
    folders: &Folders,
    lease_ttl_min: i64,
    with_keys: bool,
) -> Result<Checked, TakeoverError> {
    let file = source::database(folders)?;
    let content = SnapshotContent::open(&file)?;
    let RaftState { log, members, .. } = raft_state(&content, folders, lease_ttl_min)?;
    if with_keys {
        content.machine(content.state()?)?;
    }
    let (cluster_id, member_id) = (log.owner.cluster_id, log.owner.node_id);
    Ok(Checked { cluster_id, member_id, members: members.voting() })
}

/// The part of etcd's files that Raft needs.
struct RaftState {
    stored: FileMembership,
    log: EtcdLog,
    /// The members as of the last applied entry.
    members: Members,
    last_applied: LastApplied,
    /// The converted entries that etcd has not applied.
    entries: Vec<wal::Entry>,
    /// Whether the member is alone, and no later entry changes that.
    is_alone: bool,
}

fn raft_state(
    content: &SnapshotContent<'_>,
    folders: &Folders,
    lease_ttl_min: i64,
) -> Result<RaftState, TakeoverError> {
    let (stored, conf_state) = (content.membership()?, content.conf_state()?);
    let (log, history) = source::log(folders, stored.applied)?;
    if log.snapshot > stored.applied {
        return Err(TakeoverError::PendingSnapshot);
    }
    let term = log.applied_term.or(stored.term).filter(|_| stored.applied > 0);
    let Some(term) = term else { return Err(TakeoverError::NeverStarted) };
    let database = Stored { membership: &stored, conf_state: conf_state.as_ref() };
    let members = cross_check::members(folders, &database, &history)?;

    let last_applied = last_applied(&members, term, stored.applied)?;
    let mut later = members.clone();
    let entries = convert_entries(&log.entries, &mut later, lease_ttl_min)?;
    let is_alone = later == members && members.voting().ids().eq([&log.owner.node_id]);
    Ok(RaftState { stored, log, members, last_applied, entries, is_alone })
}

fn last_applied(members: &Members, term: u64, index: u64) -> Result<LastApplied, TakeoverError> {
    let membership = members.membership().map_err(TakeoverError::Members)?;
    Ok(raft_records::last_applied(raft_records::position(term, index), membership))
}

/// Reads and checks etcd's files, and writes the new database. Returns the content of the new log.
fn convert(
    disk: &dyn Disk,
    folders: &Folders,
    lease_ttl_min: i64,
) -> Result<NewLog, TakeoverError> {
    let file = source::database(folders)?;
    let content = SnapshotContent::open(&file)?;
    let raft = raft_state(&content, folders, lease_ttl_min)?;
    let revision = write_database(disk, &content, &raft)?;
    let RaftState { stored: FileMembership { applied, .. }, log, last_applied, entries, .. } = raft;
    let (cluster_id, member_id) = (log.owner.cluster_id, log.owner.node_id);
    let taken = TakenOver { cluster_id, member_id, revision, applied, entries: entries.len() };
    Ok(NewLog { taken, position: last_applied.position, state: log.state, entries })
}

/// Returns the revision of the new database.
fn write_database(
    disk: &dyn Disk,
    content: &SnapshotContent<'_>,
    raft: &RaftState,
) -> Result<i64, TakeoverError> {
    let RaftState { stored, log, members, last_applied, is_alone, .. } = raft;
    let applied = stored.applied;
    let (cluster_id, member_id) = (log.owner.cluster_id, log.owner.node_id);
    let mut state = content.state()?;
    // Members at the same applied index must get the same digest. So do not derive it from the rows: one etcd member
    // may still have compacted rows that another has already removed.
    state.digest = cluster_id ^ applied.rotate_left(32);
    state.members = members.attributes();
    // etcdutl may have restored this member. It must not take calls from the old cluster as a sign of a lost disk.
    state.members.extend(is_alone.then(|| Lineage::from_source(state.digest).to_attributes()));
    state.removed = members.removed();
    state.cluster_version = stored.cluster_version;
    state.downgrade = stored.downgrade;
    let revision = state.revision;
    // The state machine is built only to check that the rows are consistent.
    content.machine(state.clone())?;

    let mut builder = StateBuilder::new(disk, storage::Identity { cluster_id, member_id })?;
    builder.meta(state.into_meta());
    content.rows(|revision, row| {
        builder.row(revision, row).map_err(|error| ImportError::Taken(error.to_string()))
    })?;
    builder.finish(last_applied)?;
    Ok(revision)
}

fn convert_entries<'a>(
    entries: impl IntoIterator<Item = &'a EtcdEntry>,
    members: &mut Members,
    lease_ttl_min: i64,
) -> Result<Vec<wal::Entry>, TakeoverError> {
    entries.into_iter().map(|entry| convert_entry(entry, members, lease_ttl_min)).collect()
}

fn convert_entry(
    entry: &EtcdEntry,
    members: &mut Members,
    lease_ttl_min: i64,
) -> Result<wal::Entry, TakeoverError> {
    let index = entry.index;
    let failed = |source| TakeoverError::Entry { index, source };
    let payload = match entry.r#type() {
        // A new leader's no-op entry.
        EntryType::EntryNormal if entry.data.is_empty() => Payload::Blank(Empty {}),
        EntryType::EntryNormal => {
            match request::command(&entry.data, lease_ttl_min).map_err(failed)? {
                Some((by, command)) => Payload::Command(encode_command(&by, &command)),
                None => Payload::Blank(Empty {}),
            }
        }
        EntryType::EntryConfChange => {
            let change = ConfChange::decode(entry.data.clone());
            let change = change.map_err(|error| failed(error.into()))?;
            let changed = members.apply(&change);
            if changed.map_err(|error| TakeoverError::Members(error.to_string()))? {
                let membership = members.membership().map_err(TakeoverError::Members)?;
                Payload::Membership(membership)
            } else {
                Payload::Blank(Empty {})
            }
        }
        EntryType::EntryConfChangeV2 => return Err(failed(RequestError::Unknown("type"))),
    };
    Ok(raft_records::entry(raft_records::position(entry.term, index), payload))
}
