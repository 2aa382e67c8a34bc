//! Reads a log in pieces, while etcd appends to it.

use detcd_api::raftpb::Entry;
use detcd_api::walpb;

use super::record::{self, Records};
use super::{EtcdLog, History, LogError, LogReader, sequence_of};

#[derive(Debug, Default)]
pub struct GrowingLog {
    reader: LogReader,
    file: String,
    offset: usize,
}

impl GrowingLog {
    /// Keeps only the entries after `applied`.
    pub fn new(applied: u64) -> Self {
        Self { reader: LogReader::new(applied), ..Self::default() }
    }

    /// The size of the record that begins with `head`; 0 if etcd has not written it.
    pub fn record_bytes(head: [u8; record::LENGTH_BYTES]) -> usize {
        match record::sizes(u64::from_le_bytes(head)) {
            (0, 0) => 0,
            (record, padding) => record.saturating_add(padding + head.len()),
        }
    }

    /// The name of the current file; empty before the first one.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Where the next record begins in the current file.
    pub fn offset(&self) -> usize {
        self.offset
    }

    /// Goes on to the next file. Its first checksum shows whether the current file was read to its end.
    pub fn enter(&mut self, name: &str) -> Result<(), LogError> {
        if sequence_of(&self.file).is_some_and(|last| Some(last + 1) != sequence_of(name)) {
            return Err(LogError::Gap { file: name.to_owned() });
        }
        (self.file, self.offset) = (name.to_owned(), 0);
        Ok(())
    }

    /// Takes the complete records in `bytes`, which begin at [`Self::offset`]. A record can look damaged while etcd
    /// writes it, so the caller may read it again after an error.
    pub fn read(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let mut records =
            Records::new(&self.file, bytes, true, self.reader.crc).starting_at(self.offset);
        while let Some(record) = records.next()? {
            if record.r#type == record::SNAPSHOT {
                self.refuse_received(&records.decode(record.data.clone())?)?;
            }
            self.reader.take(record, &records)?;
            (self.offset, self.reader.crc) = (records.offset(), records.crc());
        }
        Ok(())
    }

    /// After a snapshot from the leader, the commit index also covers entries that were never committed.
    fn refuse_received(&self, snapshot: &walpb::Snapshot) -> Result<(), LogError> {
        let is_last = |entry: &Entry| (entry.term, entry.index) == (snapshot.term, snapshot.index);
        if snapshot.index <= self.reader.applied || self.reader.entries.iter().any(is_last) {
            return Ok(());
        }
        Err(LogError::Missing { index: snapshot.index })
    }

    /// Removes and returns the entries that no leader can replace any more.
    pub fn take_committed(&mut self) -> Vec<Entry> {
        let LogReader { entries, state, applied, .. } = &mut self.reader;
        let count = entries.partition_point(|entry| entry.index <= state.commit);
        *applied += count as u64;
        entries.drain(..count).collect()
    }

    /// The term of the entry `applied` in [`Self::new`], if the log has that entry.
    pub fn applied_term(&self) -> Option<u64> {
        self.reader.applied_term
    }

    pub fn owner(&self) -> Result<walpb::Metadata, LogError> {
        self.reader.owner.ok_or(LogError::NoOwner)
    }

    pub fn history(&self) -> History {
        self.reader.history()
    }

    /// The Raft state, and the entries that were not taken.
    pub fn finish(self) -> Result<EtcdLog, LogError> {
        self.reader.finish()
    }
}
