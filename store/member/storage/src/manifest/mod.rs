//! The manifest lists the segments, and holds the metadata and the last applied entry.
//!
//! The file's first sector has a header: a magic string, the format, the owner, the length and the CRC32C of the
//! records, and the header's own CRC32C. The [records](record) follow. A commit appends a record, syncs it, and then
//! overwrites and syncs the header. A disk writes one sector atomically, so the header never covers a torn record. A
//! wrong checksum therefore always means damage, and never an unfinished commit.
//!
//! A short record needs only one sync, because the header's sector also has its length and a copy of it. The header's
//! CRC32C includes that copy. Readers prefer the copy, because a crash may have torn the original.

pub(crate) mod record;

use bytes::{Buf, BufMut};
use detcd_runtime::Disk;

use crate::error::Error;
use crate::files::{NamedFile, STATE_FILE};
use crate::last_applied::Identity;

/// The first bytes of [`STATE_FILE`] from format 2 on.
pub const MANIFEST_MAGIC: &[u8] = b"detcd-db";
const FORMAT: u32 = crate::Format::Segments as u32;
/// The size of the header before its CRC32C.
const FIELDS_BYTES: usize = 40;
const RECORDS_START: u64 = 512;
const COPY_BYTES_MAX: usize =
    RECORDS_START as usize - FIELDS_BYTES - size_of::<u32>() - size_of::<u16>();

#[derive(Debug, Clone)]
pub(crate) struct Manifest {
    file: NamedFile,
    pub(crate) owner: Identity,
    /// The length of the committed records.
    pub(crate) len: u64,
    crc: u32,
    /// The last record if the header has a copy of it; otherwise empty.
    copy: Vec<u8>,
}

impl Manifest {
    /// Writes a durable manifest with one record.
    pub(crate) fn create(
        disk: &dyn Disk,
        name: &str,
        owner: Identity,
        record: &[u8],
    ) -> Result<(), Error> {
        let mut manifest =
            Self { file: NamedFile::create(disk, name)?, owner, len: 0, crc: 0, copy: Vec::new() };
        manifest.write(record)?;
        manifest.cover(record)
    }

    /// Reads the header; `None` if the file is no manifest.
    pub(crate) fn open(disk: &dyn Disk) -> Result<Option<Self>, Error> {
        Self::read(NamedFile::open(disk, STATE_FILE)?)
    }

    /// Like [`Self::open`], but all reads reach the device.
    pub(crate) fn open_uncached(disk: &dyn Disk) -> Result<Option<Self>, Error> {
        Self::read(NamedFile::open(disk, STATE_FILE)?.uncached())
    }

    fn read(file: NamedFile) -> Result<Option<Self>, Error> {
        let mut header = [0; RECORDS_START as usize];
        let len = file.len()?.clamp(FIELDS_BYTES as u64, RECORDS_START);
        file.read(0, &mut header[..len as usize])?;
        let Some(mut fields) = header.strip_prefix(MANIFEST_MAGIC) else { return Ok(None) };
        let copy = verified_copy(&header)
            .ok_or_else(|| file.damaged("the header has a wrong checksum"))?;
        let found = fields.get_u32_le();
        if found != FORMAT {
            let file = STATE_FILE.to_owned();
            return Err(Error::NewerFormat { file, found, supported: FORMAT });
        }
        let owner = Identity { cluster_id: fields.get_u64_le(), member_id: fields.get_u64_le() };
        Ok(Some(Self { file, owner, len: fields.get_u64_le(), crc: fields.get_u32_le(), copy }))
    }

    /// Reads and verifies the committed records.
    pub(crate) fn records(&self) -> Result<Vec<u8>, Error> {
        if !(RECORDS_START..=self.file.len()?).contains(&self.copy_start()) {
            return Err(self.file.damaged("the file is too short"));
        }
        let mut records = vec![0; self.len as usize];
        let (stored, copied) = records.split_at_mut(self.len as usize - self.copy.len());
        self.file.read(RECORDS_START, stored)?;
        copied.copy_from_slice(&self.copy);
        if crc32c::crc32c(&records) != self.crc {
            return Err(self.file.damaged("the records have a wrong checksum"));
        }
        Ok(records)
    }

    /// Also verifies the original of the last record, because the next commit drops the header's copy.
    pub(crate) fn verify(self) -> Result<(), Error> {
        Self { copy: Vec::new(), ..self }.records().map(drop)
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        RECORDS_START.saturating_add(self.len)
    }

    /// Writes the next record. It has no effect before [`Self::commit`], even if this call fails.
    pub(crate) fn write(&self, record: &[u8]) -> Result<(), Error> {
        self.file.write(self.file_bytes(), record)
    }

    pub(crate) fn commit(&mut self, written: &[u8]) -> Result<(), Error> {
        self.copy.clear();
        if written.len() <= COPY_BYTES_MAX {
            self.copy.extend_from_slice(written);
        } else {
            self.file.sync()?;
        }
        self.cover(written)
    }

    /// Makes the last commit durable. An earlier process may have written it without a successful sync.
    pub(crate) fn confirm(&mut self) -> Result<(), Error> {
        if !self.copy.is_empty() {
            self.file.write(self.copy_start(), &self.copy)?;
        }
        self.cover(&[])
    }

    fn copy_start(&self) -> u64 {
        self.file_bytes() - self.copy.len() as u64
    }

    fn cover(&mut self, record: &[u8]) -> Result<(), Error> {
        self.len += record.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, record);
        let mut header = MANIFEST_MAGIC.to_vec();
        header.put_u32_le(FORMAT);
        header.put_slice(&self.owner.encode());
        header.put_u64_le(self.len);
        header.put_u32_le(self.crc);
        header.put_u32_le(header_crc(&header, &self.copy));
        header.put_u16_le(self.copy.len() as u16);
        header.put_slice(&self.copy);
        header.resize(RECORDS_START as usize, 0);
        self.file.write(0, &header)?;
        self.file.sync()
    }
}

fn header_crc(fields: &[u8], copy: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(fields), copy)
}

/// `None` if the header is damaged.
fn verified_copy(header: &[u8]) -> Option<Vec<u8>> {
    let (fields, mut rest) = header.split_at(FIELDS_BYTES);
    let (crc, len) = (rest.get_u32_le(), rest.get_u16_le());
    rest.get(..len.into()).filter(|copy| header_crc(fields, copy) == crc).map(<[u8]>::to_vec)
}
