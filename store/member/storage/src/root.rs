//! The file from which a restart recovers the state, in either format.

use detcd_runtime::Disk;

use super::error::Error;
use super::files::Claim;
use super::format1::{self, Redb};
use super::last_applied::Identity;
use super::manifest::{Manifest, record};
use super::view::View;

/// The format of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// A redb file has the whole state, so earlier releases can open the directory. Segments serve the reads, but
    /// each start builds them anew.
    Redb = 1,
    Segments = 2,
}

#[derive(Debug)]
pub(super) enum Root {
    Manifest(Manifest),
    Redb(Redb),
}

impl Root {
    pub(super) fn open(disk: &dyn Disk, cache_bytes: usize) -> Result<Self, Error> {
        match Manifest::open(disk)? {
            Some(manifest) => Ok(Self::Manifest(manifest)),
            None => Redb::open(disk, cache_bytes).map(Self::Redb),
        }
    }

    /// Writes a durable root with the state `view` to the file of `claim`. The segments must be durable.
    pub(super) fn draft(
        disk: &dyn Disk,
        claim: &Claim,
        format: Format,
        owner: Identity,
        view: &View,
    ) -> Result<(), Error> {
        match format {
            Format::Redb => format1::export(disk, &claim.name, owner, view),
            Format::Segments => Manifest::create(disk, &claim.name, owner, &record::of_state(view)),
        }
    }

    pub(super) fn format(&self) -> Format {
        match self {
            Self::Manifest(_) => Format::Segments,
            Self::Redb(_) => Format::Redb,
        }
    }

    pub(super) fn owner(&self) -> Result<Identity, Error> {
        match self {
            Self::Manifest(manifest) => Ok(manifest.owner),
            Self::Redb(redb) => redb.owner(),
        }
    }

    pub(super) fn file_bytes(&self) -> Result<u64, Error> {
        match self {
            Self::Manifest(manifest) => Ok(manifest.file_bytes()),
            Self::Redb(redb) => redb.len(),
        }
    }
}
