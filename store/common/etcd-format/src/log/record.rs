//! Splits a file of etcd's log into records and verifies their checksums.

use bytes::Bytes;
use detcd_api::walpb;
use prost::Message;

use super::LogError;

pub(super) const LENGTH_BYTES: usize = 8;
const SECTOR_BYTES: usize = 512;

/// The record types.
pub(super) const METADATA: i64 = 1;
pub(super) const ENTRY: i64 = 2;
pub(super) const STATE: i64 = 3;
pub(super) const CRC: i64 = 4;
pub(super) const SNAPSHOT: i64 = 5;

/// The records of one file, in order.
pub(super) struct Records<'a> {
    name: &'a str,
    bytes: &'a [u8],
    /// Where `bytes` begin in the file.
    start: usize,
    offset: usize,
    /// Whether this is the last file of the log. Only its last record may be incomplete.
    is_last: bool,
    /// The checksum of all data so far. It continues from file to file.
    crc: u32,
}

impl<'a> Records<'a> {
    pub(super) fn new(name: &'a str, bytes: &'a [u8], is_last: bool, crc: u32) -> Self {
        Self { name, bytes, start: 0, offset: 0, is_last, crc }
    }

    pub(super) fn starting_at(self, start: usize) -> Self {
        Self { start, offset: start, ..self }
    }

    pub(super) fn offset(&self) -> usize {
        self.offset
    }

    pub(super) fn crc(&self) -> u32 {
        self.crc
    }

    /// Returns `None` at the end of the file, or at a torn record in the last file.
    pub(super) fn next(&mut self) -> Result<Option<walpb::Record>, LogError> {
        let rest = self.bytes.get(self.offset - self.start..).unwrap_or_default();
        let Some((length, rest)) = rest.split_first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = u64::from_le_bytes(*length);
        if length == 0 {
            // The rest of the file was allocated, but not written.
            return Ok(None);
        }
        let (record_bytes, padding) = sizes(length);
        let total = record_bytes.checked_add(padding).filter(|total| *total <= rest.len());
        let Some(total) = total else { return self.torn_or("a record exceeds the file", true) };
        let data = &rest[..total];
        let Ok(record) = walpb::Record::decode(&data[..record_bytes]) else {
            return self.torn_or("a record does not decode", self.has_unwritten_sector(data));
        };
        if record.r#type == CRC {
            // A CRC record repeats the checksum at the end of the previous file. `self.crc` is 0 in the first file that
            // is read, where this cannot be checked.
            if self.crc != 0 && self.crc != record.crc {
                return Err(self.damaged("a file does not continue the previous one"));
            }
            self.crc = record.crc;
        } else {
            let crc = crc32c::crc32c_append(self.crc, &record.data);
            if crc != record.crc {
                let is_torn = self.has_unwritten_sector(data);
                return self.torn_or("a record has a wrong checksum", is_torn);
            }
            self.crc = crc;
        }
        self.offset += LENGTH_BYTES + total;
        Ok(Some(record))
    }

    /// Treats a torn (partly written) record in the last file as the end of the log, as etcd does. This is safe because
    /// such a record was never acknowledged. Any other `problem` is an error.
    fn torn_or(
        &mut self,
        problem: &'static str,
        is_torn: bool,
    ) -> Result<Option<walpb::Record>, LogError> {
        if self.is_last && is_torn { Ok(None) } else { Err(self.damaged(problem)) }
    }

    /// Whether a sector of the record contains only zeros, which means that it was never written.
    fn has_unwritten_sector(&self, data: &[u8]) -> bool {
        let begin = self.offset + LENGTH_BYTES;
        let first = (SECTOR_BYTES - begin % SECTOR_BYTES).min(data.len());
        let (first, others) = data.split_at(first);
        let is_zero = |sector: &[u8]| sector.iter().all(|byte| *byte == 0);
        is_zero(first) || others.chunks(SECTOR_BYTES).any(is_zero)
    }

    /// Decodes the content of the record that [`next`](Self::next) has returned last.
    pub(super) fn decode<T: Message + Default>(&self, content: Bytes) -> Result<T, LogError> {
        T::decode(content).map_err(|_| self.damaged("the content of a record does not decode"))
    }

    fn damaged(&self, problem: &'static str) -> LogError {
        LogError::Damaged { file: self.name.to_owned(), offset: self.offset, problem }
    }
}

/// Decodes a record's length field into the record size and the padding size. If the top bit is set, the lowest three
/// bits of the top byte hold the padding size.
pub(super) fn sizes(length: u64) -> (usize, usize) {
    let record = length & !(0xff << 56);
    let padding = if length >> 63 == 1 { (length >> 56) & 7 } else { 0 };
    (usize::try_from(record).unwrap_or(usize::MAX), usize::try_from(padding).unwrap_or(0))
}

/// Encodes a record as etcd does, for tests. Returns the new checksum.
#[cfg(test)]
pub(super) fn encode(kind: i64, data: Bytes, crc: u32, out: &mut Vec<u8>) -> u32 {
    let crc = if kind == CRC { crc } else { crc32c::crc32c_append(crc, &data) };
    let record = walpb::Record { r#type: kind, crc, data }.encode_to_vec();
    let padding = (8 - record.len() % 8) % 8;
    let flag = if padding == 0 { 0 } else { 0x80 | padding as u64 };
    out.extend_from_slice(&(record.len() as u64 | flag << 56).to_le_bytes());
    out.extend_from_slice(&record);
    out.resize(out.len() + padding, 0);
    crc
}
