//! Writes a log in etcd's format, with the tail that a killed etcd member may leave.

use detcd_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use detcd_api::raftpb::{ConfState, Entry, HardState};
use detcd_api::walpb::{Metadata, Record, Snapshot};
use prost::Message;

use crate::dice::Dice;

/// etcd's types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

/// The key of the entries that a later leader has replaced.
const ABANDONED: &str = "takeover/abandoned";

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
        let mut log = Log::new(Metadata { node_id, cluster_id: self.cluster_id }, applied);
        let (blank, length) = (Entry::default(), self.tail.len() as u64);
        let put = Some(PutRequest::new(ABANDONED, ""));
        let data = InternalRaftRequest { put, ..Default::default() }.encode_to_vec().into();
        let abandoned = Entry { data, ..Default::default() };
        log.entry(term, applied, &blank);
        if dice.percent(50) {
            let conf_state = Some(ConfState { voters: self.voters.clone(), ..Default::default() });
            log.record(SNAPSHOT, &Snapshot { index: applied, term, conf_state });
        }
        log.record(STATE, &HardState { term, vote: 0, commit: applied });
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
}

struct Log {
    owner: Metadata,
    crc: u32,
    files: Vec<(String, Vec<u8>)>,
}

impl Log {
    fn new(owner: Metadata, index: u64) -> Self {
        let mut log = Self { owner, crc: 0, files: Vec::new() };
        log.cut(index);
        log
    }

    /// Begins a new file.
    fn cut(&mut self, index: u64) {
        // etcd has removed the first file.
        self.files.push((format!("{:016x}-{index:016x}.wal", self.files.len() + 1), Vec::new()));
        self.record(CRC, &());
        self.record(METADATA, &self.owner.clone());
    }

    fn entry(&mut self, term: u64, index: u64, entry: &Entry) {
        self.record(ENTRY, &Entry { term, index, ..entry.clone() });
    }

    fn record(&mut self, kind: i64, content: &impl Message) {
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
