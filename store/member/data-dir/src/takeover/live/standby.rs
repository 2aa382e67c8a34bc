//! A database that follows a running etcd member.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use detcd_api::raftpb::{Entry, EntryType, HardState};
use detcd_etcd_format::log::EtcdLog;
use detcd_etcd_format::{FileMembership, SnapshotContent};
use detcd_machine::{Command, Machine};
use detcd_runtime::Runtime;
use detcd_state::{State, Step};
use detcd_storage::{self as storage, Storage};
use detcd_wal as wal;
use openraft_rt::{Instant, Select2, Watch};

use super::snapshot::Snapshot;
use super::tail::Tail;
use super::{MoveError, Signal, compare};
use crate::raft_records;
use crate::takeover::cross_check::{self, Stored};
use crate::takeover::members::Members;
use crate::takeover::{
    Folders, RaftState, TakeoverError, convert_entries, last_applied, request, write_database,
};

const POLL: Duration = Duration::from_millis(10);
/// How long an entry that etcd has applied may be missing from its log.
const LOG_PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Standby<R: Runtime> {
    pub(super) state: Arc<State<R>>,
    pub(super) owner: wal::Identity,
    pub(super) members: Members,
    pub(super) snapshot_hash: u32,
    /// The entry that was applied last.
    pub(super) last_entry: Entry,
    tail: Tail,
    committed: VecDeque<Entry>,
    lease_ttl_min: i64,
}

impl<R: Runtime> Standby<R> {
    pub(super) async fn create(
        snapshot: &Snapshot,
        folders: &Folders,
        lease_ttl_min: i64,
    ) -> Result<Self, MoveError> {
        let file = snapshot.file.clone();
        let mut stored = R::blocking(move || SnapshotContent::open(&*file)?.membership()).await?;
        stored.applied = stored.applied.saturating_sub(snapshot.lacks_last_entry.into());
        let mut tail = Tail::new(folders.clone(), stored.applied);
        tail.read::<R>().await?;
        let owner = tail.log.owner()?;
        let (cluster_id, member_id) = (owner.cluster_id, owner.node_id);
        let (disk, snapshot, folders) = (snapshot.disk.clone(), snapshot.clone(), folders.clone());
        let (converted, tail) =
            R::blocking(move || (convert(&snapshot, stored, &folders, &tail), tail)).await;
        let (members, snapshot_hash) = converted?;
        // Commits need not wait for a log: a crash discards this database.
        let (_, durable) = R::Watch::channel(Some(u64::MAX));
        let identity = storage::Identity { cluster_id, member_id };
        let (storage, _) =
            Storage::<R>::open(disk, identity, storage::Options::default(), durable).await?;
        let state = State::restore(storage).await?;
        let owner = wal::Identity { cluster_id, member_id };
        Ok(Self {
            state,
            owner,
            members,
            snapshot_hash,
            last_entry: Entry::default(),
            tail,
            committed: VecDeque::new(),
            lease_ttl_min,
        })
    }

    /// Waits until a committed entry can be applied. Returns false after the deadline.
    pub(super) async fn has_entry_by(&mut self, deadline: R::Instant) -> Result<bool, MoveError> {
        while self.committed.is_empty() && R::Instant::now() < deadline {
            R::sleep(POLL).await;
            self.tail.read::<R>().await?;
            self.committed.extend(self.tail.log.take_committed());
        }
        Ok(!self.committed.is_empty())
    }

    /// Applies the next entry, which etcd must have committed. Returns its signal, unless etcd has refused the sender.
    pub(super) async fn apply_next(&mut self) -> Result<Option<Signal>, MoveError> {
        self.has_entry_by(R::Instant::now() + LOG_PATIENCE).await?;
        let Some(entry) = self.committed.pop_front() else {
            let (file, offset) = (self.tail.log.file(), self.tail.log.offset());
            return Err(MoveError::Etcd(format!(
                "etcd accepts writes, but its log ends at offset {offset} of {file}; check its disk"
            )));
        };
        if entry.r#type() != EntryType::EntryNormal {
            return Err(MoveError::MembersChanged);
        }
        self.last_entry = entry.clone();
        let Entry { term, index, data, .. } = entry;
        let command = request::command(&data, self.lease_ttl_min)
            .map_err(|source| TakeoverError::Entry { index, source })?;
        let step = command.as_ref().map_or(Step::Blank, |(by, command)| Step::Command(by, command));
        let position = raft_records::position(term, index);
        let advanced = self.state.advance(position, step, |_| ()).await?;
        Ok(match (command, advanced.applied) {
            (Some((_, Command::DeleteRange(delete))), Some(applied)) if applied.outcome.is_ok() => {
                Signal::from_key(&delete.key)
            }
            _ => None,
        })
    }

    pub(super) fn require_revision(&self, revision: i64) -> Result<(), MoveError> {
        match self.state.with_machine(Machine::revision) {
            own if own == revision => Ok(()),
            own => Err(MoveError::Differs(format!("its revision: {own} instead of {revision}"))),
        }
    }

    /// Removes the compacted rows. This never runs beside a switch, because the index and the rows differ meanwhile.
    pub(super) async fn compact(&mut self) -> Result<(), MoveError> {
        let done = self.state.compacted(self.state.with_machine(Machine::compact_revision));
        match R::select2(Box::pin(done), Box::pin(self.state.compact())).await {
            Select2::First(done) => Ok(done?),
            Select2::Second(()) => Err(self.state.storage().failed().await.into()),
        }
    }

    /// Converts all entries that the database lacks, committed or not. etcd must have ended.
    pub(super) async fn rest_of_log(mut self) -> Result<(HardState, Vec<wal::Entry>), MoveError> {
        self.tail.read::<R>().await?;
        let log = self.tail.log.finish()?;
        let rest = self.committed.iter().chain(&log.entries);
        let entries = convert_entries(rest, &mut self.members, self.lease_ttl_min)?;
        Ok((log.state, entries))
    }
}

/// Writes the database, and returns the members and the snapshot's hash.
fn convert(
    snapshot: &Snapshot,
    stored: FileMembership,
    folders: &Folders,
    tail: &Tail,
) -> Result<(Members, u32), TakeoverError> {
    let content = SnapshotContent::open(&*snapshot.file)?;
    let conf_state = content.conf_state()?;
    let term = tail.log.applied_term().or(stored.term).filter(|_| stored.applied > 0);
    let term = term.ok_or(TakeoverError::NeverStarted)?;
    let database = Stored { membership: &stored, conf_state: conf_state.as_ref() };
    let members = cross_check::members(folders, &database, &tail.log.history())?;
    let last_applied = last_applied(&members, term, stored.applied)?;
    let log = EtcdLog { owner: tail.log.owner()?, ..EtcdLog::default() };
    let is_alone = members.voting().ids().eq([&log.owner.node_id]);
    let raft = RaftState { stored, log, members, last_applied, entries: Vec::new(), is_alone };
    write_database(&*snapshot.disk, &content, &raft)?;
    Ok((raft.members, compare::snapshot_hash(&content)?))
}
