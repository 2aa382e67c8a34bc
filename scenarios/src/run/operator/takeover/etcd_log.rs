//! Writes a log in etcd's format, with the tail that a killed etcd member may leave.

use detcd_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use detcd_api::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState};
use detcd_api::walpb::{Metadata, Record, Snapshot};
use prost::Message;
use serde_json::json;

use crate::dice::Dice;

/// etcd's types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
pub(super) const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

/// The key of the entries that a later leader has replaced.
const ABANDONED: &str = "takeover/abandoned";

/// A founder that the cluster has removed long ago.
const FORMER_MEMBER: u64 = 8;

/// The last moments of an etcd cluster. A leader was elected after the entry `applied`, and has replicated `tail`.
pub(super) struct Ending {
    pub(super) cluster_id: u64,
    pub(super) applied: u64,
    /// The term of the entry `applied`.
    pub(super) term: u64,
    pub(super) leader: u64,
    pub(super) voters: Vec<u64>,
    /// Entries without their terms and indexes.
    pub(super) tail: Vec<Entry>,
    /// This many entries of the tail are on a quorum.
    pub(super) acknowledged: u64,
}

impl Ending {
    /// Returns the log files of a member by their names. A member of the quorum has all acknowledged entries.
    pub(super) fn files(
        &self,
        node_id: u64,
        is_in_quorum: bool,
        dice: &mut Dice,
    ) -> Vec<(String, Vec<u8>)> {
        let Self { applied, term, leader, .. } = *self;
        let mut log = self.applied_log(node_id, &Entry::default(), dice);
        let (blank, length) = (Entry::default(), self.tail.len() as u64);
        let abandoned = abandoned();
        // The former leader had appended these entries alone.
        if node_id != leader && dice.percent(30) {
            (1..=dice.between(1..=2 + length))
                .for_each(|it| log.entry(term, applied + it, &abandoned));
        }
        if !is_in_quorum && dice.percent(40) {
            return log.files;
        }
        let count = match node_id == leader {
            true => length,
            false => dice.between(if is_in_quorum { self.acknowledged } else { 0 }..=length),
        };
        log.record(STATE, &HardState { term: term + 1, vote: leader, commit: applied });
        log.entry(term + 1, applied + 1, &blank);
        for (index, entry) in (applied + 2..applied + 2 + count).zip(&self.tail) {
            if dice.percent(10) {
                log.cut(index);
            }
            log.entry(term + 1, index, entry);
        }
        let commit = applied + dice.between(0..=1 + count.min(self.acknowledged));
        log.record(STATE, &HardState { term: term + 1, vote: leader, commit });
        if dice.percent(30) {
            log.entry(term + 1, applied + 2 + count, &abandoned);
            let length = log.bytes().len();
            log.bytes().truncate(length - 1 - dice.index(20));
        }
        log.files
    }

    /// The log up to the entry `applied`.
    pub(super) fn applied_log(&self, node_id: u64, last: &Entry, dice: &mut Dice) -> Log {
        let Self { applied, term, .. } = *self;
        let mut log = self.past(Metadata { node_id, cluster_id: self.cluster_id }, dice);
        log.entry(term, applied, last);
        if dice.percent(50) {
            log.record(SNAPSHOT, &self.snapshot(applied, dice));
        }
        log.record(STATE, &HardState { term, vote: 0, commit: applied });
        log
    }

    /// The log before the entry `applied`. Either etcd has removed the first file, or a snapshot from the leader
    /// follows the founding entries. In both cases, the log lacks the later membership changes.
    fn past(&self, owner: Metadata, dice: &mut Dice) -> Log {
        let mut founders = dice.shuffled([&self.voters[..], &[FORMER_MEMBER]].concat());
        founders.truncate(1 + dice.index(founders.len()));
        if dice.percent(50) || self.applied < founders.len() as u64 + 3 {
            return Log::new(owner, 1, self.applied);
        }
        let mut log = Log::new(owner, 0, 0);
        log.record(SNAPSHOT, &Snapshot::default());
        for (index, id) in (1..).zip(founders) {
            let member = json!({ "id": id, "peerURLs": [format!("http://10.0.8.{index}:2380")] });
            log.entry(1, index, &change(ConfChangeType::ConfChangeAddNode, id, &member));
        }
        log.record(SNAPSHOT, &self.snapshot(self.applied - 1, dice));
        log
    }

    fn snapshot(&self, index: u64, dice: &mut Dice) -> Snapshot {
        let voting = || ConfState { voters: self.voters.clone(), ..Default::default() };
        // etcd 3.4 does not record the members.
        Snapshot { index, term: self.term, conf_state: dice.percent(50).then(voting) }
    }
}

/// An entry that is never committed.
pub(super) fn abandoned() -> Entry {
    let put = Some(PutRequest::new(ABANDONED, ""));
    entry(&InternalRaftRequest { put, ..Default::default() })
}

pub(super) fn entry(request: &InternalRaftRequest) -> Entry {
    Entry { data: request.encode_to_vec().into(), ..Default::default() }
}

/// An entry that changes the membership.
pub(super) fn change(kind: ConfChangeType, node_id: u64, member: &serde_json::Value) -> Entry {
    let context = member.to_string().into();
    let change = ConfChange { r#type: kind.into(), node_id, context, ..Default::default() };
    let data = change.encode_to_vec().into();
    Entry { r#type: EntryType::EntryConfChange.into(), data, ..Default::default() }
}

pub(super) struct Log {
    owner: Metadata,
    /// The sequence number of the first file.
    first: usize,
    crc: u32,
    pub(super) files: Vec<(String, Vec<u8>)>,
}

impl Log {
    fn new(owner: Metadata, first: usize, index: u64) -> Self {
        let mut log = Self { owner, first, crc: 0, files: Vec::new() };
        log.cut(index);
        log
    }

    /// Begins a new file.
    pub(super) fn cut(&mut self, index: u64) {
        let sequence = self.first + self.files.len();
        self.files.push((format!("{sequence:016x}-{index:016x}.wal"), Vec::new()));
        self.record(CRC, &());
        self.record(METADATA, &self.owner.clone());
    }

    pub(super) fn entry(&mut self, term: u64, index: u64, entry: &Entry) {
        self.record(ENTRY, &Entry { term, index, ..entry.clone() });
    }

    pub(super) fn record(&mut self, kind: i64, content: &impl Message) {
        let data = content.encode_to_vec();
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let record = Record { r#type: kind, crc: self.crc, data: data.into() }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let flag = if padding == 0 { 0 } else { 0x80 | padding as u64 };
        let length = (record.len() as u64 | flag << 56).to_le_bytes();
        self.bytes().extend([&length[..], &record, &[0; 8][..padding]].concat());
    }

    fn bytes(&mut self) -> &mut Vec<u8> {
        &mut self.files.last_mut().expect("a log has a file").1
    }
}
