//! Rebuilds the machine from stored data, after a restart or from a snapshot.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;

use crate::alarm::Alarms;
use crate::auth::{Auth, decode_auth, decode_role, decode_user};
use crate::cluster::{Cluster, Version};
use crate::compaction::Compaction;
use crate::compaction_hash::CompactionHashes;
use crate::digest::Digest;
use crate::encoding::{
    DecodeError, RowHeader, RowRef, ValueHeader, decode_digest, decode_member, decode_revision,
};
use crate::index::{BulkLoad, Direction, History, Index, Keys};
use crate::lease::{LeaseTable, decode_lease};
use crate::machine::{Machine, REVISION_FIRST};
use crate::outcome::MetaKey;
use crate::row::Revision;
use crate::span::Span;

/// The stored data is inconsistent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    #[error("{key:?}: {source}")]
    Meta { key: MetaKey, source: DecodeError },
    #[error("{key:?} is {value}, which contradicts a revision of {revision}")]
    Number { key: MetaKey, value: i64, revision: i64 },
    /// Rows are out of order or repeated.
    #[error("row {row:?} follows row {previous:?}")]
    Order { previous: Revision, row: Revision },
    /// A row is newer than the store's revision. Rows and the store's revision are always written in the same database
    /// transaction, so the data is damaged.
    #[error("row {row:?} is newer than revision {revision}")]
    Ahead { row: Revision, revision: i64 },
    #[error("row {row:?} does not continue its key's history: {header:?}")]
    History { row: Revision, header: RowHeader },
    #[error("key {key:?} has lease {lease}, which is unknown")]
    Lease { key: Bytes, lease: i64 },
}

/// The index nodes for this many rows fit into the processor's fastest caches.
const WARMED_ROWS: usize = 32;

/// A batch of rows for a [`Restorer`]. The values are left out, because the index does not store them.
#[derive(Debug, Default)]
pub struct RowHeaders {
    keys: Vec<u8>,
    /// Each row has the range of its key in `keys`.
    rows: Vec<(Revision, Range<usize>, Option<ValueHeader>)>,
}

impl RowHeaders {
    pub fn push(&mut self, revision: Revision, row: RowRef<'_>) {
        let start = self.keys.len();
        self.keys.extend_from_slice(row.key);
        self.rows.push((revision, start..self.keys.len(), row.value.map(|(header, _)| header)));
    }

    /// The memory that the rows take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.keys.len() + size_of_val(self.rows.as_slice())
    }
}

/// Builds the machine from stored metadata and rows. The rows must come in revision order.
#[derive(Debug)]
pub struct Restorer {
    index: Index,
    revision: i64,
    compaction: Compaction,
    cluster: Cluster,
    leases: LeaseTable,
    digest: Digest,
    auth: Auth,
    last: Revision,
    hashes: CompactionHashes,
    alarms: Alarms,
}

impl Restorer {
    /// Starts a restore from the stored metadata. The rows are added afterwards.
    pub fn new(meta: impl IntoIterator<Item = (MetaKey, Bytes)>) -> Result<Self, RestoreError> {
        let (mut revision, mut promised, mut done) = (REVISION_FIRST, -1, -1);
        let mut digest = Digest::new();
        let mut auth = Auth::default();
        let mut hashes = CompactionHashes::default();
        let mut alarms = Alarms::default();
        let mut leases = LeaseTable::default();
        let mut cluster = Cluster::default();
        for (key, value) in meta {
            let broken = |source| RestoreError::Meta { key: key.clone(), source };
            match key {
                MetaKey::Revision => revision = decode_revision(&value).map_err(broken)?,
                MetaKey::Compacted => promised = decode_revision(&value).map_err(broken)?,
                MetaKey::CompactionDone => done = decode_revision(&value).map_err(broken)?,
                MetaKey::Digest => {
                    digest = Digest::restore(decode_digest(&value).map_err(broken)?);
                }
                MetaKey::Member(id) => {
                    cluster.restore_member(decode_member(id, &value).map_err(broken)?);
                }
                MetaKey::RemovedMember(id) => cluster.restore_removed(id),
                MetaKey::ClusterVersion => {
                    cluster.restore_version(Version::decode(&value).map_err(broken)?);
                }
                MetaKey::Downgrade if value.is_empty() => cluster.restore_downgrade(None),
                MetaKey::Downgrade => {
                    let target = Version::decode(&value).map_err(broken)?;
                    cluster.restore_downgrade(Some(target));
                }
                MetaKey::Auth => {
                    let (enabled, revision) = decode_auth(&value).map_err(broken)?;
                    auth.restore_state(enabled, revision);
                }
                MetaKey::AuthUser(ref name) => {
                    auth.restore_user(name.clone(), decode_user(&value).map_err(broken)?);
                }
                MetaKey::AuthRole(ref name) => {
                    auth.restore_role(name.clone(), decode_role(&value).map_err(broken)?);
                }
                MetaKey::CompactionHashes => {
                    hashes = CompactionHashes::decode(&value).map_err(broken)?;
                }
                MetaKey::Alarms => alarms = Alarms::decode(&value).map_err(broken)?,
                MetaKey::Lease(id) => leases.insert(id, decode_lease(&value).map_err(broken)?),
            }
        }
        for (key, value, least, most) in [
            (MetaKey::Revision, revision, REVISION_FIRST, i64::MAX - 1),
            (MetaKey::Compacted, promised, -1, revision),
            (MetaKey::CompactionDone, done, -1, promised),
        ] {
            if value < least || value > most {
                return Err(RestoreError::Number { key, value, revision });
            }
        }
        Ok(Self {
            index: Index::new(revision),
            revision,
            compaction: Compaction::restored(promised, done),
            cluster,
            leases,
            digest,
            auth: auth.restored(),
            last: Revision { main: REVISION_FIRST, sub: i64::MAX },
            hashes,
            alarms,
        })
    }

    /// Like [`Self::row`], but first loads the index nodes of several rows into the processor's cache.
    pub fn rows(&mut self, headers: &RowHeaders) -> Result<(), RestoreError> {
        for rows in headers.rows.chunks(WARMED_ROWS) {
            self.index.warm(rows.iter().map(|(_, key, _)| &headers.keys[key.clone()]));
            for (revision, key, header) in rows {
                let value = header.map(|header| (header, &[][..]));
                self.row(*revision, RowRef { key: &headers.keys[key.clone()], value })?;
            }
        }
        Ok(())
    }

    pub fn row(&mut self, revision: Revision, row: RowRef<'_>) -> Result<(), RestoreError> {
        let (key, value) = (row.key, row.value.map(|(header, _)| header));
        check_place(self.last, revision, self.revision)?;
        self.last = revision;
        self.index.restore(key, |history| take_row(history, revision, key, value))
    }

    pub fn finish(mut self) -> Result<Machine, RestoreError> {
        self.attach_keys()?;
        let Self { index, compaction, cluster, leases, digest, auth, hashes, alarms, .. } = self;
        let mut machine = Machine::restored(index, compaction, cluster, leases, digest, auth);
        machine.hashes = hashes;
        machine.alarms = alarms;
        Ok(machine)
    }

    fn attach_keys(&mut self) -> Result<(), RestoreError> {
        let (index, leases) = (&self.index, &mut self.leases);
        let mut unknown = None;
        let _ = index.walk(&Span::all(), Keys::Live, Direction::Ascending, &mut |key, history| {
            let lease = history.latest().and_then(|seen| seen.lease).unwrap_or(0);
            if lease != 0 && !leases.add_key(lease, key) {
                unknown = Some(RestoreError::Lease { key: Bytes::copy_from_slice(key), lease });
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        unknown.map_or(Ok(()), Err)
    }
}

/// Like [`Restorer`], but for rows that are sorted by key and then by revision. This is several times faster.
#[derive(Debug)]
pub struct SortedRestorer {
    restorer: Restorer,
    keys: BulkLoad<History>,
    previous: Revision,
}

impl SortedRestorer {
    pub fn new(meta: impl IntoIterator<Item = (MetaKey, Bytes)>) -> Result<Self, RestoreError> {
        let restorer = Restorer::new(meta)?;
        Ok(Self { previous: restorer.last, restorer, keys: BulkLoad::default() })
    }

    pub fn rows(&mut self, headers: &RowHeaders) -> Result<(), RestoreError> {
        for (row, key, value) in headers.rows.iter().cloned() {
            let (key, previous) = (&headers.keys[key], std::mem::replace(&mut self.previous, row));
            let Some(history) = self.keys.entry(key) else {
                return Err(RestoreError::Order { previous, row });
            };
            let previous = history.newest().unwrap_or(self.restorer.last);
            check_place(previous, row, self.restorer.revision)?;
            take_row(history, row, key, value)?;
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Machine, RestoreError> {
        self.restorer.index = Index::loaded(self.restorer.revision, self.keys);
        self.restorer.finish()
    }
}

/// Requires that `row` lies after `previous`, and not after the store's `revision`.
fn check_place(previous: Revision, row: Revision, revision: i64) -> Result<(), RestoreError> {
    if row <= previous || row.sub < 0 {
        return Err(RestoreError::Order { previous, row });
    }
    if row.main > revision {
        return Err(RestoreError::Ahead { row, revision });
    }
    Ok(())
}

fn take_row(
    history: &mut History,
    revision: Revision,
    key: &[u8],
    value: Option<ValueHeader>,
) -> Result<(), RestoreError> {
    let continues = match value {
        Some(value) => take_value(history, revision, value),
        None => take_tombstone(history, revision),
    };
    if key.is_empty() || !continues {
        let header = RowHeader { key: Bytes::copy_from_slice(key), value };
        return Err(RestoreError::History { row: revision, header });
    }
    Ok(())
}

fn take_value(history: &mut History, revision: Revision, value: ValueHeader) -> bool {
    let ValueHeader { create_revision, mod_revision, version, lease } = value;
    if mod_revision != revision.main {
        return false;
    }
    match history.latest() {
        Some(last) => {
            let continues = last.create_revision == create_revision
                && last.version.checked_add(1) == Some(version);
            if continues {
                history.put(revision, lease);
            }
            continues
        }
        // The key does not exist before this row, so the row normally creates it with version 1. Only the key's oldest
        // stored row may have a higher version, because compaction may have removed the puts before it.
        None => {
            let is_first = version == 1 && create_revision == revision.main;
            let is_rest = (2..i64::MAX / 2).contains(&version)
                && history.is_empty()
                && create_revision > REVISION_FIRST
                && create_revision <= revision.main;
            if is_first || is_rest {
                history.open_at(revision, create_revision, version, lease);
            }
            is_first || is_rest
        }
    }
}

fn take_tombstone(history: &mut History, revision: Revision) -> bool {
    if history.delete(revision).is_some() {
        return true;
    }
    let is_rest = history.is_empty();
    if is_rest {
        history.close_at(revision);
    }
    is_rest
}
