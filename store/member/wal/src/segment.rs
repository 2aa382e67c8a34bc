//! Defines the names and headers of segment files, and creates segments.

use std::sync::Arc;

use bytes::{Buf, BufMut};
use detcd_runtime::{Disk, File, WAL_PREFIX};

use super::error::failed;
use super::frame::{self, Checkpoint, Place, Record};
use super::{Damage, Error, Identity};

/// Size of the segment header. It fills a whole sector, so that later writes never touch it.
pub(super) const HEADER_BYTES: usize = 512;
/// The magic number, the version and the checksum must keep their offsets in all future versions.
const MAGIC: [u8; 8] = *b"detcdwal";
const VERSION: u32 = 1;
const CRC_OFFSET: usize = HEADER_BYTES - 4;
const SUFFIX: &str = ".log";
/// The suffix of an incomplete segment.
const UNFINISHED: &str = ".log.tmp";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub identity: Identity,
    pub sequence: u64,
    /// The index that the next appended entry would get, at the time the segment was created.
    pub first_index: u64,
    /// Checksum of the last frame of the previous segment.
    pub previous: u32,
    /// A random number that enters the checksum of every frame, so that a frame is valid only in its own segment.
    /// Clients cannot predict it, so they cannot store a value that recovery would mistake for a frame.
    pub salt: u64,
}

/// An open segment file.
#[derive(Debug, Clone)]
pub(super) struct Segment {
    pub name: Arc<str>,
    pub sequence: u64,
    /// The seed for the checksums of all frames in the segment.
    pub seed: u32,
    pub file: Arc<dyn File>,
}

/// The append position in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct End {
    /// The offset of the next frame.
    pub offset: u32,
    /// Checksum of the last frame.
    pub chain: u32,
}

impl Header {
    pub(super) fn name(&self) -> Arc<str> {
        format!("{WAL_PREFIX}{:016x}-{:016x}{SUFFIX}", self.sequence, self.first_index).into()
    }

    /// Encodes the header. Also returns the seed for the checksums of the segment's frames.
    pub(super) fn encode(&self) -> ([u8; HEADER_BYTES], u32) {
        let mut bytes = [0; HEADER_BYTES];
        let mut fields = &mut bytes[..];
        fields.put_slice(&MAGIC);
        fields.put_u32_le(VERSION);
        fields.put_u32_le(self.previous);
        fields.put_u64_le(self.identity.cluster_id);
        fields.put_u64_le(self.identity.member_id);
        fields.put_u64_le(self.sequence);
        fields.put_u64_le(self.first_index);
        fields.put_u64_le(self.salt);
        let seed = crc32c::crc32c(&bytes[..CRC_OFFSET]);
        bytes[CRC_OFFSET..].copy_from_slice(&seed.to_le_bytes());
        (bytes, seed)
    }

    /// Decodes the header of the file `name`, and checks that it belongs to `identity`. Also returns the seed for the
    /// checksums of the segment's frames.
    pub(super) fn decode(
        bytes: &[u8],
        name: &str,
        identity: Identity,
    ) -> Result<(Self, u32), Error> {
        let (header, seed) = Self::read(bytes, name)?;
        if header.identity != identity {
            let (segment, found) = (name.to_owned(), header.identity);
            return Err(Error::Identity { segment, found, expected: identity });
        }
        Ok((header, seed))
    }

    /// Like [`decode`](Self::decode), but accepts any owner.
    pub(super) fn read(bytes: &[u8], name: &str) -> Result<(Self, u32), Error> {
        let corrupt = |damage| Error::Corrupt { segment: name.to_owned(), offset: 0, damage };
        let mut fields = bytes.get(..HEADER_BYTES).ok_or_else(|| corrupt(Damage::Header))?;
        let seed = crc32c::crc32c(&fields[..CRC_OFFSET]);
        if fields[CRC_OFFSET..] != seed.to_le_bytes() || fields[..MAGIC.len()] != MAGIC {
            return Err(corrupt(Damage::Header));
        }
        fields.advance(MAGIC.len());
        let found = fields.get_u32_le();
        if found != VERSION {
            return Err(Error::Version { segment: name.to_owned(), found, supported: VERSION });
        }
        let previous = fields.get_u32_le();
        let identity = Identity { cluster_id: fields.get_u64_le(), member_id: fields.get_u64_le() };
        let sequence = fields.get_u64_le();
        let first_index = fields.get_u64_le();
        let salt = fields.get_u64_le();
        let header = Self { identity, sequence, first_index, previous, salt };
        if *header.name() != *name {
            return Err(corrupt(Damage::Name));
        }
        Ok((header, seed))
    }
}

/// The sequence number in a file name; `None` if the file is not a segment.
pub(super) fn sequence_of(name: &str) -> Option<u64> {
    sequence_before(name, SUFFIX)
}

/// Whether the file is an incomplete segment, which never contained acknowledged data.
pub(super) fn is_unfinished(name: &str) -> bool {
    sequence_before(name, UNFINISHED).is_some()
}

fn sequence_before(name: &str, suffix: &str) -> Option<u64> {
    let (sequence, first_index) =
        name.strip_prefix(WAL_PREFIX)?.strip_suffix(suffix)?.split_once('-')?;
    let number = |digits: &str| {
        let plain = digits.len() == 16 && !digits.starts_with('+');
        plain.then(|| u64::from_str_radix(digits, 16).ok()).flatten()
    };
    number(first_index)?;
    number(sequence)
}

/// Creates a segment that contains only its checkpoint. The file is durable under its final name when this returns.
pub(super) fn create(
    disk: &dyn Disk,
    header: &Header,
    checkpoint: &Checkpoint<'_>,
) -> Result<(Segment, End), Error> {
    let name = header.name();
    let unfinished = format!("{}{UNFINISHED}", name.trim_end_matches(SUFFIX));
    let (bytes, seed) = header.encode();
    let mut buffer = bytes.to_vec();
    let offset = u32::try_from(HEADER_BYTES).expect("a header is small");
    let place = Place { seed, offset, batch: offset, previous: seed };
    let chain = frame::encode(&mut buffer, place, &Record::Checkpoint(checkpoint.clone()));

    let file = disk.open(&unfinished, true).map_err(failed("create", &unfinished))?;
    file.write_at(0, &buffer).map_err(failed("write", &unfinished))?;
    file.sync().map_err(failed("sync", &unfinished))?;
    disk.rename(&unfinished, &name).map_err(failed("rename", &unfinished))?;
    disk.sync_dir().map_err(failed("sync the directory of", &name))?;

    let end = u32::try_from(buffer.len()).expect("a vote is small");
    let segment = Segment { name, sequence: header.sequence, seed, file };
    Ok((segment, End { offset: end, chain }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_file_names_are_segments() {
        let name = "wal-0000000000000001-00000000000000ff.log";
        assert_eq!(sequence_of(name), Some(1));
        assert_eq!(sequence_of(&format!("{name}.bak")), None);
        assert_eq!(sequence_of("wal-1-ff.log"), None);
        assert_eq!(sequence_of("wal-+000000000000001-00000000000000ff.log"), None);
        assert!(is_unfinished(&format!("{name}.tmp")));
        assert!(!is_unfinished(name));
    }
}
