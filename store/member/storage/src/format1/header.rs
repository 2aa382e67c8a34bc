//! Reads the database header (the `about` table): format version, owning member, last applied entry, size and checksum.

use bytes::Bytes;
use redb::{ReadOnlyTable, ReadTransaction, TableError};

use super::checksum::Checksum;
use super::database::{
    ABOUT, FORMAT, FORMAT_VERSION, IDENTITY, LAST_APPLIED, RECEIVED, Redb, STORED, SUM,
};
use super::value_checksum;
use crate::error::{Error, damaged};
use crate::files::STATE_FILE;
use crate::last_applied::{Identity, LastApplied};

pub(super) struct Header<'a> {
    table: ReadOnlyTable<&'static str, &'static [u8]>,
    database: &'a Redb,
}

impl<'a> Header<'a> {
    /// Refuses tables of an unknown version.
    pub(super) fn open(database: &'a Redb, read: &ReadTransaction) -> Result<Self, Error> {
        let header = Self { table: open_table(database, read, ABOUT)?, database };
        let (file, found) = (STATE_FILE.to_owned(), u32::from_le_bytes(header.fixed(FORMAT)?));
        if found > FORMAT_VERSION {
            return Err(Error::NewerFormat { file, found, supported: FORMAT_VERSION });
        }
        Ok(header)
    }

    pub(super) fn owner(&self) -> Result<Identity, Error> {
        Ok(Identity::decode(&self.fixed::<16>(IDENTITY)?))
    }

    /// The last applied entry and the membership; `None` if no entry was ever applied.
    pub(super) fn last_applied(&self) -> Result<Option<LastApplied>, Error> {
        let Some(bytes) = self.get(LAST_APPLIED)? else { return Ok(None) };
        LastApplied::decode(&bytes)
            .map(Some)
            .ok_or_else(|| self.damaged("the last applied entry cannot be decoded"))
    }

    /// If this database was installed from a snapshot, returns the snapshot's last log index.
    pub(super) fn received(&self) -> Result<Option<u64>, Error> {
        let Some(bytes) = self.get(RECEIVED)? else { return Ok(None) };
        let index = bytes[..].try_into().map(u64::from_le_bytes);
        index.map(Some).map_err(|_| self.damaged("the received index does not decode"))
    }

    /// Total size of all stored keys and values in bytes.
    pub(super) fn stored(&self) -> Result<u64, Error> {
        Ok(u64::from_le_bytes(self.fixed(STORED)?))
    }

    /// The checksum of the whole state. Tables of version 1 have none.
    pub(super) fn sum(&self) -> Result<Option<Checksum>, Error> {
        if u32::from_le_bytes(self.fixed(FORMAT)?) == 1 {
            return Ok(None);
        }
        Ok(Some(Checksum::from_bytes(self.fixed(SUM)?)))
    }

    fn get(&self, name: &'static str) -> Result<Option<Bytes>, Error> {
        let stored = self.table.get(name).map_err(self.database.error("read the header"))?;
        let Some(stored) = stored else { return Ok(None) };
        let payload = value_checksum::unseal(name.as_bytes(), stored.value())
            .ok_or_else(|| self.damaged(&format!("the {name} has a wrong checksum")))?;
        Ok(Some(Bytes::copy_from_slice(payload)))
    }

    fn fixed<const N: usize>(&self, name: &'static str) -> Result<[u8; N], Error> {
        let bytes =
            self.get(name)?.ok_or_else(|| self.damaged(&format!("the {name} is missing")))?;
        bytes[..].try_into().map_err(|_| self.damaged(&format!("the {name} has a wrong length")))
    }

    fn damaged(&self, reason: &str) -> Error {
        damaged(STATE_FILE, reason)
    }
}

pub(super) fn open_table<K: redb::Key + 'static, V: redb::Value + 'static>(
    database: &Redb,
    read: &ReadTransaction,
    table: redb::TableDefinition<'_, K, V>,
) -> Result<ReadOnlyTable<K, V>, Error> {
    read.open_table(table).map_err(|error| match error {
        TableError::Storage(_) => database.error("open a table")(error),
        error => damaged(STATE_FILE, &error.to_string()),
    })
}
