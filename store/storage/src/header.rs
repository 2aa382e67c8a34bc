//! Reads the database header (the `about` table): format version, owning member, last applied entry, size and checksum.

use std::sync::Arc;

use bytes::Bytes;
use redb::{ReadOnlyTable, ReadTransaction};

use super::checksum::Checksum;
use super::database::{
    ABOUT, Database, FORMAT, FORMAT_VERSION, IDENTITY, LAST_APPLIED, PEAK, RECEIVED, STORED, SUM,
    damaged,
};
use super::error::Error;
use super::last_applied::{Identity, LastApplied};
use super::value_checksum;
use super::view::open_table;

pub(super) struct Header {
    table: ReadOnlyTable<&'static str, &'static [u8]>,
    // This must be the last field, because the table must be dropped before the database can close.
    database: Arc<Database>,
}

impl Header {
    pub(super) fn open(database: &Arc<Database>, read: &ReadTransaction) -> Result<Self, Error> {
        let table = open_table(database, read, ABOUT)?;
        Ok(Self { table, database: Arc::clone(database) })
    }

    /// Refuses a database that has a newer format, or belongs to another cluster or member.
    pub(super) fn verify(&self, identity: Identity) -> Result<(), Error> {
        let file = self.database.name().to_owned();
        let found = u32::from_le_bytes(self.fixed(FORMAT)?);
        if found > FORMAT_VERSION {
            return Err(Error::NewerFormat { file, found, supported: FORMAT_VERSION });
        }
        let owner = self.owner()?;
        if owner.cluster_id != identity.cluster_id {
            let (found, expected) = (owner.cluster_id, identity.cluster_id);
            return Err(Error::OtherCluster { file, found, expected });
        }
        if owner.member_id != identity.member_id {
            let (found, expected) = (owner.member_id, identity.member_id);
            return Err(Error::OtherMember { file, found, expected });
        }
        Ok(())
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

    pub(super) fn peak(&self) -> Result<u64, Error> {
        match self.get(PEAK)? {
            Some(_) => Ok(u64::from_le_bytes(self.fixed(PEAK)?)),
            None => Ok(0),
        }
    }

    /// The checksum of the whole state. Files of format 1 have none.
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
        damaged(self.database.name(), reason)
    }
}
