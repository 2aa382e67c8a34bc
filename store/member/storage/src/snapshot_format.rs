//! The format in which members send snapshots to each other.
//!
//! A snapshot is a sequence of frames. Each frame consists of a kind (1 byte), the lengths of the key and the value (4
//! bytes each, little-endian), the key and the value. There is one `HEADER`, one `LAST_APPLIED`, any number of `META`,
//! any number of `ROW` in revision order, and one `END`. The header contains the format version and the cluster id. The
//! end frame contains the number of rows and of metadata values, and a CRC32C of all bytes before it. Chunks may split
//! the stream anywhere.
//!
//! Version 2 adds two kinds. [`KEPT` frames](super::kept_rows) come before the rows. A `BLOCK` has several rows as a
//! segment stores them. The end frame counts neither. Of a `BLOCK`, its checksum covers only the block's own CRC.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::error::SnapshotError;

pub(super) const HEADER: u8 = 0;
pub(super) const LAST_APPLIED: u8 = 1;
pub(super) const META: u8 = 2;
pub(super) const ROW: u8 = 3;
pub(super) const END: u8 = 4;
pub(super) const KEPT: u8 = 5;
pub(super) const BLOCK: u8 = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    /// All releases read this version.
    Rows = 1,
    Blocks = 2,
}

const FORMAT_VERSION: u32 = Version::Blocks as u32;
const MAGIC: &[u8] = b"detcd snapshot";
const PREFIX_BYTES: usize = 9;
const CRC_BYTES: usize = 4;
/// Maximum size of a frame. Valid rows are much smaller, because the size of client requests is limited.
const FRAME_BYTES_MAX: u64 = 1 << 30;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) rows: u64,
    pub(super) meta: u64,
}

/// Writes frames to a buffer and splits it into chunks.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    buffer: BytesMut,
    crc: u32,
    counts: Counts,
}

impl Encoder {
    pub(super) fn new(version: Version, cluster_id: u64) -> Self {
        let mut encoder = Self::default();
        let mut value = Vec::with_capacity(12);
        value.put_u32_le(version as u32);
        value.put_u64_le(cluster_id);
        encoder.put(HEADER, MAGIC, &value);
        encoder
    }

    pub(super) fn put(&mut self, kind: u8, key: &[u8], value: &[u8]) {
        self.counts.rows += u64::from(kind == ROW);
        self.counts.meta += u64::from(kind == META);
        let start = self.buffer.len();
        put_prefix(&mut self.buffer, kind, key.len(), value.len());
        self.buffer.put_slice(key);
        self.buffer.put_slice(value);
        let start = if kind == BLOCK { self.buffer.len() - CRC_BYTES } else { start };
        self.crc = crc32c::crc32c_append(self.crc, &self.buffer[start..]);
    }

    pub(super) fn end(&mut self) {
        let start = self.buffer.len();
        put_prefix(&mut self.buffer, END, 0, 16 + CRC_BYTES);
        self.buffer.put_u64_le(self.counts.rows);
        self.buffer.put_u64_le(self.counts.meta);
        self.crc = crc32c::crc32c_append(self.crc, &self.buffer[start..]);
        self.buffer.put_u32_le(self.crc);
    }

    /// Number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Returns a chunk of at most `bytes_max` bytes; `None` if the buffer is empty.
    pub(super) fn chunk(&mut self, bytes_max: usize) -> Option<Bytes> {
        let len = self.buffer.len().min(bytes_max);
        let chunk = (len > 0).then(|| self.buffer.split_to(len).freeze());
        if len == bytes_max && self.buffer.len() < len {
            // A growing buffer would copy the next chunk several times.
            self.buffer.reserve(len + len / 8);
        }
        chunk
    }
}

fn put_prefix(out: &mut BytesMut, kind: u8, key_len: usize, value_len: usize) {
    out.put_u8(kind);
    out.put_u32_le(u32::try_from(key_len).expect("the database limits keys to 3 GiB"));
    out.put_u32_le(u32::try_from(value_len).expect("the database limits values to 3 GiB"));
}

/// A frame after the header.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    /// The position of the frame in the stream.
    pub(super) offset: u64,
}

impl Frame {
    pub(super) fn content_error(&self) -> SnapshotError {
        SnapshotError::Content { kind: self.kind, offset: self.offset }
    }
}

/// Reads frames from chunks, and verifies everything except the content of keys and values.
#[derive(Debug)]
pub(super) struct Decoder {
    cluster_id: u64,
    buffer: BytesMut,
    /// Number of consumed bytes.
    offset: u64,
    crc: u32,
    counts: Counts,
    last: Option<u8>,
}

impl Decoder {
    pub(super) fn new(cluster_id: u64) -> Self {
        Self {
            cluster_id,
            buffer: BytesMut::new(),
            offset: 0,
            crc: 0,
            counts: Counts::default(),
            last: None,
        }
    }

    pub(super) fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// The next frame; `None` if more data is needed or the end was reached.
    pub(super) fn next(&mut self) -> Result<Option<Frame>, SnapshotError> {
        while let Some((frame, crc_before)) = self.split()? {
            self.check_order(&frame)?;
            self.last = Some(frame.kind);
            match frame.kind {
                HEADER => self.check_header(&frame)?,
                END => self.check_end(&frame, crc_before)?,
                _ => {
                    self.counts.rows += u64::from(frame.kind == ROW);
                    self.counts.meta += u64::from(frame.kind == META);
                    return Ok(Some(frame));
                }
            }
        }
        Ok(None)
    }

    /// Fails unless the stream is complete and nothing follows the end frame.
    pub(super) fn finish(&self) -> Result<(), SnapshotError> {
        let bytes = self.offset + self.buffer.len() as u64;
        if self.last != Some(END) || !self.buffer.is_empty() {
            return Err(SnapshotError::Torn { bytes });
        }
        Ok(())
    }

    /// Takes the next complete frame from the buffer. Also returns the stream's CRC up to, but excluding, the frame's
    /// last 4 bytes, where an `END` frame stores the expected CRC.
    fn split(&mut self) -> Result<Option<(Frame, u32)>, SnapshotError> {
        let offset = self.offset;
        let Some(mut prefix) = self.buffer.get(..PREFIX_BYTES) else { return Ok(None) };
        let kind = prefix.get_u8();
        let (key_len, value_len) = (prefix.get_u32_le(), prefix.get_u32_le());
        let len = PREFIX_BYTES as u64 + u64::from(key_len) + u64::from(value_len);
        if self.last.is_none() && kind != HEADER {
            return Err(SnapshotError::Foreign);
        }
        if len > FRAME_BYTES_MAX {
            return Err(SnapshotError::TooLong { len, offset, max: FRAME_BYTES_MAX });
        }
        let len = len as usize;
        if self.buffer.len() < len {
            return Ok(None);
        }
        let mut bytes = self.buffer.split_to(len).freeze();
        self.offset += len as u64;
        let (front, back) = bytes.split_at(len - CRC_BYTES);
        let front = if kind == BLOCK { &[] } else { front };
        let crc_before = crc32c::crc32c_append(self.crc, front);
        self.crc = crc32c::crc32c_append(crc_before, back);
        bytes.advance(PREFIX_BYTES);
        let key = bytes.split_to(key_len as usize);
        Ok(Some((Frame { kind, key, value: bytes, offset }, crc_before)))
    }

    fn check_order(&self, frame: &Frame) -> Result<(), SnapshotError> {
        let in_order = match (self.last, frame.kind) {
            (None, HEADER) | (Some(HEADER), LAST_APPLIED) => true,
            (Some(LAST_APPLIED | META), META) | (Some(LAST_APPLIED | META | KEPT), KEPT) => true,
            (Some(LAST_APPLIED | META | KEPT | ROW | BLOCK), ROW | BLOCK | END) => true,
            (Some(_) | None, _) => false,
        };
        if in_order {
            return Ok(());
        }
        Err(SnapshotError::Frame { kind: frame.kind, offset: frame.offset })
    }

    fn check_header(&self, frame: &Frame) -> Result<(), SnapshotError> {
        let mut value = &frame.value[..];
        if frame.key != MAGIC {
            return Err(SnapshotError::Foreign);
        }
        let found = value.try_get_u32_le().map_err(|_| SnapshotError::Foreign)?;
        if !(1..=FORMAT_VERSION).contains(&found) {
            return Err(SnapshotError::NewerFormat { found, supported: FORMAT_VERSION });
        }
        let (found, expected) =
            (value.try_get_u64_le().map_err(|_| SnapshotError::Foreign)?, self.cluster_id);
        if found != expected {
            return Err(SnapshotError::OtherCluster { found, expected });
        }
        Ok(())
    }

    fn check_end(&self, frame: &Frame, expected: u32) -> Result<(), SnapshotError> {
        let mut value = &frame.value[..];
        if !frame.key.is_empty() || value.len() != 16 + CRC_BYTES {
            return Err(frame.content_error());
        }
        let (rows_said, meta_said) = (value.get_u64_le(), value.get_u64_le());
        let found = value.get_u32_le();
        if found != expected {
            return Err(SnapshotError::Checksum { found, expected });
        }
        let Counts { rows, meta } = self.counts;
        if (rows, meta) != (rows_said, meta_said) {
            return Err(SnapshotError::Counts { rows, meta, rows_said, meta_said });
        }
        Ok(())
    }
}
