//! Reads what the recorder must know of a snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_api::mvccpb::KeyValue;
use detcd_bolt::{Database, ReadAt};
use detcd_etcd_format::{SnapshotContent, encode_row};
use prost::Message as _;

use super::FileName;
use super::file::{Entry, LastChange, State, Users};

pub(super) const AUTH_BUCKETS: [&[u8]; 3] = [b"auth", b"authRoles", b"authUsers"];

/// The granted TTL of each lease, by its id.
pub(super) type Leases = BTreeMap<i64, i64>;

#[derive(Debug, Clone)]
pub struct Summary {
    pub(super) revision: i64,
    pub(super) state: State,
    pub(super) leases: Leases,
    pub(super) users: Users,
}

impl Summary {
    /// Reads the whole snapshot. This blocks the thread.
    pub fn of(snapshot: &dyn ReadAt) -> Result<Self, String> {
        Self::read(snapshot).map_err(|error| format!("cannot read the snapshot: {error}"))
    }

    /// Whether the chain whose first file is `first`, and holds `state`, can follow this snapshot. That file replaces
    /// all leases, so they may differ.
    pub(super) fn is_described_by(&self, first: FileName, state: &State) -> bool {
        first.revision == self.revision
            && *state == State { leases: state.leases, ..self.state.clone() }
    }

    fn read(snapshot: &dyn ReadAt) -> Result<Self, Box<dyn std::error::Error>> {
        let mut last_row = Vec::new();
        let import = SnapshotContent::open(snapshot)?.state_with_rows(&mut |_, row| {
            last_row.clear();
            encode_row(row, &mut last_row);
            Ok(())
        })?;
        let (database, mut users) = (Database::open(snapshot)?, Users::default());
        for (name, bucket) in database.buckets()? {
            if AUTH_BUCKETS.contains(&&name[..]) {
                let mut entries = database.entries(&bucket)?;
                while let Some((key, value)) = entries.next()? {
                    users.entries.push(Entry {
                        bucket: name.clone(),
                        key: key.into(),
                        value: value.into(),
                    });
                }
            }
        }
        let leases = import.leases.iter().map(|&(id, ttl, _)| (id, ttl)).collect();
        let state = State {
            last_change: LastChange::of(&KeyValue::decode(Bytes::from(last_row))?),
            auth_enabled: import.auth.0,
            auth_revision: import.auth.1,
            leases: checksum(&leases),
        };
        Ok(Self { revision: import.revision, state, leases, users })
    }
}

pub(super) fn checksum(leases: &Leases) -> u32 {
    leases.keys().fold(0, |sum, id| crc32c::crc32c_append(sum, &id.to_be_bytes()))
}
