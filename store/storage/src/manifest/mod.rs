//! The manifest lists the segments, and holds the metadata and the last applied entry.
//!
//! The file's first sector has a header: a magic string, the format, the owner, the length and the CRC32C of the
//! records, and the header's own CRC32C. The [records](record) follow. A commit appends a record, syncs it, and then
//! overwrites and syncs the header. A disk writes one sector atomically, so the header never covers a torn record. A
//! wrong checksum therefore always means damage, and never an unfinished commit.

pub(crate) mod record;

use bytes::{Buf, BufMut};
use detcd_runtime::Disk;

use crate::error::Error;
use crate::files::{NamedFile, STATE_FILE};
use crate::last_applied::Identity;
use crate::wire::{append_crc, strip_crc};

/// The first bytes of [`STATE_FILE`] from format 2 on.
pub const MANIFEST_MAGIC: &[u8] = b"detcd-db";
const FORMAT: u32 = crate::Format::Segments as u32;
const HEADER_BYTES: usize = 44;
const RECORDS_START: u64 = 512;

#[derive(Debug, Clone)]
pub(crate) struct Manifest {
    file: NamedFile,
    pub(crate) owner: Identity,
    /// The length of the committed records.
    pub(crate) len: u64,
    crc: u32,
}

impl Manifest {
    /// Writes a durable manifest with one record.
    pub(crate) fn create(
        disk: &dyn Disk,
        name: &str,
        owner: Identity,
        record: &[u8],
    ) -> Result<(), Error> {
        let mut manifest = Self { file: NamedFile::create(disk, name)?, owner, len: 0, crc: 0 };
        manifest.write(record)?;
        manifest.cover(record)
    }

    /// Reads the header; `None` if the file is no manifest.
    pub(crate) fn open(disk: &dyn Disk) -> Result<Option<Self>, Error> {
        let (file, mut header) = (NamedFile::open(disk, STATE_FILE)?, [0; HEADER_BYTES]);
        file.read(0, &mut header)?;
        let Some(mut fields) = header.strip_prefix(MANIFEST_MAGIC) else { return Ok(None) };
        strip_crc(&header).ok_or_else(|| file.damaged("the header has a wrong checksum"))?;
        let found = fields.get_u32_le();
        if found != FORMAT {
            let file = STATE_FILE.to_owned();
            return Err(Error::NewerFormat { file, found, supported: FORMAT });
        }
        let owner = Identity { cluster_id: fields.get_u64_le(), member_id: fields.get_u64_le() };
        Ok(Some(Self { file, owner, len: fields.get_u64_le(), crc: fields.get_u32_le() }))
    }

    /// Reads and verifies the committed records.
    pub(crate) fn records(&self) -> Result<Vec<u8>, Error> {
        if self.file.len()? < self.file_bytes() {
            return Err(self.file.damaged("the file is too short"));
        }
        let mut records = vec![0; self.len as usize];
        self.file.read(RECORDS_START, &mut records)?;
        if crc32c::crc32c(&records) != self.crc {
            return Err(self.file.damaged("the records have a wrong checksum"));
        }
        Ok(records)
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        RECORDS_START.saturating_add(self.len)
    }

    /// Writes the next record. It has no effect before [`Self::commit`], even if this call fails.
    pub(crate) fn write(&self, record: &[u8]) -> Result<(), Error> {
        self.file.write(self.file_bytes(), record)
    }

    pub(crate) fn commit(&mut self, written: &[u8]) -> Result<(), Error> {
        self.file.sync()?;
        self.cover(written)
    }

    /// Makes the header durable as it was read. An earlier process may have written it without a successful sync.
    pub(crate) fn confirm(&mut self) -> Result<(), Error> {
        self.cover(&[])
    }

    fn cover(&mut self, record: &[u8]) -> Result<(), Error> {
        self.len += record.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, record);
        let mut header = MANIFEST_MAGIC.to_vec();
        header.put_u32_le(FORMAT);
        header.put_slice(&self.owner.encode());
        header.put_u64_le(self.len);
        header.put_u32_le(self.crc);
        append_crc(&mut header, 0);
        header.resize(RECORDS_START as usize, 0);
        self.file.write(0, &header)?;
        self.file.sync()
    }
}
