//! Reads etcd's write-ahead log.
//!
//! The log is a series of files named `<sequence>-<first index>.wal`. An entry overwrites any previously written
//! entries with the same or a higher index. etcd removes old files, so the first file can have any sequence number.

mod growing;
mod history;
mod record;

use std::collections::BTreeSet;

use detcd_api::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState};
use detcd_api::walpb;

use self::record::Records;
use super::FileMember;

pub use self::growing::GrowingLog;
pub use self::history::History;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    #[error("{file} is damaged at offset {offset}: {problem}")]
    Damaged { file: String, offset: usize, problem: &'static str },
    #[error("the file before {file} is missing")]
    Gap { file: String },
    #[error("entry {index} is missing")]
    Missing { index: u64 },
    #[error("the log contains no member id")]
    NoOwner,
    #[error("the log belongs to two members")]
    TwoOwners,
}

/// The part of etcd's WAL that its database does not contain yet: the Raft state and the unapplied entries.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct EtcdLog {
    pub owner: walpb::Metadata,
    pub state: HardState,
    /// The term of the last applied entry, if the log still contains that entry.
    pub applied_term: Option<u64>,
    /// The voters and learners as of the last applied entry. `None` if the log lacks the entries that would show them.
    pub members: Option<Voting>,
    /// Index of the last snapshot that the member has received or made.
    pub snapshot: u64,
    pub entries: Vec<Entry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Voting {
    pub voters: BTreeSet<u64>,
    pub learners: BTreeSet<u64>,
}

/// Reads the files of a log in order.
#[derive(Debug, Default)]
pub struct LogReader {
    applied: u64,
    next_sequence: Option<u64>,
    crc: u32,
    owner: Option<walpb::Metadata>,
    state: HardState,
    applied_term: Option<u64>,
    history: History,
    snapshots: Vec<u64>,
    entries: Vec<Entry>,
}

/// The sequence number of a log file. `None` if the file is not part of the log.
pub fn sequence_of(name: &str) -> Option<u64> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    let number = |text: &str| (text.len() == 16).then(|| u64::from_str_radix(text, 16).ok())?;
    number(index)?;
    number(sequence)
}

impl LogReader {
    pub fn new(applied: u64) -> Self {
        Self { applied, history: History::new(applied), ..Self::default() }
    }

    /// Reads the next file. Only the last file (`is_last`) may end in a torn record.
    pub fn file(&mut self, name: &str, bytes: &[u8], is_last: bool) -> Result<(), LogError> {
        let sequence = sequence_of(name).unwrap_or_default();
        if self.next_sequence.is_some_and(|expected| expected != sequence) {
            return Err(LogError::Gap { file: name.to_owned() });
        }
        self.next_sequence = Some(sequence + 1);
        let mut records = Records::new(name, bytes, is_last, self.crc);
        while let Some(record) = records.next()? {
            self.take(record, &records)?;
        }
        self.crc = records.crc();
        Ok(())
    }

    fn take(&mut self, record: walpb::Record, records: &Records<'_>) -> Result<(), LogError> {
        match record.r#type {
            record::METADATA => {
                let owner = records.decode(record.data)?;
                if self.owner.is_some_and(|known| known != owner) {
                    return Err(LogError::TwoOwners);
                }
                self.owner = Some(owner);
            }
            record::ENTRY => self.entry(records.decode(record.data)?, records)?,
            record::STATE => self.state = records.decode(record.data)?,
            record::SNAPSHOT => {
                let snapshot: walpb::Snapshot = records.decode(record.data)?;
                self.snapshots.push(snapshot.index);
                self.history.snapshot(snapshot);
            }
            // Checksum records were already verified by `Records`.
            _ => {}
        }
        Ok(())
    }

    fn entry(&mut self, entry: Entry, records: &Records<'_>) -> Result<(), LogError> {
        let index = entry.index;
        let is_change = index <= self.applied && entry.r#type() == EntryType::EntryConfChange;
        let change = is_change.then(|| records.decode(entry.data.clone())).transpose()?;
        self.history.entry(entry.term, index, change);
        if index <= self.applied {
            self.entries.clear();
            self.applied_term = (index == self.applied).then_some(entry.term);
            return Ok(());
        }
        let Ok(keep) = usize::try_from(index - self.applied - 1) else {
            return Err(LogError::Missing { index: self.applied + 1 });
        };
        if keep > self.entries.len() {
            let index = self.applied + 1 + self.entries.len() as u64;
            return Err(LogError::Missing { index });
        }
        self.entries.truncate(keep);
        self.entries.push(entry);
        Ok(())
    }

    pub fn history(&self) -> History {
        self.history.clone()
    }

    pub fn finish(self) -> Result<EtcdLog, LogError> {
        let is_taken = |index: &u64| *index <= self.state.commit;
        Ok(EtcdLog {
            owner: self.owner.ok_or(LogError::NoOwner)?,
            state: self.state,
            applied_term: self.applied_term,
            members: self.history.voting(),
            // etcd ignores a snapshot beyond the commit index, because it was not received completely.
            snapshot: self.snapshots.into_iter().filter(is_taken).max().unwrap_or(0),
            entries: self.entries,
        })
    }
}

impl From<ConfState> for Voting {
    fn from(state: ConfState) -> Self {
        let ids = |ids: Vec<u64>| ids.into_iter().collect();
        Self { voters: ids(state.voters), learners: ids(state.learners) }
    }
}

impl Voting {
    pub fn of<'a>(members: impl IntoIterator<Item = &'a FileMember>) -> Self {
        let mut voting = Self::default();
        for member in members {
            let set = if member.is_learner { &mut voting.learners } else { &mut voting.voters };
            set.insert(member.id);
        }
        voting
    }

    pub fn ids(&self) -> impl Iterator<Item = &u64> {
        self.voters.union(&self.learners)
    }

    fn apply(&mut self, change: &ConfChange) {
        let id = change.node_id;
        match change.r#type() {
            ConfChangeType::ConfChangeAddNode => {
                self.learners.remove(&id);
                self.voters.insert(id);
            }
            ConfChangeType::ConfChangeAddLearnerNode => {
                self.voters.remove(&id);
                self.learners.insert(id);
            }
            ConfChangeType::ConfChangeRemoveNode => {
                self.voters.remove(&id);
                self.learners.remove(&id);
            }
            ConfChangeType::ConfChangeUpdateNode => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    const FIRST: &str = "0000000000000000-0000000000000000.wal";
    const SECOND: &str = "0000000000000001-0000000000000003.wal";

    struct File {
        bytes: Vec<u8>,
        crc: u32,
    }

    impl File {
        fn begin(crc: u32) -> Self {
            let owner = walpb::Metadata { node_id: 1, cluster_id: 2 };
            Self { bytes: Vec::new(), crc }.with(record::CRC, ()).with(record::METADATA, owner)
        }

        fn with(mut self, kind: i64, data: impl Message) -> Self {
            self.crc = record::encode(kind, data.encode_to_vec().into(), self.crc, &mut self.bytes);
            self
        }

        fn entry(self, term: u64, index: u64, data: &'static str) -> Self {
            self.with(record::ENTRY, Entry { term, index, data: data.into(), ..Entry::default() })
        }

        fn state(self, term: u64, commit: u64) -> Self {
            self.with(record::STATE, HardState { term, vote: 1, commit })
        }
    }

    fn read(applied: u64, files: &[(&str, &[u8])]) -> Result<EtcdLog, LogError> {
        let mut reader = LogReader::new(applied);
        for (at, (name, bytes)) in files.iter().enumerate() {
            reader.file(name, bytes, at + 1 == files.len())?;
        }
        reader.finish()
    }

    fn ids(log: &EtcdLog) -> Vec<(u64, u64)> {
        log.entries.iter().map(|entry| (entry.term, entry.index)).collect()
    }

    #[test]
    fn a_later_entry_replaces_all_from_its_index_on() {
        let first = File::begin(0).entry(1, 1, "a").entry(1, 2, "b").entry(1, 3, "c").state(1, 1);
        let second = File::begin(first.crc).entry(2, 2, "d").state(2, 2);
        let files = [(FIRST, &first.bytes[..]), (SECOND, &second.bytes)];
        let log = read(1, &files).expect("the log is intact");
        assert_eq!(ids(&log), [(2, 2)]);
        assert_eq!((log.applied_term, log.state.commit), (Some(1), 2));
        // With applied index 2, nothing is left to apply: entry 2 of term 2 has also overwritten the old entry 3.
        assert_eq!(ids(&read(2, &files).expect("the log is intact")), []);
    }

    #[test]
    fn only_the_last_record_may_be_incomplete() {
        let begin = File::begin(0).entry(1, 1, "a");
        let intact = begin.bytes.len();
        let file = begin.entry(1, 2, "b");
        for length in intact..file.bytes.len() {
            let log = read(0, &[(FIRST, &file.bytes[..length])]).expect("a torn tail is accepted");
            assert_eq!(ids(&log), [(1, 1)], "{length}");
        }
        let next = File::begin(file.crc);
        let torn = &file.bytes[..file.bytes.len() - 1];
        let error =
            read(0, &[(FIRST, torn), (SECOND, &next.bytes)]).expect_err("the log is damaged");
        assert!(matches!(error, LogError::Damaged { .. }), "{error}");
        let mut flipped = file.bytes.clone();
        flipped[intact + 12] ^= 1;
        let error = read(0, &[(FIRST, &flipped)]).expect_err("the log is damaged");
        assert!(matches!(error, LogError::Damaged { .. }), "{error}");
    }

    #[test]
    fn a_growing_log_yields_only_committed_entries_however_it_is_cut() {
        let file = File::begin(0).entry(1, 1, "a").entry(1, 2, "b").state(1, 1);
        let bytes = file.entry(2, 2, "c").entry(2, 3, "d").state(2, 2).bytes;
        for cut in 0..bytes.len() {
            let mut log = GrowingLog::new(0);
            let mut preallocated = bytes.clone();
            preallocated[cut..].fill(0);
            // A half-written record may count as damage.
            _ = log.read(&preallocated);
            let mut taken = log.take_committed();
            log.read(&bytes[log.offset()..]).unwrap();
            taken.extend(log.take_committed());
            assert_eq!(taken.iter().map(|it| &it.data).collect::<Vec<_>>(), ["a", "c"], "{cut}");
            assert_eq!(ids(&log.finish().unwrap()), [(2, 3)], "{cut}");
        }
    }

    #[test]
    fn a_growing_log_ends_at_a_snapshot_from_the_leader() {
        let read = |term| {
            let snapshot = walpb::Snapshot { index: 1, term, conf_state: None };
            let file = File::begin(0).entry(1, 1, "a").with(record::SNAPSHOT, snapshot);
            GrowingLog::new(0).read(&file.state(2, 1).bytes)
        };
        assert_eq!((read(1), read(2)), (Ok(()), Err(LogError::Missing { index: 1 })));
    }

    #[test]
    fn missing_files_and_entries_are_noticed() {
        let first = File::begin(0).entry(1, 1, "a").entry(1, 3, "c");
        let error = read(0, &[(FIRST, &first.bytes)]).expect_err("entry 2 is missing");
        assert_eq!(error, LogError::Missing { index: 2 });
        let third = "0000000000000002-0000000000000009.wal";
        let first = File::begin(0).entry(1, 1, "a");
        let error = read(0, &[(FIRST, &first.bytes), (third, &first.bytes)]);
        assert_eq!(error, Err(LogError::Gap { file: third.to_owned() }));
    }

    #[test]
    fn the_members_follow_from_the_last_snapshot_and_the_changes_since() {
        let change = |index, kind: ConfChangeType, node_id| {
            let change = ConfChange { r#type: kind.into(), node_id, ..ConfChange::default() };
            let data = change.encode_to_vec().into();
            let kind = EntryType::EntryConfChange.into();
            Entry { r#type: kind, term: 1, index, data }
        };
        let snapshot = walpb::Snapshot {
            index: 2,
            term: 1,
            conf_state: Some(ConfState { voters: vec![1, 5], ..ConfState::default() }),
        };
        let file = File::begin(0)
            .with(record::ENTRY, change(1, ConfChangeType::ConfChangeAddNode, 1))
            .with(record::ENTRY, change(2, ConfChangeType::ConfChangeAddNode, 5))
            .with(record::ENTRY, change(3, ConfChangeType::ConfChangeAddLearnerNode, 6))
            .with(record::SNAPSHOT, snapshot)
            .with(record::ENTRY, change(4, ConfChangeType::ConfChangeRemoveNode, 5))
            .with(record::ENTRY, change(5, ConfChangeType::ConfChangeAddNode, 6));
        let members = |applied| {
            let log = read(applied, &[(FIRST, &file.bytes)]).expect("the log is intact");
            let members = log.members.expect("the log begins at the first entry");
            (Vec::from_iter(members.voters), Vec::from_iter(members.learners))
        };
        assert_eq!(members(1), (vec![1], vec![]));
        assert_eq!(members(3), (vec![1, 5], vec![6]));
        assert_eq!(members(4), (vec![1], vec![6]));
        assert_eq!(members(5), (vec![1, 6], vec![]));
    }

    #[test]
    fn a_received_snapshot_without_members_hides_them() {
        let snapshot = |term| walpb::Snapshot { index: 2, term, conf_state: None };
        let members =
            |file: File| read(3, &[(FIRST, &file.entry(2, 3, "c").bytes)]).unwrap().members;
        let two_entries = || File::begin(0).entry(1, 1, "a").entry(1, 2, "b");
        assert!(members(two_entries().with(record::SNAPSHOT, snapshot(1))).is_some());
        assert_eq!(members(two_entries().with(record::SNAPSHOT, snapshot(2))), None);
        assert_eq!(members(File::begin(0).with(record::SNAPSHOT, snapshot(2))), None);
    }
}
